using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Adds a message with the age, the attempts and the error that it had in another queue. Only a message without attempts occupies its id.
/// Result: Ok.
/// Body: <see cref="QueueKeys"/>, due date (8; negative for none), <see cref="MessageState"/> with a date (length, bytes), value (the rest).
/// </summary>
public readonly ref struct QueueImportCommand : ICommand<QueueImportCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<QueueImportCommand>(CommandKind.QueueImport, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            ReadKeys = QueueKeys.Of,
            EstimateCost = static (records, body) => TryRead(body, out var command) ? QueueKeys.EstimateCost(records, command.Keys, 1, 0) : 0,
        };

    private ReadOnlySpan<byte> Keys { get; init; }

    private long DueAt { get; init; }

    private ReadOnlySpan<byte> State { get; init; }

    private ReadOnlySpan<byte> Value { get; init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> prefix, DatedMessage message)
    {
        using var state = new PooledBuffer();
        message.State.Write(state);
        into.WriteEnvelope(CommandKind.QueueImport);
        into.WriteBytes(QueueKeys.Encode(prefix));
        into.WriteInt64(message.DueAt ?? -1);
        into.WriteBytes(state.Span);
        into.Write(message.Value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out QueueImportCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!QueueKeys.TryRead(ref reader, out var keys, out var hasTarget) || !reader.TryReadInt64(out var due)
            || !reader.TryReadBytes(out var state))
            return false;
        command = new QueueImportCommand { Keys = keys, DueAt = due, State = state, Value = reader.Rest };
        return !hasTarget && due < DatedMessages.Base;
    }

    void ICommand<QueueImportCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(0, Value.Length))
            return;
        using var queue = WorkQueue.TryOpen(context, Keys);
        if (queue is not null && queue.Import(Value, MessageState.Read(State), DueAt) && queue.Reserve() && queue.Save())
            context.Reply.Write(ResultStatus.Ok);
    }
}

/// <summary>A message outside its queue. Its times are milliseconds since the Unix epoch, and a message of the log has no due date.</summary>
public readonly record struct DatedMessage(MessageState State, long? DueAt, byte[] Value);
