using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// The keys that an estimate looks up. No meter counts an estimate, and it is repeated while a command waits. So the walk ends early, and a
/// command with more keys gets the greatest cost.
/// </summary>
/// <param name="keys">Length and bytes of each key.</param>
internal ref struct KeyWalk(ByteReader keys)
{
    private const int MaxKeys = 4_096;

    /// <summary>With this cost, the estimate of a batch ends after as many keys as the batch may access.</summary>
    private const int KeyCost = CommandLimits.ReadCeiling / CommandLimits.AccessCeiling;

    private ByteReader _keys = keys;

    public ReadOnlySpan<byte> Key { get; private set; }

    /// <summary>Number of keys so far, including the present one.</summary>
    public int Count { get; private set; }

    /// <summary>Cost of looking up these keys. The estimate adds it to that of their values.</summary>
    public readonly long Cost => Count > MaxKeys ? CommandLimits.ReadCeiling : Count * KeyCost;

    public bool MoveNext()
    {
        var rest = _keys;
        if (!rest.TryReadBytes(out var key))
            return false;
        Key = key;
        _keys = rest;
        return ++Count <= MaxKeys;
    }
}
