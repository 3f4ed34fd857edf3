using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>A batch over several groups, which a node coordinates for a client. If the node is lost, the groups tell the outcome.</summary>
/// <remarks>Invariant: the batch is sent again only if its home group has shown that the previous attempt is aborted.</remarks>
internal sealed class RemoteTransaction(RemoteExecutor executor, NodeTransactions transactions, Operation caller)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    private ClientClock Clock => ClientClock.Of(executor);

    private bool HasTime => executor.Now < caller.Deadline && !executor.IsDisposed;

    public async Task RunAsync()
    {
        var call = new NodeCall(RequestType.Transaction, Clock)
        {
            Route = caller.Router!.RouteOfPartition(0),
            Deadline = caller.Deadline,
            HasDates = caller.HasDates,
            IsFollowUp = caller is IQuotaUse { Admission: not null, IsFollowUp: true },
            IsDebt = caller is IQuotaUse { Admission.IsOfTransaction: true },
        };
        var attempt = AttemptAsync(call);
        await ((Task)attempt).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        call.Command.Dispose();
        call.Result.Dispose();
        var status = attempt.IsCompletedSuccessfully ? await attempt.ConfigureAwait(false) : OperationStatus.OutcomeUnknown;
        var reason = attempt.Exception?.InnerException is { } failure ? new(RefusalTable.KindOf(failure), failure.Message) : call.Refusal;
        if (status != OperationStatus.Deferred || !HasTime)
        {
            caller.Complete(status == OperationStatus.Deferred ? OperationStatus.Unavailable : status, reason);
            return;
        }

        await Clock.DelayAsync(Pause, default).ConfigureAwait(false);
        caller.Router.Refresh(caller.Deadline, _ => transactions.Run(caller));
    }

    /// <summary>Returns Deferred if the attempt had no effect, and another one may succeed.</summary>
    private async Task<OperationStatus> AttemptAsync(NodeCall call)
    {
        if (call.Route == PartitionRoute.Unknown)
            return OperationStatus.Deferred;
        call.Command.Write(caller.Command.Span);
        CommandEnvelope.SetPartition(call.Command.WritableSpan, call.Route.Partition);
        await executor.CallAsync(call).ConfigureAwait(false);
        caller.Request = call.Votes?[0].Id ?? default;
        if (call.Status == OperationStatus.OutcomeUnknown)
        {
            return call.Votes is null ? OperationStatus.Unavailable
                : caller.Kind != OperationKind.Write ? OperationStatus.Deferred
                : await RecoverAsync(call.Votes).ConfigureAwait(false);
        }

        caller.Result.Swap(call.Result);
        if (call.GroupsOfResults is { } groups)
            caller.SetGroupsOfResults(groups);
        return call.Status;
    }

    private async Task<OperationStatus> RecoverAsync(List<AnnouncedVote> votes)
    {
        if (await AskAsync(votes[0].Id, ResolveOutcomeCommand.Encode).ConfigureAwait(false) is not { } outcome)
            return OperationStatus.OutcomeUnknown;
        if (new CommandResult(outcome) is not { Outcome: RequestOutcome.Applied, OutcomeStatus: ResultStatus.Ok })
            return OperationStatus.Deferred;
        var results = new Dictionary<uint, byte[]>();
        foreach (var vote in votes)
        {
            if (await AskAsync(vote.Id, ResolveOutcomeCommand.EncodeProbe).ConfigureAwait(false) is not { } answer)
                return OperationStatus.OutcomeUnknown;
            foreach (var (partition, result) in vote.Partitions.Zip(PartitionBatches.ReadResults(new CommandResult(answer).Body)))
                results[partition] = result;
        }

        // After a split, the client cannot tell which result belongs to which command.
        var isWhole = TransactionPart.TrySplit(caller, executor.FeatureLevel, out var parts)
            && parts.Count == results.Count && parts.TrueForAll(part => results.ContainsKey(part.Route.Partition));
        if (isWhole)
        {
            parts.ForEach(part => part.Result = results[part.Route.Partition]);
            TransactionPart.MergeResults(parts, caller);
        }

        parts.ForEach(static part => part.Dispose());
        return isWhole ? OperationStatus.Completed : OperationStatus.OutcomeUnknown;
    }

    /// <summary>Asks a group about its vote until it answers. Returns a result that is Ok; null if there is none in time.</summary>
    private async Task<byte[]?> AskAsync(RequestId vote, Action<PooledBuffer, ulong, ulong> encode)
    {
        while (HasTime)
        {
            var answer = await PendingOperation<byte[]>.SendAsync(
                executor,
                new PartitionRoute(vote.Group, 0),
                OperationKind.Write,
                TimeSpan.FromTicks((caller.Deadline - executor.Now) / TimeSpan.NanosecondsPerTick),
                command => encode(command, vote.Session, vote.Sequence),
                static asked => asked.Result.Span.ToArray(),
                default).ConfigureAwait(false);
            if (answer is [not (byte)ResultStatus.Conflict, ..])
                return answer[0] == (byte)ResultStatus.Ok ? answer : null;
            await Clock.DelayAsync(Pause, default).ConfigureAwait(false);
        }

        return null;
    }
}
