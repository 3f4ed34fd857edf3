using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>The calls of consecutive jobs, as an all-or-nothing batch in which each call must have its predicted result.</summary>
/// <param name="firstJob">The place of its first job in the attempt.</param>
internal sealed class ScriptBatch(ScriptCommit commit, int firstJob) : Operation
{
    private volatile bool _isAnswered;
    private bool _hasEnded;

    public int FirstJob => firstJob;

    public int JobCount { get; private set; }

    public List<ScriptCall> Calls { get; } = [];

    /// <summary>Valid once <see cref="TryEnd"/> has returned true.</summary>
    public CommitOutcome Outcome { get; private set; }

    /// <summary>Adds the calls of a job, without the reads that the batch already checks.</summary>
    public void Add(List<ScriptCall> calls)
    {
        JobCount++;
        foreach (var call in calls)
        {
            var original = call.Original ?? call;
            if (original.CheckedBy != this)
                Calls.Add(call);
            original.CheckedBy = this;
        }
    }

    public void Encode(WatchedRevision[] watched, ulong? endedReservation, PooledBuffer scratch)
    {
        var batch = new BatchBuilder(Command, allOrNothing: true);
        foreach (var watch in watched)
            batch.AddCondition(watch.Key, watch.Revision);
        foreach (var call in Calls)
        {
            scratch.Clear();
            ExpectedCommand.Encode(scratch, call.Prediction, call.Command);
            batch.Add(scratch.Span);
        }

        if (endedReservation is not { } id)
            return;
        scratch.Clear();
        EndReservationCommand.Encode(scratch, id);
        batch.Add(scratch.Span);
    }

    /// <summary>Sets the <see cref="Outcome"/> and frees the buffers. False until the operation has completed.</summary>
    public bool TryEnd()
    {
        if (_hasEnded || !_isAnswered)
            return _hasEnded;
        Outcome = ReadOutcome();
        Command.Dispose();
        Result.Dispose();
        // The attempt keeps some calls, and they refer to this batch.
        Calls.Clear();
        return _hasEnded = true;
    }

    protected override void OnCompleted()
    {
        _isAnswered = true;
        commit.OnBatchCompleted();
    }

    private CommitOutcome ReadOutcome()
    {
        if (Status == OperationStatus.Deferred || IsPartitionDivided)
            return new(IsDeferred: true);
        if (Status != OperationStatus.Completed)
            return new(OperationReply.DescribeFailure(this), IsRefused: Status == OperationStatus.Unavailable);
        var result = new CommandResult(Result.Span);
        return result.Status switch
        {
            ResultStatus.Ok => default,
            ResultStatus.ConditionFailed when result.FailedOnCondition => new(HasWatchFailed: true),
            ResultStatus.ConditionFailed => new(Mispredicted: Calls[(int)result.FailedNumber]),
            ResultStatus.QuotaExceeded or ResultStatus.StaleToken =>
                new(Replies.Describe(TenantClient.HasFailedCommand(result) ? result.FailedResult : result), IsRefused: true),
            _ => new(Replies.Describe(result), IsRefused: result.Status is ResultStatus.LimitExceeded or ResultStatus.DifferentPartitions),
        };
    }
}

/// <summary>The outcome of a batch. The default value is a success.</summary>
/// <param name="IsRefused">True if the error had no effect, and may concern only one of the jobs.</param>
/// <param name="Mispredicted">A call that had another result than its script has seen. The batch had no effect.</param>
/// <param name="IsDeferred">True if the batch has not run, because its chain has broken or its partition was split.</param>
internal readonly record struct CommitOutcome(
    string? Error = null, bool IsRefused = false, ScriptCall? Mispredicted = null, bool HasWatchFailed = false, bool IsDeferred = false);
