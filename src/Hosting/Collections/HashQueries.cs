using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Encodes the queries of a hash or a set, and reads their answers.</summary>
internal static class HashQueries
{
    /// <summary>Asks for the number of fields, and which of some fields exist. Like each query, it fails for a key of another kind.</summary>
    public static byte[] Count(ValueKind kind, byte[] key, IEnumerable<byte[]> fields)
    {
        using var query = new PooledBuffer();
        ElementGetCommand.Encode(query, kind, key, lengthsOnly: true);
        foreach (var field in fields)
            ElementGetCommand.AddElement(query, field);
        return query.Span.ToArray();
    }

    /// <summary>Returns whether each field of a <see cref="Count"/> exists.</summary>
    public static List<bool> ReadExistence(CollectionAnswer answer)
    {
        var exists = new List<bool>();
        for (var items = new ByteReader(answer.Items); !items.AtEnd;)
            exists.Add(ElementGetCommand.ReadLength(ref items) >= 0);
        return exists;
    }

    public static byte[] Value(ValueKind kind, byte[] key, byte[] field)
    {
        using var query = new PooledBuffer();
        ElementGetCommand.Encode(query, kind, key);
        ElementGetCommand.AddElement(query, field);
        return query.Span.ToArray();
    }

    /// <summary>Returns null for an absent field.</summary>
    public static byte[]? ReadValue(CollectionAnswer answer)
    {
        var items = new ByteReader(answer.Items);
        return ElementGetCommand.ReadValue(ref items, out var value) ? value.ToArray() : null;
    }

    public static byte[] Page(ValueKind kind, byte[] key, byte[] prefix, byte[]? cursor)
    {
        using var query = new PooledBuffer();
        ElementScanCommand.Encode(query, kind, key, new ElementPage
        {
            Prefix = prefix, From = cursor, Exclusive = cursor is not null,
            MaxCount = CollectionCommands.PageCount, MaxBytes = CollectionCommands.PageBytes,
        });
        return query.Span.ToArray();
    }

    public static FieldPage ReadPage(CollectionAnswer answer)
    {
        var fields = new List<(byte[] Field, byte[] Value)>();
        for (var list = new ElementList(answer.Items); list.MoveNext();)
            fields.Add((list.Name.ToArray(), list.Value.ToArray()));
        return new FieldPage(fields, answer.HasMore ? fields[^1].Field : null);
    }
}
