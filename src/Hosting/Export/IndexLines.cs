using System.Text;
using System.Text.Json;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Hosting.Export;

/// <summary>An export has the definitions of indexes, but not their entries. An import builds these, so records can be edited.</summary>
internal sealed class IndexLines(string prefix)
{
    private readonly SortedDictionary<string, StoredIndexes> _sets = new(StringComparer.Ordinal);

    public static byte[] Root { get; } = Encoding.UTF8.GetBytes(RecordKeys.DefinitionsRoot);

    /// <summary>Reads a key of definitions. Returns null for any other key, also for one of the application with such a name.</summary>
    public static (string Prefix, StoredIndexes Stored)? ReadSet(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        try
        {
            return key.StartsWith(Root) && Encoding.UTF8.GetString(key[Root.Length..]) is var set && RecordKeys.IsPrefix(set)
                ? (set, StoredIndexes.Read(key.ToArray(), new Entry(value.ToArray(), 0, null))) : null;
        }
        catch (WrongValueException)
        {
            return null;
        }
    }

    /// <summary>Reads the definition in a line.</summary>
    public static IndexDefinition Read(LineFields line)
    {
        var fields = JsonSerializer.Deserialize(line.Bytes("fields"), IndexJson.Default.IndexFieldArray)!;
        var index = new IndexDefinition(0, line.Text("name") ?? "", fields, line.IsTrue("unique"), line.IsTrue("ignoreCase"), IsReady: false);
        return index is { Name.Length: > 0 and <= IndexBuilder.MaxNameLength, Fields.Length: <= IndexBuilder.MaxFields }
            && ReadSet([.. Root, .. line.Bytes("key")], (StoredIndexes.Read([], null) with { Indexes = [index] }).ToBytes()) is not null
            ? index : throw new InvalidDataException("The index lacks a valid 'key', 'name' or 'fields'.");
    }

    /// <summary>Keeps the record if it has the definitions of an exported set.</summary>
    public void Add(in TransferredRecords record)
    {
        if (record.Header.Kind == ValueKind.Bytes && ReadSet(record.Key, record.Value) is var (set, stored)
            && (set.StartsWith(prefix, StringComparison.Ordinal) || prefix.StartsWith(set, StringComparison.Ordinal)))
            _sets[set] = stored;
    }

    public void Write(LineWriter lines)
    {
        foreach (var (set, index) in _sets.SelectMany(s => s.Value.Indexes.Where(IsExported).Select(i => (s.Key, i))))
        {
            lines.Begin(LineKind.Index).Text("key", set).Text("name", index.Name).Json.WriteBoolean("unique", index.Unique);
            lines.Json.WriteBoolean("ignoreCase", index.IgnoreCase);
            lines.Value("fields", JsonSerializer.SerializeToUtf8Bytes(index.Fields, IndexJson.Default.IndexFieldArray)).End();
        }
    }

    private static bool IsExported(IndexDefinition index) =>
        index.IsReady && !index.Name.EndsWith(IndexBuilder.SuccessorSuffix, StringComparison.Ordinal);
}
