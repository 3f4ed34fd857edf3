using System.Buffers.Binary;
using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness.State;

/// <summary>Counts the records of a partition's large collections, and compares them with what the state says of them.</summary>
public static class CollectionCheck
{
    /// <summary>Returns the first contradiction in words; null if there is none.</summary>
    /// <param name="isWhole">False for a partition that is not served (<see cref="PartitionPhase"/>): elements may be missing.</param>
    public static string? FindProblem(IGroupState state, uint partition, bool isWhole = true)
    {
        var heads = Read(state, new Space(partition, Keyspace.User))
            .Select(r => CollectionHead.TryRead(r.Header.Kind, r.Value, out var head) ? head : default(CollectionHead?))
            .OfType<CollectionHead>().ToList();
        var elements = Read(state, new Space(partition, Keyspace.Elements)).ToLookup(r => CollectionHead.IdOf(r.Key));
        var counts = Read(state, new Space(partition, Keyspace.Collections));
        var garbage = Read(state, new Space(partition, Keyspace.Garbage));
        var keys = counts.Where(r => r.Key.Length > 0)
            .ToDictionary(r => CollectionHead.IdOf(r.Key), r => BinaryPrimitives.ReadInt64LittleEndian(r.Value));
        var dead = garbage.Where(r => r.Key.Length > 0).Select(r => CollectionHead.IdOf(r.Key)).ToHashSet();
        if (!heads.CountBy(h => h.Id).Select(c => (c.Key, (long)c.Value)).Order().SequenceEqual(keys.Select(k => (k.Key, k.Value)).Order()))
            return "the counts of keys differ from the keys that refer to large collections";
        if (counts.Where(r => r.Key.Length == 0).Sum(r => BinaryPrimitives.ReadInt64LittleEndian(r.Value)) != heads.Sum(h => h.Bytes))
            return "the bytes of the partition's collections are not the sum of their keys";
        if (dead.Overlaps(keys.Keys))
            return "a key refers to garbage";
        if (elements.Any(e => !keys.ContainsKey(e.Key) && !dead.Contains(e.Key)))
            return "an element has no key and is no garbage";
        if (!isWhole)
            return null;
        if (dead.Count > 0 && !garbage.Exists(r => r.Key.Length == 0 && r.Header.IsExpiring))
            return "nothing makes the leader remove the garbage";
        if (keys.Values.Any(count => count != 1))
            return "two keys refer to one collection";
        if (state.CountElements(new Space(partition, Keyspace.Elements)) != elements.Sum(e => e.Sum(r => RunHead.CountOf(r.Header.Kind, r.Value))))
            return "the index counts other elements than the records have";
        return heads.Select(head => FindProblem(head, elements[head.Id])).FirstOrDefault(problem => problem is not null);
    }

    /// <summary>Returns the elements in the record of one element or of a run, in Latin-1.</summary>
    public static List<(string Name, string Value)> ElementsOf(ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        if (header.Kind != ValueKind.Run)
            return [(Encoding.Latin1.GetString(key[CollectionHead.IdSize..]), Encoding.Latin1.GetString(value))];
        var elements = new List<(string, string)>();
        for (var run = new ElementRun(value); run.MoveNext();)
            elements.Add((Encoding.Latin1.GetString(run.Name), Encoding.Latin1.GetString(run.Value)));
        return elements;
    }

    private static string? FindProblem(CollectionHead head, IEnumerable<(byte[] Key, RecordHeader Header, byte[] Value)> records)
    {
        var (count, bytes, last) = (0L, 0L, default(string));
        foreach (var (key, header, value) in records)
        {
            if (header.Kind == ValueKind.Run && !ElementRun.IsWellFormed(key, value))
                return "a run is malformed";
            if (string.CompareOrdinal(last, Encoding.Latin1.GetString(key.AsSpan(CollectionHead.IdSize))) >= 0)
                return "a run reaches into the next record";
            foreach (var element in ElementsOf(key, header, value))
                (count, bytes, last) = (count + 1, bytes + element.Name.Length + element.Value.Length, element.Name);
        }

        return (count, bytes) != (head.Count, head.Bytes) ? "a key counts other elements than its collection has" : null;
    }

    private static List<(byte[] Key, RecordHeader Header, byte[] Value)> Read(IGroupState state, Space space)
    {
        var records = new List<(byte[] Key, RecordHeader Header, byte[] Value)>();
        using var key = new PooledBuffer();
        using var value = new PooledBuffer();
        while (state.TryGetNextKey(space, records.Count == 0 ? [] : records[^1].Key, exclusive: records.Count > 0, key))
        {
            value.Clear();
            state.Read(space, key.Span, value, out var header);
            records.Add((key.Span.ToArray(), header, value.Span.ToArray()));
        }

        return records;
    }
}
