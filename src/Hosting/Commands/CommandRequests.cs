using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Commands;

/// <summary>Calls custom commands.</summary>
internal static class CommandRequests
{
    public static ValueTask<CommandOutcome> ExecuteAsync(
        this TenantClient client,
        string command,
        IReadOnlyList<ReadOnlyMemory<byte>> keys,
        ReadOnlyMemory<byte> argument = default,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        using var batch = client.CreateBatch();
        batch.Execute(command, keys, argument);
        return client.SendAsync<CommandOutcome>(batch, OperationKind.Write, options.Timeout, ReadExecuted, cancellationToken);
    }

    private static CommandOutcome ReadExecuted(PendingOperation<CommandOutcome> operation)
    {
        var result = ReadResult(operation);
        if (result.Status == ResultStatus.Ok)
            return new CommandOutcome { Reply = result.Batch.First.Body.ToArray(), Revision = result.Revision };
        return TenantChecks.ErrorOfBatch(result, operation.Request) is var error && error is CommandRefusedException
            ? new CommandOutcome { Refusal = error.Message }
            : throw error;
    }
}
