using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Tests.Harness.State;

/// <summary>The commands of <see cref="CommandGenerator"/> for work queues: on one queue, or on keys that other commands use.</summary>
internal static class QueueGenerator
{
    public static void Encode(PooledBuffer into, Random random, Func<byte[]> key, byte[] value, long time)
    {
        switch (random.Next(8))
        {
            case 0:
                QueuePeekCommand.Encode(into, random.Next(2) == 0 ? key() : QueueKeys.DueOf("q"u8));
                break;
            case 1:
                using (PooledBuffer take = new(), add = new(), messages = new())
                {
                    QueueTakeCommand.Encode(take, Keys(hasTarget: true), random.Next(3), random.Next(1, 4), random.Next(3), random.Next(1, 9));
                    QueueAddCommand.Encode(add, QueueKeys.Encode("q"u8), value, random.Next(2), random.Next(2) == 0 ? [] : "id"u8);
                    for (var i = random.Next(3); i > 0; i--)
                        QueueExchangeCommand.AddMessage(messages, add.Span);
                    QueueExchangeCommand.Encode(into, take.Span, [], messages.Span);
                }

                break;
            case 2:
                QueueTakeCommand.Encode(into, Keys(hasTarget: true), random.Next(1, 3), random.Next(1, 4), random.Next(3), random.Next(1, 9), "e"u8);
                break;
            case 3:
                var settlement = (Settlement)random.Next(5);
                QueueSettleCommand.Encode(into, Keys(settlement == Settlement.DeadLetter), settlement, random.Next(9), "e"u8);
                QueueSettleCommand.AddDelivery(into, key(), (ulong)random.Next(1, 99));
                break;
            case 4:
                var count = random.Next(3);
                QueueBrowseCommand.Encode(into, random.Next(2) == 0 ? "q"u8 : "d"u8, count, random.Next(9), count == 0 ? key() : []);
                break;
            case 5:
                byte[] number = [.. System.Text.Encoding.ASCII.GetBytes(FormattableString.Invariant($"{random.Next(1, 99):x16}")), .. "00000"u8];
                QueueRemoveCommand.Encode(into, "q"u8, random.Next(2) == 0 ? "d"u8 : [], number, time - random.Next(9));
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
