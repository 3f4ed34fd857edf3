using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Tests.Harness.State;

/// <summary>The commands of <see cref="CommandGenerator"/> for work queues: on one queue, or on keys that other commands use.</summary>
internal static class QueueGenerator
{
    public static void Encode(PooledBuffer into, Random random, Func<byte[]> key, byte[] value)
    {
        switch (random.Next(6))
        {
            case 0:
                QueuePeekCommand.Encode(into, random.Next(2) == 0 ? key() : QueueKeys.DueOf("q"u8));
                break;
            case 1 or 2:
                QueueTakeCommand.Encode(into, Keys(hasTarget: true), random.Next(1, 3), random.Next(1, 4), random.Next(3), random.Next(1, 9), "e"u8);
                break;
            case 3:
                var settlement = (Settlement)random.Next(5);
                QueueSettleCommand.Encode(into, Keys(settlement == Settlement.DeadLetter), settlement, random.Next(9), "e"u8);
                QueueSettleCommand.AddDelivery(into, key(), (ulong)random.Next(1, 99));
                break;
            default:
                QueueAddCommand.Encode(into, Keys(hasTarget: false), value, random.Next(2), random.Next(2) == 0 ? [] : key());
                break;
        }

        byte[] Keys(bool hasTarget)
        {
            if (random.Next(2) == 0)
                return QueueKeys.Encode("q"u8, hasTarget ? "d"u8 : []);
            using var keys = new PooledBuffer();
            for (var i = hasTarget ? 6 : 3; i > 0; i--)
                keys.WriteBytes(key());
            return keys.Span.ToArray();
        }
    }
}
