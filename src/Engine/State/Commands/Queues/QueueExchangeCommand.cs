using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Completes deliveries, adds messages, and then takes messages. A refusal of one part refuses all, because they share one outcome in the session.
/// Result: Ok, <see cref="ReadRoom"/> (1), one field (length, bytes) with a byte for each delivery and each new message, and the body of a
/// <see cref="QueueTakeCommand"/>'s result. The byte is 0 for a delivery that is not valid, and for a message whose id is in use.
/// Body: three fields (each length, bytes).
/// 1. The body of a <see cref="QueueTakeCommand"/>, which may ask for no messages.
/// 2. For each delivery: token (8), number (length, bytes).
/// 3. For each new message: delay in milliseconds (8), id and value (each length, bytes).
/// </summary>
public readonly ref struct QueueExchangeCommand : ICommand<QueueExchangeCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<QueueExchangeCommand>(CommandKind.QueueExchange, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            ForClients = CheckOperands,
            PassesCompletions = true,
            ListQueueIds = ListIds,
            ReadKeys = static body => new ByteReader(body).TryReadBytes(out var take) ? QueueKeys.Of(take) : default,
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
        };

    /// <summary>The kind without new messages, which a shortage of memory does not refuse.</summary>
    internal static CommandDefinition WorkDefinition { get; } = Definition with
    {
        Kind = CommandKind.QueueWork,
        Traits = Definition.Traits | CommandTraits.NeedsNoMemory,
        ForClients = static (ref check, body) => TryRead(body, out var command) && command.MessageCount == 0 && CheckOperands(ref check, body),
        IsRemoval = static body => TryRead(body, out var command) && command is { Take.Count: 0, MessageCount: 0 },
    };

    /// <summary>Maximum number of deliveries, and of new messages.</summary>
    public const int MaxItems = 256;

    /// <summary>Bytes that a full command stores, and of its longest message, for <see cref="ReadRoom"/>. Constants of the format.</summary>
    public const int RoomBytes = 512 << 10, MaxSharedValue = 16 << 10;

    /// <summary>A delayed message with an id has four elements in two keys.</summary>
    private const int RoomElements = 4 * MaxItems, RoomKeys = 2;

    public QueueTakeCommand Take { get; private init; }

    public ByteReader Messages { get; private init; }

    public int MessageCount { get; private init; }

    private ByteReader Deliveries { get; init; }

    private int DeliveryCount { get; init; }

    /// <param name="take">An encoded <see cref="QueueTakeCommand"/>.</param>
    /// <param name="deliveries">Written by <see cref="QueueSettleCommand.AddDelivery"/>.</param>
    /// <param name="messages">Written by <see cref="AddMessage"/>.</param>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> take, ReadOnlySpan<byte> deliveries, ReadOnlySpan<byte> messages)
    {
        into.WriteEnvelope(messages.IsEmpty ? CommandKind.QueueWork : CommandKind.QueueExchange);
        into.WriteBytes(take[CommandEnvelope.Size..]);
        into.WriteBytes(deliveries);
        into.WriteBytes(messages);
    }

    /// <summary>Appends the message of an encoded <see cref="QueueAddCommand"/>.</summary>
    public static void AddMessage(PooledBuffer messages, ReadOnlySpan<byte> add)
    {
        Invariant.That(QueueAddCommand.TryRead(add[CommandEnvelope.Size..], out var message), "a new message is malformed");
        messages.WriteInt64(message.Delay);
        messages.WriteBytes(message.Id);
        messages.WriteBytes(message.Value);
    }

    /// <summary>True if an encoded command of any kind only renews or ends deliveries.</summary>
    public static bool OnlySettles(ReadOnlySpan<byte> command) => CommandEnvelope.Kind(command) switch
    {
        CommandKind.QueueSettle or CommandKind.QueueDeadLetter => true,
        CommandKind.QueueWork => TryRead(command[CommandEnvelope.Size..], out var work) && work is { Take.Count: 0, MessageCount: 0 },
        _ => false,
    };

    /// <summary>True if an encoded command of any kind asks for messages, and adds none.</summary>
    public static bool IsTake(ReadOnlySpan<byte> command) =>
        CommandEnvelope.Kind(command) is CommandKind.QueueTake or CommandKind.QueueWork && !OnlySettles(command);

    /// <summary>True if the encoded result of a command that <see cref="IsTake"/> is Ok, and has neither delivered nor moved a message.</summary>
    public static bool HasTakenNothing(CommandKind kind, ReadOnlySpan<byte> result)
    {
        if (result is not [(byte)ResultStatus.Ok, ..])
            return false;
        var reader = new ByteReader(new CommandResult(result).Body);
        return (kind == CommandKind.QueueTake || (reader.TryReadByte(out _) && reader.TryReadBytes(out _)))
            && reader.TryReadInt64(out _) && reader.TryReadUInt32(out var moved) && moved == 0 && reader.AtEnd;
    }

    public static bool TryReadMessage(scoped ref ByteReader messages, out long delay, out ReadOnlySpan<byte> id, out ReadOnlySpan<byte> value)
    {
        id = value = default;
        return messages.TryReadInt64(out delay) && messages.TryReadBytes(out id) && messages.TryReadBytes(out value);
    }

    /// <summary>Returns the number of further full commands that the quota would admit, from a result that is Ok.</summary>
    public static int ReadRoom(CommandResult result) => result.Body[0];

    /// <summary>Reads a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static (long Wait, int Moved, List<TakenMessage> Messages) ReadResult(CommandResult result, out byte[] answers)
    {
        var reader = new ByteReader(result.Body);
        answers = reader.TryReadByte(out _) && reader.TryReadBytes(out var field) ? field.ToArray() : throw CommandResult.InvalidResult();
        return QueueTakeCommand.ReadResult(reader);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out QueueExchangeCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var first) || !QueueTakeCommand.TryReadWithAnyCount(first, out var take)
            || !reader.TryReadBytes(out var deliveries) || !reader.TryReadBytes(out var messages) || !reader.AtEnd
            || !QueueSettleCommand.TryCountDeliveries(new ByteReader(deliveries), out var deliveryCount) || deliveryCount > MaxItems)
            return false;
        var count = 0;
        for (var rest = new ByteReader(messages); !rest.AtEnd; count++)
        {
            if (count == MaxItems || !TryReadMessage(ref rest, out var delay, out var id, out var value) || delay < 0
                || id.Length > MessageState.IdCeiling || value.Length > CommandLimits.ValueCeiling)
                return false;
        }

        command = new QueueExchangeCommand
        {
            Take = take, Deliveries = new(deliveries), DeliveryCount = deliveryCount, Messages = new(messages), MessageCount = count,
        };
        return true;
    }

    void ICommand<QueueExchangeCommand>.Apply(CommandContext context)
    {
        using var queue = WorkQueue.TryOpen(context, Take.Keys);
        if (queue is null)
            return;
        var room = context.Quota.CountFitting(context.Partition, RoomKeys, RoomBytes, RoomElements, MaxSharedValue, byte.MaxValue);
        Span<byte> answers = stackalloc byte[DeliveryCount + MessageCount];
        var next = 0;
        for (var deliveries = Deliveries; deliveries.TryReadUInt64(out var token) && deliveries.TryReadBytes(out var number);)
            answers[next++] = queue.Complete(number, token) ? (byte)1 : (byte)0;
        for (var messages = Messages; TryReadMessage(ref messages, out var delay, out var id, out var value);)
        {
            if (queue.Add(value, id, delay) is not { } isAdded)
                return;
            answers[next++] = isAdded ? (byte)1 : (byte)0;
        }

        var taking = new QueueTaking(context, queue, Take);
        if ((answers[DeliveryCount..].Contains((byte)1) && !queue.Reserve()) || !taking.TryOpenTarget())
            return;
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteByte((byte)Math.Max(room - 1, 0));
        context.Reply.Buffer.WriteBytes(answers);
        taking.Run();
    }

    private long EstimateCost(StoredRecords records)
    {
        var steps = Take.Count == 0 ? 0 : Take.Steps;
        new ByteReader(Take.Keys).TryReadBytes(out var first);
        return QueueKeys.EstimateCost(records, Take.Keys, 1, steps) + records.GetChangeCost(first, steps + MessageCount + DeliveryCount);
    }

    private static void ListIds(ReadOnlySpan<byte> body, ulong queue, List<ulong> into)
    {
        if (!TryRead(body, out var command))
            return;
        for (var messages = command.Messages; TryReadMessage(ref messages, out _, out var id, out _);)
        {
            if (!id.IsEmpty)
                into.Add(UsedQueue.HashOfId(queue, id));
        }
    }

    private static bool CheckOperands(ref OperandCheck check, ReadOnlySpan<byte> body)
    {
        var isValid = TryRead(body, out var command) && QueueKeys.TargetOf(command.Take.Keys) is QueueTarget.None or QueueTarget.DeadLetters;
        for (var messages = command.Messages; isValid && TryReadMessage(ref messages, out _, out var id, out var value);)
            isValid = check.Count(1) && check.CheckName(id, "id") && check.CheckValue(value);
        return isValid;
    }
}
