using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Changes;

/// <summary>
/// Selects the keys of a watch: all keys with a prefix, or one key. Removing all keys of a partition concerns every watch.
/// </summary>
internal readonly ref struct ChangeFilter(ReadOnlySpan<byte> prefix, bool isWhole)
{
    private readonly ReadOnlySpan<byte> _prefix = prefix;

    /// <summary>The least key that <see cref="Passes"/>.</summary>
    public ReadOnlySpan<byte> From { get; init; }

    /// <summary>The first key that is too great for <see cref="Passes"/>; empty if there is none.</summary>
    public ReadOnlySpan<byte> End { get; init; }

    public bool Passes(ChangeKind kind, ReadOnlySpan<byte> key) =>
        kind == ChangeKind.Cleared || ((isWhole ? key.SequenceEqual(_prefix) : key.StartsWith(_prefix))
            && key.SequenceCompareTo(From) >= 0 && (End.IsEmpty || key.SequenceCompareTo(End) < 0));

    /// <summary>Appends an entry with the changes that pass the filter; nothing if there are none.</summary>
    public void Write(ulong revision, ReadOnlySpan<byte> changes, PooledBuffer into)
    {
        if (_prefix.IsEmpty && !isWhole)
        {
            ChangedEntries.Write(into, revision, changes);
            return;
        }

        var start = into.Length;
        ChangedEntries.Write(into, revision, []);
        for (var keys = new ChangedKeys(changes); keys.MoveNext();)
        {
            if (Passes(keys.Kind, keys.Key))
                into.Write(keys.Encoded);
        }

        var length = into.Length - start - ChangedEntries.HeadSize;
        if (length == 0)
            into.SetLength(start);
        else
            BinaryPrimitives.WriteUInt32LittleEndian(into.WritableSpan[start..], (uint)length);
    }
}
