using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Tests.Harness.State;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on the queue q, whose dead letters are the queue d, for a <see cref="CommandDriver"/>.</summary>
internal static class QueueDriver
{
    public const int Lease = 100;

    public static Action<PooledBuffer> Add(string value, long delay = 0, string id = "") =>
        into => QueueAddCommand.Encode(into, QueueKeys.Encode("q"u8), Bytes(value), delay, Bytes(id));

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

    public static void Fill(CommandDriver group) => group.Apply(Add(new string('v', 10_000), id: "id"));

    /// <summary>Stores a message with the number n and the token 1.</summary>
    public static void FillTaken(CommandDriver group)
    {
        group.Apply(into => SortedSetAddCommand.Encode(into, "q:due"u8, "n"u8, 0));
        group.Apply(Put("q:messages", $"value:n={new string('v', 10_000)}", $"state:n={"\0\0\0\0\u0001".PadRight(30, '\0')}"));
    }
}
