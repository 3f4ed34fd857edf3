using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Requests;

/// <summary>Asks for the outcome of an earlier write.</summary>
internal static class WriteOutcomes
{
    public static ValueTask<Outcome> GetOutcomeAsync(
        this TenantClient client, RequestId request, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        if (request == TenantChecks.LostWrite)
            return new(new Outcome(OutcomeKind.Unknown, 0, false));
        if (request.Session == 0 || request.Sequence == 0)
            throw new ArgumentException($"Request {request} names no write.", nameof(request));
        var operation = client.Rent<Outcome>(OperationKind.Write, options.Timeout);
        operation.Route = new PartitionRoute(request.Group, 0);
        operation.About = request;
        ResolveOutcomeCommand.Encode(operation.Command, request.Session, request.Sequence);
        return client.RunAsync(operation, ReadOutcome, cancellationToken);
    }

    private static Outcome ReadOutcome(PendingOperation<Outcome> operation)
    {
        if (operation.Status == OperationStatus.OutcomeUnknown)
            throw new OutcomeUnknownException(
                $"The outcome of write {operation.About} is still not known: {operation.Reason}. Repeat the call.",
                operation.About);
        var result = ReadResult(operation);
        return result.Status switch
        {
            // Every other status is a refusal: the caller would have got an exception, and the write changed nothing. For example, a
            // group from which the keys have moved answers Moved, and this node would have sent the write to their new group.
            ResultStatus.Ok when result.Outcome == RequestOutcome.Applied
                && result.OutcomeStatus is ResultStatus.Ok or ResultStatus.NotFound or ResultStatus.ConditionFailed =>
                new Outcome(OutcomeKind.Committed, result.OutcomeRevision, result.OutcomeStatus == ResultStatus.Ok),
            ResultStatus.Ok => new Outcome(OutcomeKind.NeverApplied, 0, false),
            ResultStatus.Forgotten or ResultStatus.UnknownSession => new Outcome(OutcomeKind.Unknown, 0, false),
            ResultStatus.Malformed =>
                throw new ArgumentException(
                    "The id belongs to no write: its number is far above those of its session."),
            _ => throw TenantChecks.ErrorOf(result, operation.Request),
        };
    }
}
