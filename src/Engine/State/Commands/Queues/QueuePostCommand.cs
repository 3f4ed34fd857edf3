using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>How a <see cref="QueuePostCommand"/> takes part in a transaction. Persisted in logs: numbers never change.</summary>
public enum PostMode : byte
{
    /// <summary>Like a <see cref="QueueAddCommand"/>: a vote holds the queue.</summary>
    Plain = 0,

    /// <summary>A vote holds only the id (<see cref="QueueParcel"/>). An id in use ends the command as ConditionFailed.</summary>
    Shared = 1,

    /// <summary>The results are those of <see cref="Shared"/>, but a vote holds the queue.</summary>
    Held = 2,
}

/// <summary>
/// A <see cref="QueueAddCommand"/> that can have a date, and whose vote need not hold the queue.
/// Body: <see cref="PostMode"/> (1), the body of that command. Its delay can be a result of <see cref="DelayUntil"/>.
/// </summary>
public readonly ref struct QueuePostCommand : ICommand<QueuePostCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<QueuePostCommand>(CommandKind.QueuePost, QueueAddCommand.Definition.Traits) with
        {
            ForClients = static (ref check, body) => TryRead(body, out _) && QueueAddCommand.Definition.ForClients!(ref check, body[1..]),
            PassesCompletions = true,
            SharesQueue = static body => body is [(byte)PostMode.Shared, ..],
            ReadKeys = static body => body.IsEmpty ? default : QueueKeys.Of(body[1..]),
            ListQueueIds = static (body, queue, into) => QueueAddCommand.Definition.ListQueueIds!(body[1..], queue, into),
            EstimateCost = static (records, body) => body.IsEmpty ? 0 : QueueAddCommand.Definition.EstimateCost!(records, body[1..]),
        };

    /// <summary>Maximum bytes of the keys and of the value in <see cref="PostMode.Shared"/>. Constants of the format.</summary>
    private const int MaxSharedKeys = 2 << 10, MaxSharedValue = 1 << 20;

    internal ReadOnlySpan<byte> Body { get; private init; }

    internal PostMode Mode => (PostMode)Body[0];

    internal ReadOnlySpan<byte> Keys => Addition.Keys;

    internal long Delay => Addition.Delay;

    internal ReadOnlySpan<byte> Id => Addition.Id;

    internal ReadOnlySpan<byte> Value => Addition.Value;

    private QueueAddCommand Addition { get; init; }

    /// <summary>Returns the delay that stands for a date, which is in milliseconds since the Unix epoch.</summary>
    public static long DelayUntil(long date) => DatedMessages.Base + Math.Max(date, 0);

    /// <summary>True for the key under which a backup has the new message of a vote.</summary>
    public static bool IsParcel(ReadOnlySpan<byte> key) => !UsedQueue.QueueOfParcel(key).IsEmpty;

    public static bool CanShare(ReadOnlySpan<byte> keys, int valueLength) => keys.Length <= MaxSharedKeys && valueLength <= MaxSharedValue;

    public static void Encode(PooledBuffer into, PostMode mode, ReadOnlySpan<byte> keys, ReadOnlySpan<byte> value, long delay, ReadOnlySpan<byte> id)
    {
        into.WriteEnvelope(CommandKind.QueuePost);
        into.WriteByte((byte)mode);
        QueueAddCommand.WriteBody(into, keys, value, delay, id);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out QueuePostCommand command)
    {
        command = default;
        if (body.IsEmpty || !QueueAddCommand.TryRead(body[1..], out var addition))
            return false;
        command = new QueuePostCommand { Body = body, Addition = addition };
        return command.Mode is PostMode.Plain or PostMode.Held || (command.Mode == PostMode.Shared && CanShare(addition.Keys, addition.Value.Length));
    }

    void ICommand<QueuePostCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(0, Value.Length))
            return;
        var isAdded = Mode == PostMode.Shared && context.Tracker.IsActive ? QueueParcel.Stage(context, this) : Addition.Store(context);
        if (isAdded == false && Mode != PostMode.Plain)
            context.Reply.Write(ResultStatus.ConditionFailed);
        else if (isAdded is not null)
            context.Reply.WriteNumber(isAdded.Value ? 1 : 0);
    }
}
