using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Adds a message to a work queue.
/// Result: Ok and 1; Ok and 0 if a message with the id waits.
/// Body: <see cref="QueueKeys"/>, delay in milliseconds (8), id (length, bytes; empty for none), value (the rest).
/// </summary>
public readonly ref struct QueueAddCommand : ICommand<QueueAddCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<QueueAddCommand>(CommandKind.QueueAdd, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            ForClients = static (ref check, body) => TryRead(body, out var command) && QueueKeys.TargetOf(command.Keys) == QueueTarget.None
                && check.CheckName(command.Id, "id") && check.CheckValue(command.Value),
            PassesCompletions = true,
            ReadKeys = QueueKeys.Of,
            ListQueueIds = static (body, queue, into) =>
            {
                if (TryRead(body, out var command) && !command.Id.IsEmpty)
                    into.Add(UsedQueue.HashOfId(queue, command.Id));
            },
            EstimateCost = static (records, body) => TryRead(body, out var command) ? QueueKeys.EstimateCost(records, command.Keys, 1, 0) : 0,
        };

    internal ReadOnlySpan<byte> Keys { get; private init; }

    internal long Delay { get; private init; }

    public ReadOnlySpan<byte> Id { get; private init; }

    public ReadOnlySpan<byte> Value { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> keys, ReadOnlySpan<byte> value, long delay = 0, ReadOnlySpan<byte> id = default)
    {
        into.WriteEnvelope(CommandKind.QueueAdd);
        WriteBody(into, keys, value, delay, id);
    }

    internal static void WriteBody(PooledBuffer into, ReadOnlySpan<byte> keys, ReadOnlySpan<byte> value, long delay, ReadOnlySpan<byte> id)
    {
        into.WriteBytes(keys);
        into.WriteInt64(delay);
        into.WriteBytes(id);
        into.Write(value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out QueueAddCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!QueueKeys.TryRead(ref reader, out var keys, out var hasTarget) || !reader.TryReadInt64(out var delay)
            || !reader.TryReadBytes(out var id))
            return false;
        command = new QueueAddCommand { Keys = keys, Delay = delay, Id = id, Value = reader.Rest };
        return !hasTarget && delay >= 0 && id.Length <= MessageState.IdCeiling;
    }

    void ICommand<QueueAddCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(0, Value.Length))
            return;
        if (context.Level < WorkQueue.Level)
        {
            ApplyAtLevel3(context);
            return;
        }

        if (Store(context) is { } isAdded)
            context.Reply.WriteNumber(isAdded ? 1 : 0);
    }

    /// <summary>Adds the message and saves the queue. Returns the result of <see cref="WorkQueue.Add"/>.</summary>
    internal bool? Store(CommandContext context)
    {
        using var queue = WorkQueue.TryOpen(context, Keys);
        return queue?.Add(Value, Id, Delay) is { } isAdded && (!isAdded || (queue.Reserve() && queue.Save())) ? isAdded : null;
    }

    private void ApplyAtLevel3(CommandContext context)
    {
        if (OpenQueue.TryOpen(context, Keys) is not { } queue)
            return;
        var id = Id.ToArray();
        if (id.Length > 0 && queue.IsWaiting(id))
        {
            context.Reply.WriteNumber(0);
        }
        else if (context.Quota.AdmitsElement(context.Partition, Value.Length, -1) || context.Reply.Refuse(ResultStatus.QuotaExceeded))
        {
            queue.Add(Value.ToArray(), id, Delay);
            if (queue.Save(isGrowth: true))
                context.Reply.WriteNumber(1);
        }
    }
}
