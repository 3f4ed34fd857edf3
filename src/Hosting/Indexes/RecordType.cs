using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Converts between the typed records of a set and their bytes. Thread-safe.</summary>
internal sealed class RecordType<T>(RecordStore store, JsonTypeInfo<T> type)
{
    private readonly IValueSerializer<T> _serializer = store.Client.Context.SerializerOf(type);

    public IndexField FieldOf(string property) => store.Shape!.FieldOf(PropertyPath.Parse(type, property));

    public RecordConversion ConversionOf(Func<T, T> convert) => record =>
    {
        var value = convert(Read(record).Value) ?? throw new InvalidOperationException("The conversion of a rewrite has returned null.");
        var json = Serialize(value);
        if (value is not IStampedRecord stamped || json.Span.SequenceEqual(record.Entry.Value.Span))
            return json;
        stamped.RenewStamp();
        return Serialize(value);
    };

    public IndexQuery QueryOf(string index, IndexRange range, ScanOptions options = default)
    {
        ArgumentNullException.ThrowIfNull(index);
        return options.KeysOnly || options.IncludeCollections
            ? throw new ArgumentException("An index lists whole records: KeysOnly and IncludeCollections are not allowed.", nameof(options))
            : new IndexQuery(index, range, type);
    }

    public ReadOnlyMemory<byte> Serialize(T value) =>
        value is null ? throw new ArgumentNullException(nameof(value)) : ValueBytes.Serialize(value, _serializer);

    public RecordEntry<T> Read(KeyEntry record) => Read(store.Keys.NameOf(record.Key), record.Entry);

    public KeyRange RangeOf(KeyRange keys, ScanOptions options = default) => options.KeysOnly || options.IncludeCollections
        ? throw new ArgumentException("A set lists whole records: KeysOnly and IncludeCollections are not allowed.", nameof(options))
        : keys.Under(store.Keys.PrefixBytes);

    public async ValueTask<RecordEntry<T>?> ReadAsync(string key, ValueTask<Entry?> reading) =>
        await reading.ConfigureAwait(false) is { } entry ? Read(key, entry) : null;

    public async ValueTask<RecordEntry<T>?> ReadFirstAsync(ValueTask<RangePage<KeyEntry>> reading) =>
        (await reading.ConfigureAwait(false)).Items is [var first, ..] ? Read(first) : null;

    public async ValueTask<RangePage<RecordEntry<T>>> ReadPageAsync(ValueTask<RangePage<KeyEntry>> reading)
    {
        var page = await reading.ConfigureAwait(false);
        var items = new RecordEntry<T>[page.Items.Count];
        for (var i = 0; i < items.Length; i++)
            items[i] = Read(page.Items[i]);
        return new() { Items = items, Continuation = page.Continuation };
    }

    public GuardedEnumerable<RecordEntry<T>> ReadAll(IAsyncEnumerable<KeyEntry> records) => new(records.Select(record => Read(record)));

    private RecordEntry<T> Read(string key, Entry entry)
    {
        T value;
        try
        {
            value = _serializer.Read(entry.Value);
        }
        catch (JsonException)
        {
            // This read throws the exception that names the key.
            value = Entry<T>.Of(store.Keys.Prefix + key, entry, _serializer).Value;
        }

        return new() { Key = key, Value = value, Revision = entry.Revision, ExpiresAt = entry.ExpiresAt };
    }
}
