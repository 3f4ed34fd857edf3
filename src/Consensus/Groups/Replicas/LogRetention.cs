namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>Decides how much of the applied log is retained for followers.</summary>
/// <remarks>
/// The latest entries are always retained, for followers that were away for a moment. More is retained for connected
/// followers that are catching up, as long as it is less than the snapshot that they would need. Instead of the length
/// of each entry it stores a mark for every sixteenth of the retained bytes, at most 1 MiB, so the limit is exact to
/// one mark.
/// </remarks>
internal sealed class LogRetention
{
    /// <summary>
    /// Entries that a connected follower gets however small the state is. Each snapshot causes entries that compare the states, and the
    /// follower would need the next snapshot for these.
    /// </summary>
    private const ulong FewEntries = 4;

    private readonly long _retainedBytes;
    private readonly long _step;
    private readonly Queue<(ulong Index, long Bytes)> _marks = new();
    private long _marked;
    private long _sinceMark;
    private ulong _oldest;
    private long _latestBytes;

    /// <summary>Creates the retention of one group.</summary>
    /// <param name="retainedBytes">Payload bytes that are always retained.</param>
    /// <param name="applied">
    /// Index that earlier processes had applied. The entries up to it count as the full number of retained bytes:
    /// otherwise the log of a node that restarts often would grow without limit.
    /// </param>
    public LogRetention(long retainedBytes, ulong applied)
    {
        (_retainedBytes, _step, _marked) = (retainedBytes, Math.Clamp(retainedBytes / 16, 1, 1 << 20), retainedBytes);
        _marks.Enqueue((applied, retainedBytes));
    }

    /// <summary>Returns the index above which entries are retained.</summary>
    /// <param name="wanted">Connected followers need only entries above this index.</param>
    /// <param name="applied">Index of the last applied entry.</param>
    /// <param name="stateBytes">Approximate size of a snapshot.</param>
    public ulong OldestRetained(ulong wanted, ulong applied, long stateBytes)
    {
        if (wanted >= _oldest)
            return _oldest;
        // The length of earlier entries is estimated by that of the retained ones, or by the last one if none is retained.
        var length = applied > _oldest ? (double)_retainedBytes / (applied - _oldest) : _latestBytes;
        return applied - wanted <= FewEntries || (applied - wanted) * length <= Math.Max(stateBytes, _retainedBytes) ? wanted : _oldest;
    }

    public void OnApplied(ulong index, int bytes)
    {
        _latestBytes = bytes + 64; // bytes of an entry beside its payload
        _sinceMark += _latestBytes;
        if (_sinceMark < _step)
            return;
        _marks.Enqueue((index, _sinceMark));
        _marked += _sinceMark;
        _sinceMark = 0;
        while (_marked > _retainedBytes)
        {
            var (oldest, size) = _marks.Dequeue();
            _oldest = oldest;
            _marked -= size;
        }
    }
}
