using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Custom commands.</content>
public sealed partial class Tenant
{
    private static readonly TimeSpan AnnouncementInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>Custom commands of the cluster's members; null for the node's own use.</summary>
    internal AnnouncedCommands? Commands { get; init; }

    /// <summary>
    /// Runs a command of <see cref="RaftKvOptions.Commands"/>, in one round and without retries. All of its reads and writes are atomic.
    /// </summary>
    /// <param name="command">Name of the command.</param>
    /// <param name="keys">Keys that the command reads and changes, at least one. With several partitions, all keys have the same {tag}.</param>
    /// <param name="argument">Argument for the command.</param>
    /// <param name="options">Timeout of the call.</param>
    /// <param name="cancellationToken">Ends the wait. The command can still take effect.</param>
    /// <returns>The reply of the command, or the reason of its refusal.</returns>
    /// <exception cref="ArgumentException">This node does not have the command, a key is too long, or the keys are in several partitions.</exception>
    /// <exception cref="UnavailableException">A node of the cluster does not have the command. The message names it.</exception>
    /// <exception cref="CommandFailedException">The code of the command has thrown an exception. Nothing was changed.</exception>
    public ValueTask<CommandOutcome> ExecuteAsync(
        string command,
        IReadOnlyList<ReadOnlyMemory<byte>> keys,
        ReadOnlyMemory<byte> argument = default,
        RequestOptions options = default,
        CancellationToken cancellationToken = default)
    {
        TenantChecks.NoLock(options);
        using var batch = CreateBatch();
        batch.Execute(command, keys, argument);
        return SendAsync<CommandOutcome>(batch, OperationKind.Write, options.Timeout, ReadExecuted, cancellationToken);
    }

    /// <inheritdoc cref="ExecuteAsync(string, IReadOnlyList{ReadOnlyMemory{byte}}, ReadOnlyMemory{byte}, RequestOptions, CancellationToken)"/>
    public ValueTask<CommandOutcome> ExecuteAsync(
        string command,
        IReadOnlyList<string> keys,
        string argument = "",
        RequestOptions options = default,
        CancellationToken cancellationToken = default) =>
        ExecuteAsync(command, StrictText.EncodeAll(keys, nameof(keys)), StrictText.Encode(argument, nameof(argument)), options, cancellationToken);

    private static CommandOutcome ReadExecuted(PendingOperation<CommandOutcome> operation)
    {
        var result = ReadResult(operation);
        if (result.Status == ResultStatus.Ok)
            return new CommandOutcome { Reply = result.Batch.First.Body.ToArray(), Revision = result.Revision };
        return TenantChecks.ErrorOfBatch(result, operation.Request) is var error && error is CommandRefusedException
            ? new CommandOutcome { Refusal = error.Message }
            : throw error;
    }

    /// <summary>Runs an operation when all members can apply its custom commands. Waits only for announcements that are under way.</summary>
    private async ValueTask<T> RunWhenAnnouncedAsync<T>(
        PendingOperation<T> operation, IReadOnlyList<string> commands, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken)
    {
        try
        {
            // A disposed node reads no more announcements. RunAsync refuses the operation.
            while (!_executor.IsDisposed && FindObstacle(commands) is not null)
            {
                // The announcements can have become complete since the first check.
                if ((!Commands!.IsIncomplete || _executor.Now >= operation.Deadline) && FindObstacle(commands) is { } obstacle)
                    throw new UnavailableException(obstacle);
                await Task.Delay(AnnouncementInterval, cancellationToken).ConfigureAwait(false);
            }
        }
        catch
        {
            operation.Return();
            throw;
        }

        return await operation.RunAsync(_executor, read, cancellationToken).ConfigureAwait(false);
    }

    private string? FindObstacle(IReadOnlyList<string> commands)
    {
        foreach (var command in commands)
        {
            if (Commands?.FindObstacle(command) is { } obstacle)
                return $"Command {command} cannot be called: {obstacle}. Nothing was changed.";
        }

        return null;
    }
}
