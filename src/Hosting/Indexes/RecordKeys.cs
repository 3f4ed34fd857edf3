using System.Buffers.Binary;
using System.IO.Hashing;
using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;

namespace RaftKv.Hosting.Indexes;

/// <summary>The key that an index gives to a record.</summary>
/// <param name="Index">The index.</param>
/// <param name="Key">Key of the entry.</param>
/// <param name="IsUnique">True if all records with these values get this key. Otherwise it ends with the key of the record.</param>
/// <param name="Element">Position of the value in the record's list; 0 in an index without a list.</param>
internal readonly record struct EntryKey(IndexDefinition Index, byte[] Key, bool IsUnique, int Element = 0)
{
    public bool IsAmong(EntryKey[] entries) => Contains(entries, Key);

    public static bool Contains(EntryKey[] entries, ReadOnlySpan<byte> key)
    {
        foreach (var entry in entries)
        {
            if (key.SequenceEqual(entry.Key))
                return true;
        }

        return false;
    }
}

/// <summary>The keys of a record set, and the values of its entries. See docs/inside/indexes.md.</summary>
internal sealed class RecordKeys
{
    public const string DefinitionsRoot = LibraryKeys.IndexDefinitions;

    private const int HashBytes = sizeof(ulong);

    private static readonly byte[] EntriesRoot = Encoding.UTF8.GetBytes(LibraryKeys.IndexEntries);

    private static readonly JsonDocumentOptions Lenient =
        new() { AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip, MaxDepth = 1000 };

    public RecordKeys(string prefix)
    {
        PrefixBytes = StrictText.Encode(prefix, nameof(prefix));
        if (!IsPrefix(prefix))
            throw new ArgumentException("The prefix of records cannot be empty, begin with ~, or contain U+0000.", nameof(prefix));
        Prefix = prefix;
        Definitions = Encoding.UTF8.GetBytes(DefinitionsRoot + prefix);
    }

    public string Prefix { get; }

    public byte[] PrefixBytes { get; }

    public byte[] Definitions { get; }

    /// <summary>True if records, entries and definitions are always in one partition.</summary>
    public bool HasTag => KeyPartitioner.HasTag(PrefixBytes);

    public KeyRange Records => KeyRange.Prefix(PrefixBytes);

    public static bool IsPrefix(string prefix) => prefix is [not '~', ..] && !prefix.Contains('\0', StringComparison.Ordinal);

    /// <summary>Returns null if the bytes are no JSON.</summary>
    public static JsonDocument? TryParse(ReadOnlyMemory<byte> record)
    {
        try
        {
            return JsonDocument.Parse(record, Lenient);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    /// <summary>True if the entry was written for exactly this content of its record.</summary>
    public static bool IsWrittenFor(KeyEntry entry, Entry record) =>
        BinaryPrimitives.TryReadUInt64BigEndian(entry.Entry.Value.Span, out var hash) && HashOf(entry.Key.Span, record.Value.Span) is var right
        && (hash == right || (hash << 32 == right << 32 && EntryLifetime.IsMarked(entry.Entry)));

    public byte[] RecordKey(string key) => [.. PrefixBytes, .. StrictText.Encode(key, nameof(key))];

    public string NameOf(ReadOnlyMemory<byte> recordKey) => Encoding.UTF8.GetString(recordKey.Span[PrefixBytes.Length..]);

    /// <summary>Returns the key of an index's <see cref="BuildState"/>. The keys of its entries begin with it.</summary>
    public byte[] HeadOf(uint id) => [.. EntriesRoot, .. PrefixBytes, 0, (byte)(id >> 24), (byte)(id >> 16), (byte)(id >> 8), (byte)id];

    /// <summary>Returns the key of a <see cref="RewriteState"/>. No index has the id 0.</summary>
    public byte[] RewriteOf(int version) => [.. HeadOf(0), (byte)(version >> 24), (byte)(version >> 16), (byte)(version >> 8), (byte)version];

    public SubscriptionKeys SubscriptionOf(string name) => new(this, name);

    public int LengthOfEntryValue(ReadOnlyMemory<byte> recordKey) => HashBytes + recordKey.Length - PrefixBytes.Length;

    public KeyRange EntriesOf(uint id) => KeyRange.Prefix(HeadOf(id)).After(HeadOf(id), isReverse: false);

    /// <summary>Returns the key of the record that an entry names.</summary>
    public ReadOnlyMemory<byte> OwnerOf(Entry entry)
    {
        byte[] key = [.. PrefixBytes, .. entry.Value.Span[Math.Min(HashBytes, entry.Value.Length)..]];
        return key;
    }

    public byte[] EntryValue(byte[] entryKey, ReadOnlyMemory<byte> recordKey, ReadOnlyMemory<byte> record)
    {
        var value = new byte[HashBytes + recordKey.Length - PrefixBytes.Length];
        BinaryPrimitives.WriteUInt64BigEndian(value, HashOf(entryKey, record.Span));
        recordKey.Span[PrefixBytes.Length..].CopyTo(value.AsSpan(HashBytes));
        return value;
    }

    /// <summary>Returns one key for each index, or for each distinct element of its list. A value that is no JSON object has none.</summary>
    public EntryKey[] EntryKeys(ReadOnlySpan<IndexDefinition> indexes, ReadOnlyMemory<byte> recordKey, ReadOnlyMemory<byte>? record)
    {
        using var json = record is { } bytes && !indexes.IsEmpty ? TryParse(bytes) : null;
        if (json?.RootElement is not { ValueKind: JsonValueKind.Object } root)
            return [];
        var keys = new EntryKey[indexes.Length];
        var count = 0;
        using var key = new PooledBuffer();
        try
        {
            foreach (var index in indexes)
            {
                if (index.ListField is not (>= 0 and var list))
                {
                    keys[count++] = KeyOf(index, default, 0);
                    continue;
                }

                var (elements, seen) = (index.Fields[list].ValuesIn(root), new HashSet<byte[]>(BytesComparer.Instance));
                Array.Resize(ref keys, keys.Length + elements.Length);
                for (var i = 0; i < elements.Length; i++)
                {
                    if (KeyOf(index, elements[i], i) is var entry && seen.Add(entry.Key))
                        keys[count++] = entry;
                }
            }

            return count == keys.Length ? keys : keys[..count];
        }
        catch (InvalidOperationException)
        {
            // The parser finds invalid Unicode only when a string is read.
            return [];
        }

        EntryKey KeyOf(IndexDefinition index, JsonElement element, int position)
        {
            key.Clear();
            key.Write(HeadOf(index.Id));
            var isUnique = index.WriteValues(key, root, element);
            if (!isUnique)
                key.Write(recordKey.Span[PrefixBytes.Length..]);
            return new(index, key.Span.ToArray(), isUnique, position);
        }
    }

    /// <summary>True if the record that an entry names has the values of the entry.</summary>
    public bool IsHit(IndexDefinition index, KeyEntry entry, Entry? record) =>
        record is { } found && (IsWrittenFor(entry, found) || HasValuesOf(index, entry, found));

    /// <summary>Like <see cref="IsHit"/>, but does not trust the hash: its writer may have folded the case of a letter differently.</summary>
    public bool HasValuesOf(IndexDefinition index, KeyEntry entry, Entry? record) =>
        EntryKey.Contains(EntryKeys([index], OwnerOf(entry.Entry), record?.Value), entry.Key.Span);

    private static ulong HashOf(ReadOnlySpan<byte> entryKey, ReadOnlySpan<byte> record) =>
        XxHash3.HashToUInt64(record, unchecked((long)XxHash3.HashToUInt64(entryKey)));
}
