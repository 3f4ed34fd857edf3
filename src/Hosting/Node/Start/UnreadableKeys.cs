using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Node;

/// <summary>What a partition has lost in damaged blocks, as of the store's checkpoint.</summary>
/// <param name="Group">The group that holds it.</param>
/// <param name="Partition">Its number.</param>
/// <param name="Count">Number of keys that a client can write again or delete: strings, and collections that have lost only elements.</param>
/// <param name="Names">The first of them, as printable text.</param>
/// <param name="OtherRecords">Number of further records. A command may have to read them, so only a restore replaces them.</param>
internal sealed record UnreadableKeys(uint Group, uint Partition, long Count, IReadOnlyList<string> Names, long OtherRecords)
{
    private const int MaxNames = 1_000;

    /// <summary>Reads all values of a store.</summary>
    public static List<UnreadableKeys> Find(IStateStore store) =>
    [
        .. store.Groups.ToList().Select(store.Open)
            .SelectMany(state => state.Partitions.Select(partition => Find(state, partition))).Where(keys => keys.Count + keys.OtherRecords > 0),
    ];

    private static UnreadableKeys Find(IGroupState state, uint partition)
    {
        var (elements, users) = (new Space(partition, Keyspace.Elements), new Space(partition, Keyspace.User));
        using var value = new PooledBuffer();
        var collections = KeysOf(elements).Where(key => TryRead(elements, key) is null).Select(key => CollectionHead.IdOf(key)).ToHashSet();
        var others = Enum.GetValues<Keyspace>().Except([Keyspace.User, Keyspace.Elements]).Select(keyspace => new Space(partition, keyspace))
            .Sum(space => KeysOf(space).LongCount(key => TryRead(space, key) is null));
        var (count, names) = (0L, new List<string>());
        foreach (var key in KeysOf(users))
        {
            var header = TryRead(users, key);
            if (header is { } read && !(CollectionHead.TryRead(read.Kind, value.Span, out var head) && collections.Contains(head.Id)))
                continue;
            var isString = state.TryGetListed(users, key, out var listed) && listed.Kind == ValueKind.Bytes;
            if (state.Group == NodeConfiguration.MetaGroup || (header is null && !isString))
                others++;
            else if (count++ < MaxNames)
                names.Add(PrintableText.OfWholeKey(key));
        }

        return new(state.Group, partition, count, names, others);

        IEnumerable<byte[]> KeysOf(Space space)
        {
            using var next = new PooledBuffer();
            byte[]? key = null;
            while (state.TryGetNextKey(space, key, exclusive: key is not null, next))
                yield return key = next.Span.ToArray();
        }

        RecordHeader? TryRead(Space space, byte[] key)
        {
            try
            {
                value.Clear();
                state.Read(space, key, value, out var header);
                return header;
            }
            catch (UnreadableRecordException)
            {
                return null;
            }
        }
    }
}
