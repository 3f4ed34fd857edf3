using System.Buffers.Binary;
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
    public int FirstJob => firstJob;

    public int JobCount { get; private set; }

    public List<ScriptCall> Calls { get; } = [];

    /// <summary>Number of the messages that need numbers.</summary>
    public int Messages { get; private set; }

    /// <summary>Valid after <see cref="End"/>.</summary>
    public CommitOutcome Outcome { get; private set; }

    /// <summary>Valid after <see cref="End"/>.</summary>
    public MessageNumbers Numbers { get; private set; }

    /// <summary>Adds the calls of a job, without the reads that the batch already checks.</summary>
    public void Add(List<ScriptCall> calls, int messages)
    {
        JobCount++;
        Messages += messages;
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
        if (Messages > 0 && Calls.Find(static call => call.IsWrite) is { } write)
            Calls.Add(write.NumberMessages(Messages));
        foreach (var call in Calls)
        {
            scratch.Clear();
            if (call.IsPredicted)
                ExpectedCommand.Encode(scratch, call.Prediction, call.Command);
            batch.Add(call.IsPredicted ? scratch.Span : call.Command);
        }

        if (endedReservation is not { } id)
            return;
        scratch.Clear();
        EndReservationCommand.Encode(scratch, id);
        batch.Add(scratch.Span);
    }

    /// <summary>Sets the <see cref="Outcome"/> of the completed operation, and frees its buffers.</summary>
    public void End()
    {
        Outcome = ReadOutcome();
        Numbers = Messages > 0 && Outcome == default ? MessageNumbers.Of(this) : default;
        Command.Dispose();
        Result.Dispose();
    }

    protected override void OnCompleted() => commit.OnBatchCompleted();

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
            ResultStatus.ConditionFailed => Calls[(int)result.FailedNumber] is var call && call.IsPredicted ? new(Mispredicted: call)
                : new(Mispredicted: call, LaterTime: BinaryPrimitives.ReadInt64LittleEndian(result.FailedResult.Body)),
            // A split has separated the keys of a DEL.
            ResultStatus.DifferentPartitions when Calls.Exists(static call => call.AreKeysApart) => new(IsDeferred: true),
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
/// <param name="LaterTime">The TIME of an earlier commit, if that is why a call counts as mispredicted; otherwise null.</param>
internal readonly record struct CommitOutcome(string? Error = null, bool IsRefused = false, ScriptCall? Mispredicted = null,
    bool HasWatchFailed = false, bool IsDeferred = false, long? LaterTime = null);
