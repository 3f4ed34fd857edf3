namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Decides how much a step of compaction does. Each written byte adds to a debt of copies. The step after an entry pays the debt, but with
/// no more work than is in proportion to that entry. So a short entry never waits for the copies that a long one has caused.
/// </summary>
/// <remarks>A unit of work is one record, or 4 KiB of it.</remarks>
internal sealed class CompactionPace
{
    /// <summary>By default, two thirds of the log are live, so the log shrinks faster than it grows.</summary>
    private const int CopiedBytesPerWrittenByte = 4;

    private const int UnitBytes = 4 << 10;
    private const int MinWork = 16, IdleWork = 256, MaxWork = 2048;

    private long _debt;
    private long _work;

    /// <summary>Bytes that the last entry has added to the debt.</summary>
    public long EntryDebt { get; private set; }

    public bool CanContinue => _debt > 0 && _work > 0;

    public void BeginStepAfterEntry(long writtenBytes)
    {
        EntryDebt = writtenBytes * CopiedBytesPerWrittenByte;
        _debt += EntryDebt;
        _work = Math.Clamp(writtenBytes / 2, MinWork, MaxWork);
    }

    /// <summary>A request can wait for such a step in each of its turns, so the step is short unless writes wait for space.</summary>
    /// <param name="isDiskTight">True if writes may soon wait for space.</param>
    /// <param name="doEntriesWait">True if they wait for a slow disk. The step then pays only their debt.</param>
    public void BeginStepWithoutEntry(bool isDiskTight, bool doEntriesWait = false)
    {
        if (isDiskTight || !doEntriesWait)
            _debt = Math.Max(_debt, IdleWork * UnitBytes);
        _work = isDiskTight ? MaxWork : IdleWork;
    }

    /// <summary>Counts a record that was copied, or the key of one that was found dead.</summary>
    public void OnRecord(int bytes)
    {
        _debt -= bytes;
        _work -= 1 + (bytes / UnitBytes);
    }

    public void ClearDebt() => _debt = 0;
}
