using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness.State;

/// <summary>Generates commands on streams, and streams whose elements are malformed.</summary>
public static class StreamGenerator
{
    public static void Encode(PooledBuffer into, Random random, byte[] key, byte[] value)
    {
        byte[] group = [.. "g"u8], consumer = [(byte)random.Next(2)];
        var (id, count, now) = (new StreamId((ulong)random.Next(4), (ulong)random.Next(2)), random.Next(4), random.Next(100));
        var (range, isSet) = (new StreamRange(id, StreamId.Max, count), random.Next(2) == 0);
        var trim = new StreamTrim { MaxLength = isSet ? count : null, MinId = id, Limit = random.Next(3) };
        switch (random.Next(16))
        {
            case 0:
                StreamTrimCommand.Encode(into, key, trim);
                break;
            case 1 when isSet:
                StreamRemoveCommand.EncodeDelete(into, key, id, id.Next);
                break;
            case 1:
                StreamRemoveCommand.EncodeAcknowledge(into, key, group, id, id.Next);
                break;
            case 2:
                StreamSetIdCommand.Encode(into, key, id, id.Previous, count - 1);
                break;
            case 3 or 4 or 5:
                var change = isSet ? GroupChange.CreateWithStream : (GroupChange)random.Next(6);
                StreamGroupCommand.Encode(into, key, group, change, count == 0 ? null : id, count - 1, consumer);
                break;
            case 6 or 7:
                StreamDeliverCommand.Encode(into, key, group, consumer, count, 100, isSet ? id : null);
                break;
            case 8:
                StreamClaimCommand.Encode(into, key, group, consumer, new() { Idle = now, MinIdle = count, IsForced = isSet, Search = range }, id);
                break;
            case 9:
                StreamRangeCommand.Encode(into, key, range, 100, isSet);
                break;
            case 10:
                StreamPendingCommand.Encode(into, key, group, range, count, now, isSet, consumer);
                break;
            case 11:
                StreamInfoCommand.Encode(into, key, (StreamDetail)random.Next(4), group, count);
                break;
            case 12:
                EncodeMalformed(into, random, key);
                break;
            default:
                StreamAddCommand.Encode(into, key, (IdSource)random.Next(4), id, count == 0 ? trim : default);
                StreamAddCommand.AddField(into, consumer, value);
                break;
        }
    }

    /// <summary>Puts a stream with a group "g", and with random bytes in names and values.</summary>
    public static void EncodeMalformed(PooledBuffer into, Random random, byte[] key)
    {
        using var whole = new PooledBuffer();
        whole.Write([0]);
        byte[][] lists = [[], [0], [1], StreamNames.Consumers("g"u8), StreamNames.Pending("g"u8), StreamNames.Owned("g"u8, [0]), [2], [255]];
        ElementList.Write(whole, StreamNames.Group("g"u8), Bytes());
        for (var i = random.Next(80); i > 0; i--)
            ElementList.Write(whole, [.. lists[random.Next(lists.Length)], .. Bytes()], Bytes());
        PutAnyCommand.Encode(into, key, ValueKind.Stream, whole.Span);

        byte[] Bytes() => random.GetItems<byte>([0, 0, 0, 1, 255], random.GetItems([0, 1, 16, 16, 17, 24, 56], 1)[0]);
    }
}
