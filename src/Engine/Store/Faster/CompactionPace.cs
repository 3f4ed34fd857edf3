namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Decides how much a step of compaction does. Each written byte adds to a debt of copies. The step after an entry pays the debt, but with
/// no more work than is in proportion to that entry. So a short entry never waits for the copies that a long one has caused.
/// Long entries can outrun the copies of short records. Far behind them, compaction <see cref="IsOverdue"/>: its steps without an entry
/// are longer, and further long writes wait before they enter the log.
/// </summary>
/// <param name="allowedDebt">Debt that long entries may leave while compaction is far behind.</param>
/// <remarks>A unit of work is one record, or 4 KiB of it.</remarks>
internal sealed class CompactionPace(long allowedDebt)
{
    /// <summary>By default, two thirds of the log are live, so the log shrinks faster than it grows.</summary>
    private const int CopiedBytesPerWrittenByte = 4;

    private const int UnitBytes = 4 << 10;
    private const int MinWork = 16, IdleWork = 256, MaxWork = 2048;

    /// <summary>Times the allowed debt beyond which the writes that were under way delay no further ones.</summary>
    private const int MaxOverdue = 64;

    private long _debt;
    private long _overdue;
    private long _work;

    /// <summary>Bytes that the last entry has added to the debt.</summary>
    public long EntryDebt { get; private set; }

    public bool CanContinue => _debt > 0 && _work > 0;

    public bool IsOverdue => _overdue > allowedDebt;

    public void BeginStepAfterEntry(long writtenBytes, bool isFarBehind)
    {
        EntryDebt = writtenBytes * CopiedBytesPerWrittenByte;
        _overdue = isFarBehind ? Math.Min(_overdue + EntryDebt, MaxOverdue * allowedDebt) : 0;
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
        _work = isDiskTight || IsOverdue ? MaxWork : IdleWork;
    }

    /// <summary>Counts a record that was copied, or the key of one that was found dead.</summary>
    public void OnRecord(int bytes)
    {
        _debt -= bytes;
        _overdue = Math.Max(0, _overdue - bytes);
        _work -= 1 + (bytes / UnitBytes);
    }

    public void ClearDebt() => _debt = _overdue = 0;
}
