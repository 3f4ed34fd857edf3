using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <content>Typed values.</content>
public sealed partial class TenantTransaction
{
    /// <summary>Reads a value that was written as JSON. See <see cref="GetAsync(string)"/>.</summary>
    /// <exception cref="System.Text.Json.JsonException">The value is no JSON of this type. The message names the key.</exception>
    public ValueTask<Entry<T>?> GetAsync<T>(string key, JsonTypeInfo<T> type) => GetAsync(key, _client.Context.SerializerOf(type));

    /// <summary>Reads a value with a serializer of the application. See <see cref="GetAsync(string)"/>.</summary>
    public ValueTask<Entry<T>?> GetAsync<T>(string key, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return ConvertAsync(GetAsync(key));

        async ValueTask<Entry<T>?> ConvertAsync(ValueTask<Entry?> reading) =>
            await reading.ConfigureAwait(false) is { } entry ? Entry<T>.Of(key, entry, serializer) : null;
    }

    /// <summary>Writes a value as JSON. Only the options for the expiry are allowed.</summary>
    [OverloadResolutionPriority(-1)] // Otherwise Put("key", "text", default) would be ambiguous.
    public void Put<T>(string key, T value, JsonTypeInfo<T> type, WriteOptions options = default) =>
        Put(key, value, _client.Context.SerializerOf(type), options);

    /// <summary>Writes a value with a serializer of the application. Only the options for the expiry are allowed.</summary>
    [OverloadResolutionPriority(-1)]
    public void Put<T>(string key, T value, IValueSerializer<T> serializer, WriteOptions options = default) =>
        Put(StrictText.Encode(key, nameof(key)), ValueBytes.Serialize(value, serializer), options);
}
