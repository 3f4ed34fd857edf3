using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Tells a worker how long to wait, without a log entry. The query waits for earlier votes that add messages, because they may have committed.
/// Result: Ok, the milliseconds until a message is due (8; 0 if one is, at most 2^31 - 1, which an empty queue has too), and the log time from
/// which they count (8). That is the time of the last entry, so it can be long ago. A byte 1 follows if votes have new messages.
/// Body: the queue's first key (the rest).
/// </summary>
public readonly ref struct QueuePeekCommand : IRecordCommand<QueuePeekCommand>
{
    internal static CommandDefinition Definition { get; } = Define(CommandKind.QueuePeek);

    /// <summary>The kind that does not wait for votes that add messages.</summary>
    internal static CommandDefinition PollDefinition { get; } = Define(CommandKind.QueuePoll);

    public ReadOnlySpan<byte> Key { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, bool isPoll = false)
    {
        into.WriteEnvelope(isPoll ? CommandKind.QueuePoll : CommandKind.QueuePeek);
        into.Write(key);
    }

    /// <summary>Returns the milliseconds to wait at a log time, from a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static long ReadWait(CommandResult result, long now)
    {
        var reader = new ByteReader(result.Body);
        return reader.TryReadInt64(out var wait) && reader.TryReadInt64(out var time)
            ? Math.Max(wait - Math.Max(now - time, 0), 0) : throw CommandResult.InvalidResult();
    }

    /// <summary>True if transactions that may have committed are about to add messages, from a result that is Ok.</summary>
    public static bool HasReservedNumbers(CommandResult result) => result.Body.Length > 2 * sizeof(long);

    public static bool TryRead(ReadOnlySpan<byte> body, out QueuePeekCommand command)
    {
        command = new QueuePeekCommand { Key = body };
        return true;
    }

    void ICommand<QueuePeekCommand>.Apply(CommandContext context)
    {
        using var queue = WorkQueue.IsAt(context, Key) ? WorkQueue.Read(context, Key) : null;
        if (queue is null && !context.Collection.TryOpen(Key, ValueKind.SortedSet))
            return;
        context.Reply.WriteNumber(queue?.GetWait() ?? OpenQueue.GetWait(context));
        context.Reply.Buffer.WriteInt64(context.Time);
        if (context.Prepared.FindReserved(Key) is not null)
            context.Reply.Buffer.WriteByte(1);
    }

    private static CommandDefinition Define(CommandKind kind) => CommandDefinition.ForRecord<QueuePeekCommand>(
        kind, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        ForClients = CommandDefinition.IsWellFormed<QueuePeekCommand>,
        PassesCompletions = true,
    };
}
