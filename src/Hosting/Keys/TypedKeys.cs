using System.Runtime.CompilerServices;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>Converts between the keys and values of a view and those of its tenant, inside and outside transactions.</summary>
internal sealed class TypedKeys<T>(string prefix, IValueSerializer<T> serializer)
{
    public string KeyOf(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return prefix + key;
    }

    public List<string> KeysOf(IEnumerable<string> keys)
    {
        ArgumentNullException.ThrowIfNull(keys);
        return [.. keys.Select(KeyOf)];
    }

    /// <summary>Returns the tenant's range, and refuses options whose items have no value.</summary>
    public KeyRange RangeOf(KeyRange range, ScanOptions options = default) => options.KeysOnly || options.IncludeCollections
        ? throw new ArgumentException("A view returns values, so it supports neither KeysOnly nor IncludeCollections.", nameof(options))
        : range.Under(StrictText.Encode(prefix, nameof(prefix)));

    public IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ReadAll(
        IAsyncEnumerable<KeyEntry> entries, Action<string, Exception>? onUnreadable = null) =>
        new GuardedEnumerable<KeyValuePair<string, Entry<T>>>(ReadAllAsync(entries, onUnreadable, CancellationToken.None));

    public async ValueTask<RangePage<KeyValuePair<string, Entry<T>>>> ReadPageAsync(ValueTask<RangePage<KeyEntry>> reading)
    {
        var page = await reading.ConfigureAwait(false);
        return new() { Items = [.. page.Items.Select(Read)], Continuation = page.Continuation };
    }

    public async ValueTask<IReadOnlyList<Entry<T>?>> ReadManyAsync(List<string> keys, ValueTask<IReadOnlyList<Entry?>> reading) =>
        [.. (await reading.ConfigureAwait(false)).Select((entry, i) => entry is { } found ? Entry<T>.Of(keys[i], found, serializer) : null)];

    private KeyValuePair<string, Entry<T>> Read(KeyEntry entry)
    {
        var name = entry.Name;
        return new(name[prefix.Length..], Entry<T>.Of(name, entry.Entry, serializer));
    }

    private async IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ReadAllAsync(
        IAsyncEnumerable<KeyEntry> entries, Action<string, Exception>? onUnreadable, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var entry in entries.WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            KeyValuePair<string, Entry<T>> typed;
            try
            {
                typed = Read(entry);
            }
            catch (Exception e) when (onUnreadable is not null)
            {
                onUnreadable(entry.Name[prefix.Length..], e);
                continue;
            }

            yield return typed;
        }
    }
}
