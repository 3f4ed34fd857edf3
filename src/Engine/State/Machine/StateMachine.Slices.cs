using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <content>
/// Commands that must not hold up the shard's thread. Each one is attempted with the work of one slice. If that is not enough, the attempt is
/// undone, and another thread runs the command between <see cref="BeginSlices"/> and <see cref="EndSlices"/>.
/// Invariant: results, state and watches do not show whether or where an attempt was interrupted. Test: <c>InterruptedCommandTests</c>.
/// </content>
public sealed partial class StateMachine
{
    /// <summary>Bytes of keys and values that count as one unit of work.</summary>
    public const int BytesPerWork = SlicedState.BytesPerWork;

    /// <summary>Bytes of a command that count as one unit of work. Its operands may be tiny, and are read before the first access.</summary>
    private const int CommandBytesPerWork = 128;

    /// <summary>Approximate memory that an access takes beside its bytes, in the undo log and in the command's lists.</summary>
    private const int BytesPerAccess = 128;

    /// <summary>The command itself lists a smaller partition. So a start, which lists the catalogue, need not compile the direct scan.</summary>
    private const int MinKeysForDirectScan = 64;

    private LeaseClock? _clockBeforeSlices;

    /// <summary>
    /// True while another thread runs a command. The shard's thread may then read the position, times, level, hashes, sessions and partitions,
    /// and the transactions unless the command changes them. <see cref="State"/> may contain half an entry, and serves estimates only.
    /// </summary>
    public bool IsInSlices { get; private set; }

    /// <summary>True if the last attempt has ended before the code of a custom command, or the last command in slices has run such code.</summary>
    public bool HasReachedHandler => _context.HasReachedHandler;

    /// <summary>
    /// Applies a command entry, unless it needs more work, a record on disk or the application's code. Then it returns false, and has changed
    /// nothing.
    /// </summary>
    /// <exception cref="ApplyDefectException">The code has a defect. The entry is not applied.</exception>
    public bool TryApply(AppliedPosition position, long timestamp, ReadOnlySpan<byte> command, PooledBuffer result, int maxWork)
    {
        // Saves the exception that ends the attempt of a batch with a custom command.
        _context.HasReachedHandler = command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command) == CommandKind.Custom;
        if (HasReachedHandler || !TryBeginAttempt(command, maxWork, fetchesRecords: false))
            return false;
        var clock = _context.Locks.Clock;
        var granted = GrantedClaims.Count;
        try
        {
            Apply(position, timestamp, command, result);
            return true;
        }
        catch (CommandInterruptedException)
        {
            UndoAttempt(clock, granted);
            return false;
        }
        finally
        {
            _context.Work.End();
        }
    }

    /// <summary>Runs a query as far as it comes without the disk.</summary>
    public QueryProgress RunQuery(ReadOnlySpan<byte> command, PooledBuffer result, FetchedRecords fetched)
    {
        if (!IsLongQuery(command))
            return TryQuery(command, result, fetched) ? QueryProgress.Done : QueryProgress.NeedsRecords;
        PrepareLongQuery(command, result);
        return QueryProgress.HasListedKeys;
    }

    /// <summary>Like <see cref="RunQuery"/>, with limited work.</summary>
    public QueryProgress AttemptQuery(ReadOnlySpan<byte> command, PooledBuffer result, FetchedRecords fetched, int maxWork)
    {
        if (!fetched.HasAny && TryScanDirectly(command, result, maxWork))
            return QueryProgress.Done;
        if (!TryBeginAttempt(command, maxWork, fetchesRecords: !IsLongQuery(command)))
            return QueryProgress.NeedsSlices;
        try
        {
            return RunQuery(command, result, fetched);
        }
        catch (CommandInterruptedException)
        {
            fetched.ForgetMissing();
            result.Dispose();
            return QueryProgress.NeedsSlices;
        }
        finally
        {
            _context.Work.End();
        }
    }

    /// <summary>Like <see cref="EstimateResult"/>. Returns null if the estimate itself needs more work.</summary>
    public long? AttemptEstimate(ReadOnlySpan<byte> command, FetchedRecords fetched, int maxWork)
    {
        if (!TryBeginAttempt(command, maxWork, fetchesRecords: true))
            return null;
        try
        {
            return EstimateResult(command, fetched);
        }
        catch (CommandInterruptedException)
        {
            return null;
        }
        finally
        {
            _context.Work.End();
        }
    }

    /// <summary>Estimated memory of the command that runs in slices. The shard's thread may read it at any time.</summary>
    public long WorkingBytes => ((long)Accesses * BytesPerAccess) + Math.Max(TouchedBytes, _context.Work.DiskValueBytes);

    /// <summary>Lets another thread apply one entry or run one query, with at most this work in each slice.</summary>
    public void BeginSlices(ISlices slices, int maxWork)
    {
        CheckNotInSlices();
        _clockBeforeSlices = _context.Locks.Clock;
        IsInSlices = true;
        _context.HasReachedHandler = false;
        _context.Meter.Reset();
        _context.Work.BeginSlices(slices, maxWork);
    }

    /// <summary>The other thread has returned or thrown.</summary>
    public void EndSlices()
    {
        _context.Work.End();
        IsInSlices = false;
    }

    private void CheckNotInSlices() => Invariant.That(!IsInSlices, "the state of a group is used in the middle of a command");

    private bool TryScanDirectly(ReadOnlySpan<byte> command, PooledBuffer result, int maxWork)
    {
        if (command.Length < CommandEnvelope.Size || CommandEnvelope.Kind(command) is not (CommandKind.Scan or CommandKind.CountRange))
            return false;
        CheckNotInSlices();
        _context.Meter.Reset();
        return _partitions.FindServed(CommandEnvelope.Partition(command)) is { } partition
            && State.Count(new Space(partition.Number, Keyspace.User)) >= MinKeysForDirectScan
            && DirectScan.TryRun(this, partition, command, result, maxWork, out var readBytes) && _context.Meter.CountRead(readBytes);
    }

    private bool TryBeginAttempt(ReadOnlySpan<byte> command, int maxWork, bool fetchesRecords)
    {
        CheckNotInSlices();
        if (command.Length < CommandEnvelope.Size || CommandEnvelope.Kind(command).Has(CommandTraits.RunsAtOnce))
            return true;
        // A long value is one operand and one write, which interrupts the attempt itself if necessary.
        if (command.Length / CommandBytesPerWork > maxWork && CommandEnvelope.Kind(command) != CommandKind.Put)
            return false;
        _context.Work.BeginAttempt(maxWork, fetchesRecords);
        return true;
    }

    private void UndoAttempt(LeaseClock? clock, int granted)
    {
        Sometimes.Reached(Sometimes.AttemptUndone);
        _context.Work.End();
        if (_context.Staged.IsActive)
            _context.Staged.End();
        _context.Records.UndoAttempt();
        _context.Prepared.RollBack();
        _context.Locks.UndoAttempt(clock, granted);
        if (Reader.IsChanging)
            Reader.EndChange();
    }
}
