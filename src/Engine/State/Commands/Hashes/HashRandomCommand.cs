using System.Buffers.Binary;
using System.IO.Hashing;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Hashes;

/// <summary>
/// Returns random fields of a hash, like Redis HRANDFIELD. The sender draws the seed, because all replicas must get the same result.
/// Result: <see cref="CollectionResult"/> with an <see cref="ElementList"/>.
/// Body: count (8; positive: up to so many different fields, negative: exactly so many, which may repeat), seed (8), whether only names are read (1),
/// key (the rest).
/// </summary>
public readonly ref struct HashRandomCommand : IRecordCommand<HashRandomCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<HashRandomCommand>(CommandKind.HashRandom, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch);

    public ReadOnlySpan<byte> Key { get; private init; }

    public long Count { get; private init; }

    public long Seed { get; private init; }

    public bool NamesOnly { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, long count, long seed, bool namesOnly)
    {
        into.WriteEnvelope(CommandKind.HashRandom);
        into.WriteInt64(count);
        into.WriteInt64(seed);
        into.WriteByte(namesOnly ? (byte)1 : (byte)0);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out HashRandomCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var count) || !reader.TryReadInt64(out var seed) || !reader.TryReadByte(out var namesOnly) || namesOnly > 1)
            return false;
        command = new HashRandomCommand { Count = count, Seed = seed, NamesOnly = namesOnly == 1, Key = reader.Rest };
        return true;
    }

    void ICommand<HashRandomCommand>.Apply(CommandContext context)
    {
        var (hash, result) = (context.Collection, context.Reply.Buffer);
        if (!hash.TryOpen(Key, ValueKind.Hash))
            return;
        hash.WriteResult();
        var size = hash.Count;
        if (size <= 0)
            return;
        if (Count <= -CommandLimits.AccessCeiling || Math.Min(Count, size) >= CommandLimits.AccessCeiling)
        {
            context.Meter.Exceed(CeilingKind.Accesses);
        }
        else if (Count >= size)
        {
            hash.WritePage(ElementPage.All with { NamesOnly = NamesOnly }, result);
        }
        else if (Count < 0)
        {
            for (var i = 0L; i < -Count && hash.TryWriteAt(Draw(i, size), NamesOnly, result);)
                i++;
        }
        else
        {
            // Floyd's sampling: one draw for each field, and every choice of fields is equally likely.
            var taken = new HashSet<long>();
            for (var last = size - Count; last < size; last++)
            {
                var position = Draw(last, last + 1);
                position = taken.Contains(position) ? last : position;
                taken.Add(position);
                if (!hash.TryWriteAt(position, NamesOnly, result))
                    break;
            }
        }
    }

    private long Draw(long number, long below)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        return (long)Math.BigMul(XxHash3.HashToUInt64(bytes, Seed), (ulong)below, out _);
    }
}
