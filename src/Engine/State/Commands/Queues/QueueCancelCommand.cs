using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Removes the message with the caller's id that waits for its first attempt. No quota refuses the command.
/// Result: Ok and 1; Ok and 0 if there is no such message.
/// Body: <see cref="QueueKeys"/>, id (the rest).
/// </summary>
public readonly ref struct QueueCancelCommand : ICommand<QueueCancelCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<QueueCancelCommand>(
        CommandKind.QueueCancel, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        ForClients = static (ref _, body) => TryRead(body, out var command) && QueueKeys.TargetOf(command.Keys) == QueueTarget.None,
        PassesCompletions = true,
        ReadKeys = QueueKeys.Of,
        ListQueueIds = static (body, queue, into) =>
        {
            if (TryRead(body, out var command))
                into.Add(UsedQueue.HashOfId(queue, command.Id));
        },
        EstimateCost = static (records, body) => TryRead(body, out var command) ? QueueKeys.EstimateCost(records, command.Keys, 1, 0) : 0,
    };

    private ReadOnlySpan<byte> Keys { get; init; }

    private ReadOnlySpan<byte> Id { get; init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> keys, ReadOnlySpan<byte> id)
    {
        into.WriteEnvelope(CommandKind.QueueCancel);
        into.WriteBytes(keys);
        into.Write(id);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out QueueCancelCommand command)
    {
        var reader = new ByteReader(body);
        var isRead = QueueKeys.TryRead(ref reader, out var keys, out var hasTarget);
        command = new QueueCancelCommand { Keys = keys, Id = reader.Rest };
        return isRead && !hasTarget && reader.Rest.Length is > 0 and <= MessageState.IdCeiling;
    }

    void ICommand<QueueCancelCommand>.Apply(CommandContext context)
    {
        using var queue = WorkQueue.TryOpen(context, Keys);
        if (queue?.Cancel(Id) is { } isRemoved && (!isRemoved || queue.Save()))
            context.Reply.WriteNumber(isRemoved ? 1 : 0);
    }
}
