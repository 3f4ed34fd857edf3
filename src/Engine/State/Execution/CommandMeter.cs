namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Counts what a command reads and writes, and compares it with the ceilings of <see cref="CommandLimits"/>. After the first exceeded
/// ceiling every further access is denied.
/// </summary>
internal sealed class CommandMeter(SlicedState work)
{
    /// <summary>Bytes of runs that have no cost. The few runs at the ends of a list or stream are mostly overwritten in place.</summary>
    private const int FreeRunBytes = 4 << 10;

    private long _runBytes;
    private long _passedBytes;
    private long _longestWrite;

    /// <summary>Bytes read so far. Scans use it to stop before they reach a ceiling.</summary>
    public long ReadBytes { get; private set; }

    public long WrittenBytes { get; private set; }

    /// <summary>Bytes read and written so far. This is the command's cost, however short its encoding is.</summary>
    public long TouchedBytes => ReadBytes + Math.Max(WrittenBytes, _runBytes - FreeRunBytes);

    /// <summary>True once the command would exceed a ceiling. It has no effect from then on.</summary>
    public bool IsExceeded { get; private set; }

    public CeilingKind Exceeded { get; private set; }

    /// <summary>True while at least half of each ceiling is left. Commands that can continue in the next entry stop when it turns false.</summary>
    public bool HasRoom => Accesses < CommandLimits.AccessCeiling / 2 && ReadBytes < CommandLimits.ReadCeiling / 2
        && WrittenBytes < CommandLimits.WriteCeiling / 2 && Memory < MaxMemory / 2;

    public int Accesses { get; private set; }

    public int MaxAccesses { get; set; } = CommandLimits.AccessCeiling;

    public int AccessesLeft => MaxAccesses - Accesses;

    /// <summary>The command's <see cref="MemoryCeiling"/>, if it has one.</summary>
    public long MaxMemory { get; set; } = long.MaxValue;

    public long MemoryLeft => MaxMemory - Memory;

    /// <summary>The most that reading one more value adds to the counted bytes, because the longest one does not count.</summary>
    public long LongestRead { get; private set; }

    /// <summary>The longest value does not count. It cannot be sent in parts, and a refusal would keep it at the head of its list.</summary>
    private long Memory => MemoryCeiling.Estimate(ReadBytes - _passedBytes - LongestRead, WrittenBytes - _longestWrite, Accesses);

    public void Reset()
    {
        (ReadBytes, WrittenBytes, _runBytes, Accesses, IsExceeded) = (0, 0, 0, 0, false);
        (_passedBytes, LongestRead, _longestWrite, MaxMemory, MaxAccesses) = (0, 0, 0, long.MaxValue, CommandLimits.AccessCeiling);
    }

    /// <summary>Makes room for the next step of a commit, which no ceiling may refuse. The ceilings have limited its vote.</summary>
    public void Renew()
    {
        if (!HasRoom && !IsExceeded)
            Reset();
    }

    /// <summary>True if the memory ceiling allows so much further work.</summary>
    public bool HasMemoryFor(long readBytes, long writtenBytes, long accesses) =>
        MemoryCeiling.Estimate(readBytes, writtenBytes, accesses) <= MemoryLeft;

    public void Exceed(CeilingKind ceiling)
    {
        if (!IsExceeded)
            Exceeded = ceiling;
        IsExceeded = true;
    }

    /// <summary>If a ceiling is exceeded, reports a cause that tells the client more.</summary>
    public void Blame(CeilingKind cause) => Exceeded = IsExceeded && Exceeded != CeilingKind.Memory ? cause : Exceeded;

    /// <summary>Counts accesses to records, or one command of a batch. Returns false if there are too many.</summary>
    public bool CountAccess(int accesses = 1)
    {
        if (!IsExceeded && (Accesses += accesses) > MaxAccesses)
            Exceed(CeilingKind.Accesses);
        // Elements of small collections and staged records take time too, but never reach the store.
        work.Expect(Accesses + (TouchedBytes / SlicedState.BytesPerWork));
        return Fits();
    }

    /// <summary>Counts bytes read. Returns false if there are too many.</summary>
    public bool CountRead(long bytes)
    {
        LongestRead = Math.Max(LongestRead, bytes);
        if ((ReadBytes += bytes) > CommandLimits.ReadCeiling)
            Exceed(CeilingKind.Reads);
        return Fits();
    }

    /// <summary>Like <see cref="CountRead"/>, for bytes that a search does not keep. They take no memory.</summary>
    public bool CountPassed(long bytes)
    {
        (_passedBytes, ReadBytes) = (_passedBytes + bytes, ReadBytes + bytes);
        return CountRead(0);
    }

    /// <summary>Counts a written run with its unchanged elements. They have a cost, but count against no ceiling.</summary>
    public void CountRun(int bytes) => _runBytes += bytes;

    /// <summary>Counts bytes to write. Returns false if there are too many.</summary>
    public bool CountWritten(long bytes)
    {
        _longestWrite = Math.Max(_longestWrite, bytes);
        if ((WrittenBytes += bytes) > CommandLimits.WriteCeiling)
            Exceed(CeilingKind.Writes);
        return Fits();
    }

    private bool Fits()
    {
        if (Memory > MaxMemory)
            Exceed(CeilingKind.Memory);
        return !IsExceeded;
    }
}
