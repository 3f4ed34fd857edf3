using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.State;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on the queue q, whose dead letters are the queue d, for a <see cref="CommandDriver"/>.</summary>
internal static class QueueDriver
{
    public const int Lease = 100;

    public const string FilledNumber = "000000000000000100000";

    public static Action<PooledBuffer> Add(string value, long delay = 0, string id = "") =>
        into => QueueAddCommand.Encode(into, QueueKeys.Encode("q"u8), Bytes(value), delay, Bytes(id));

    public static Action<PooledBuffer> Post(string value, long delay = 0, string id = "", PostMode mode = PostMode.Shared) =>
        into => QueuePostCommand.Encode(into, mode, QueueKeys.Encode("q"u8), Bytes(value), delay, Bytes(id));

    public static Action<PooledBuffer> Cancel(string id) => into => QueueCancelCommand.Encode(into, QueueKeys.Encode("q"u8), Bytes(id));

    public static Action<PooledBuffer> Take(int count, int steps = QueueTakeCommand.MaxSteps, int attempts = 2) =>
        into => QueueTakeCommand.Encode(into, QueueKeys.Encode("q"u8, "d"u8), count, steps, attempts, Lease, "late"u8);

    public static Action<PooledBuffer> Revive(int steps) => into => QueueTakeCommand.Encode(into, QueueKeys.Encode("d"u8, "q"u8), 1, steps, 0, 1);

    public static Action<PooledBuffer> Settle(Settlement settlement, string number, ulong token, long time = 0, string error = "") => into =>
    {
        QueueSettleCommand.Encode(into, QueueKeys.Encode("q"u8, settlement == Settlement.DeadLetter ? "d"u8 : []), settlement, time, Bytes(error));
        QueueSettleCommand.AddDelivery(into, Bytes(number), token);
    };

    public static void Clear(PooledBuffer into) => QueueClearCommand.Encode(into, QueueKeys.Encode("q"u8));

    public static void Peek(PooledBuffer into) => QueuePeekCommand.Encode(into, "q:due"u8);

    public static void Poll(PooledBuffer into) => QueuePeekCommand.Encode(into, "q:due"u8, isPoll: true);

    public static Action<PooledBuffer> Complete(string number, ulong token) =>
        into => QueueCompleteCommand.Encode(into, QueueKeys.Encode("q"u8), Bytes(number), token);

    public static Action<PooledBuffer> Exchange(
        Action<PooledBuffer> take, IEnumerable<(string Number, ulong Token)> completed, IEnumerable<Action<PooledBuffer>> added) => into =>
    {
        using PooledBuffer deliveries = new(), messages = new();
        foreach (var (number, token) in completed)
            QueueSettleCommand.AddDelivery(deliveries, Bytes(number), token);
        foreach (var add in added)
            QueueExchangeCommand.AddMessage(messages, Encoded(add));
        QueueExchangeCommand.Encode(into, Encoded(take), deliveries.Span, messages.Span);
    };

    public static void Redeem(PooledBuffer into)
    {
        into.WriteEnvelope(CommandKind.QueueRedeem);
        into.WriteBytes(QueueKeys.Encode("q"u8));
    }

    public static byte[] Encoded(Action<PooledBuffer> encode) => RaftKv.Hosting.Collections.CollectionCommands.Encode(encode);

    public static string Text(ReadOnlyMemory<byte> bytes) => Encoding.UTF8.GetString(bytes.Span);

    public static int CountMessages(this CommandDriver group, string queue) =>
        (int)new CollectionResult(new CommandResult(group.Query(into => SortedSetGetCommand.Encode(into, Bytes($"{queue}:due"))))).Count;

    public static List<(string Number, long Due)> ReadMembers(this CommandDriver group, MemberRange range)
    {
        using var query = new PooledBuffer();
        SortedSetRangeCommand.Encode(query, "q:due"u8, range);
        var page = new CollectionResult(new CommandResult(group.Query(into => into.Write(query.Span))));
        var all = new List<(string, long)>();
        for (var members = new MemberPage(page).Members; members.MoveNext();)
            all.Add((Text(members.Member.ToArray()), (long)members.Score));
        return all;
    }

    public static List<BrowsedMessage> Browse(this CommandDriver group, string queue, int pageSize = 99)
    {
        var all = new List<BrowsedMessage>();
        for (byte[]? place = []; place is not null;)
        {
            var result = group.Query(into => QueueBrowseCommand.Encode(into, Bytes(queue), pageSize, int.MaxValue, place));
            (var page, place) = QueueBrowseCommand.ReadResult(new CommandResult(result));
            all.AddRange(page);
        }

        return all;
    }

    /// <summary>Stores a message as level 3 does, so that a command needs all keys of the queue.</summary>
    public static void Fill(CommandDriver group)
    {
        if (group.Machine.Level < WorkQueue.Level)
            group.Apply(Add(new string('v', 10_000), id: "id"));
        else
            FillTaken(group, FilledNumber);
    }

    /// <summary>Stores a message with the number n and the token 1.</summary>
    public static void FillTaken(CommandDriver group) => FillTaken(group, "n");

    public static void FillTaken(CommandDriver group, string number)
    {
        group.Apply(into => SortedSetAddCommand.Encode(into, "q:due"u8, Bytes(number), 0));
        group.Apply(Put("q:messages", $"value:{number}={new string('v', 10_000)}", $"state:{number}={"\0\0\0\0\u0001".PadRight(30, '\0')}"));
    }
}
