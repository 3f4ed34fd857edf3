using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Machine;

/// <content>Queries. They change nothing.</content>
public sealed partial class StateMachine
{
    /// <summary>
    /// Returns the applied index, or 0 while an entry is being applied. Reads between two equal stamps have seen one state. For any thread.
    /// </summary>
    public ulong ReadStamp()
    {
        Volatile.ReadBarrier();
        var applied = Applied.Index;
        return _context.BegunIndex <= applied ? applied : 0;
    }

    /// <summary>
    /// Runs a read-only command, or a batch of them, on the current state. Any other command is refused with a result.
    /// </summary>
    /// <param name="command">An encoded command; its identity is ignored.</param>
    /// <param name="result">Cleared, then given the encoded result.</param>
    public void Query(ReadOnlySpan<byte> command, PooledBuffer result)
    {
        result.Clear();
        _context.Begin(State.Applied.Index, _time, mayWrite: false, result);
        try
        {
            if (command.Length < CommandEnvelope.Size || CommandEnvelope.Level(command) > FeatureLevel.Current)
                _context.Reply.Write(ResultStatus.Malformed);
            else if (TrySelectPartition(command))
                CommandTable.Apply(_context, CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
            if (!_context.Reply.CheckLength())
                _context.Reply.WriteExceeded(_context.Meter.Exceeded);
        }
        catch (OutOfMemoryException)
        {
            // The query is refused. The node continues, because a query changes nothing.
            _context.Staged.Fetched?.ForgetMissing();
            _context.Reply.WriteExceeded(CeilingKind.Memory);
        }

        _context.Trim();
    }

    /// <summary>
    /// Like <see cref="Query"/>, but never waits for the disk. Returns false, without a result, if the query needs records that are on disk
    /// only. Read them (<see cref="FetchedRecords.TakeMissing"/>), then call this method again.
    /// </summary>
    /// <param name="fetched">The records that were read for this query; empty at the first call.</param>
    public bool TryQuery(ReadOnlySpan<byte> command, PooledBuffer result, FetchedRecords fetched)
    {
        fetched.ForgetMissing();
        _context.Staged.Fetched = fetched;
        fetched.ReadsDisk = fetched.IsLastRound && IsInSlices;
        try
        {
            // A buffer that doubles would take up to three times the result.
            result.Clear();
            if (IsInSlices)
                result.GetSpan(fetched.ResultBytes);
            Query(command, result);
            if (IsInSlices && !fetched.HasMissing)
                result.TrimExcess();
        }
        catch (Exception e) when (fetched.HasMissing && IsDefect(e))
        {
            // The command has met a placeholder.
        }
        finally
        {
            _context.Staged.Fetched = null;
            fetched.ReadsDisk = false;
        }

        if (!fetched.HasMissing)
            return true;
        fetched.ResultBytes = result.Length;
        result.Dispose();
        return false;
    }

    /// <summary>True if a query that needs records should now run in slices and read them itself. No entry is applied meanwhile.</summary>
    public static bool TryBeginLastRound(ReadOnlySpan<byte> command, FetchedRecords fetched) =>
        fetched.IsLastRound = fetched.IsChasing && !CommandEnvelope.Kind(command).Has(CommandTraits.RunsAtOnce);

    /// <summary>Estimates the length of a query's result. Like <see cref="TryQuery"/>, it never waits for the disk.</summary>
    public long EstimateResult(ReadOnlySpan<byte> command, FetchedRecords fetched)
    {
        _context.Staged.Fetched = fetched;
        try
        {
            return CommandCost.Of(command, _context.Staged);
        }
        finally
        {
            _context.Staged.Fetched = null;
            fetched.ForgetMissing();
        }
    }

    /// <summary>
    /// True if a query may read much from disk. It is answered in two steps: <see cref="PrepareLongQuery"/> on the applying
    /// thread, then <see cref="CompleteLongQuery"/> on any thread.
    /// </summary>
    public static bool IsLongQuery(ReadOnlySpan<byte> command) =>
        command.Length >= CommandEnvelope.Size
        && CommandEnvelope.Kind(command) is CommandKind.Export or CommandKind.Digest or CommandKind.ReadCut or CommandKind.DescribeCut
            or CommandKind.SummarizeCut;

    /// <summary>Runs the first step of a long query: finds the keys to read.</summary>
    public void PrepareLongQuery(ReadOnlySpan<byte> command, PooledBuffer result)
    {
        _context.DefersDiskReads = true;
        try
        {
            Query(command, result);
        }
        finally
        {
            _context.DefersDiskReads = false;
        }
    }

    /// <summary>Runs the second step: reads the records of these keys.</summary>
    public void CompleteLongQuery(ReadOnlySpan<byte> command, PooledBuffer result)
    {
        var body = command[CommandEnvelope.Size..];
        switch (CommandEnvelope.Kind(command))
        {
            case CommandKind.Export:
                RecordTransfer.ReplaceKeysByRecords(State, Time, command, ExportCommand.IsOnlyChanged(command), result);
                break;
            case CommandKind.Digest:
                RecordTransfer.ReplaceKeysByDigest(State, command, result);
                break;
            case CommandKind.ReadCut when result.Span[0] == (byte)ResultStatus.Ok:
                ReadCutCommand.Complete(Cuts, body, result);
                break;
            case CommandKind.DescribeCut when result.Span[0] == (byte)ResultStatus.Ok:
                DescribeCutCommand.Complete(Cuts, body, result);
                break;
            case CommandKind.SummarizeCut when result.Span[0] == (byte)ResultStatus.Ok:
                SummarizeCutCommand.Complete(Cuts, body, result);
                break;
        }
    }
}
