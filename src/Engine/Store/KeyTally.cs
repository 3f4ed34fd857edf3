using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store;

/// <summary>Counts the keys that are alive at a log time, except locks.</summary>
public struct KeyTally(long time, bool valuesOnly)
{
    public uint Count { get; private set; }

    /// <summary>True if a counted key has an expiry time. A lease is none.</summary>
    public bool HasExpiring { get; private set; }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Add(ListedKey key)
    {
        if (!key.IsData(valuesOnly) || key.IsExpiredAt(time))
            return;
        Count++;
        HasExpiring |= key.ExpireAt is not 0 and < RecordHeader.FirstLeaseMark;
    }
}
