using System.IO.Hashing;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>The time for which a group keeps a message with its worker.</summary>
public static class QueueLease
{
    /// <summary>
    /// Returns the requested milliseconds, and from the second attempt on up to as many again. A message that ends its process also ends the
    /// attempts of the others there. With equal leases they would meet it again each time, and follow it into the dead letters.
    /// The function is part of the format.
    /// </summary>
    public static long Of(long requested, ReadOnlySpan<byte> number, uint attempts) => requested + SpreadOf(requested, number, attempts);

    /// <summary>Returns the milliseconds that <see cref="Of"/> adds.</summary>
    public static long SpreadOf(long requested, ReadOnlySpan<byte> number, uint attempts) =>
        attempts < 2 || requested is <= 0 or > uint.MaxValue ? 0 : (long)(XxHash3.HashToUInt64(number, attempts) % (ulong)requested);

    /// <summary>True if a delivery is older than a restore or a recovery.</summary>
    internal static bool PrecedesRestore(ulong token, CommandContext context) =>
        token != 0 && token < context.PartitionWriter.FirstValidTokenOf(context.Partition);

    /// <summary>Takes back a delivery that precedes a restore, because the writes of its worker were rolled back.</summary>
    internal static MessageState AfterRestore(in MessageState state, CommandContext context) =>
        PrecedesRestore(state.Token, context) ? state with { Token = 0, Attempts = Math.Max(state.Attempts, 1) - 1 } : state;
}
