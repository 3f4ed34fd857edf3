using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>Skips a log entry at which all replicas of a group have halted: see <see cref="RaftKvNode.SkipEntryAsync"/>. Thread-safe.</summary>
internal sealed class EntrySkipper(NodeLink link, Func<IOperationExecutor> executor, AuditTrail audit, RaftKvOptions options)
{
    public Task<bool> SkipAsync(uint group, ulong index, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(audit, "skipEntry", $"entry {index} of group {group}", () => SkipUnrecordedAsync(group, index, cancellationToken));

    private async Task<bool> SkipUnrecordedAsync(uint group, ulong index, CancellationToken cancellationToken)
    {
        if (link.FindNode() is { } open && !executor().IsDisposed
            && !await SkipCheck.IsAllowedByAllAsync(open, new(group, index), options.ElectionTimeout, cancellationToken)
                .ConfigureAwait(false))
            return false;
        return await PendingOperation<bool>.SendAsync(
            executor(),
            new PartitionRoute(group, 0),
            OperationKind.Write,
            options.RequestTimeout,
            command => SkipEntryCommand.Encode(command, index),
            IsSkipped,
            cancellationToken).ConfigureAwait(false);
    }

    private static bool IsSkipped(PendingOperation<bool> operation)
    {
        if (operation.Status == OperationStatus.OutcomeUnknown)
            throw new OutcomeUnknownException(
                $"It is not known whether group {operation.Group} has skipped the entry: {operation.Reason}. Repeat the call.", default);
        TenantChecks.ThrowUnlessCompleted(operation);
        return new CommandResult(operation.Result.Span).Status == ResultStatus.Ok;
    }
}
