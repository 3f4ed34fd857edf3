using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Typed values.</content>
/// <remarks>
/// The overloads of PutAsync have a lower priority, because the compiler could not choose one for
/// <c>PutAsync("key", "text", default, token)</c>.
/// </remarks>
public sealed partial class Tenant
{
    /// <summary>Writes a value as JSON. <c>AppJson.Default.User</c> of a <c>JsonSerializerContext</c> is such a type.</summary>
    /// <returns>Whether <see cref="WriteOptions.Condition"/> held and the value was written, and the revision of the record.</returns>
    /// <remarks>Null is stored as the JSON <c>null</c>. A read then returns an entry whose value is null.</remarks>
    [OverloadResolutionPriority(-1)]
    public ValueTask<PutResult> PutAsync<T>(
        string key, T value, JsonTypeInfo<T> type, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        PutAsync(key, value, new JsonValueSerializer<T>(type), options, cancellationToken);

    /// <summary>Writes a value with a serializer of the application.</summary>
    /// <inheritdoc cref="PutAsync{T}(string, T, JsonTypeInfo{T}, WriteOptions, CancellationToken)" path="/returns"/>
    [OverloadResolutionPriority(-1)]
    public ValueTask<PutResult> PutAsync<T>(
        string key, T value, IValueSerializer<T> serializer, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        PutAsync(StrictText.Encode(key, nameof(key)), Serialize(value, serializer), options, cancellationToken);

    /// <summary>Reads a value that was written as JSON.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    /// <exception cref="System.Text.Json.JsonException">The value is no JSON of this type. The message names the key.</exception>
    public ValueTask<Entry<T>?> GetAsync<T>(
        string key, JsonTypeInfo<T> type, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        GetAsync(key, new JsonValueSerializer<T>(type), options, cancellationToken);

    /// <summary>Reads a value with a serializer of the application.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry<T>?> GetAsync<T>(
        string key, IValueSerializer<T> serializer, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return ReadAsync(GetAsync(key, options, cancellationToken));

        async ValueTask<Entry<T>?> ReadAsync(ValueTask<Entry?> reading) =>
            await reading.ConfigureAwait(false) is { } entry ? Entry<T>.Of(key, entry, serializer) : null;
    }

    /// <summary>Returns the keys with a prefix as a collection of typed values, which are stored as JSON.</summary>
    /// <param name="prefix">Text that precedes each key of the collection in the tenant, such as <c>user:</c>.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantView<T> View<T>(string prefix, JsonTypeInfo<T> type) => View(prefix, new JsonValueSerializer<T>(type));

    /// <summary>Returns the keys with a prefix as a collection of typed values.</summary>
    /// <param name="prefix">Text that precedes each key of the collection in the tenant, such as <c>user:</c>.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantView<T> View<T>(string prefix, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantView<T>(this, prefix, serializer);
    }

    internal static ReadOnlyMemory<byte> Serialize<T>(T value, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        var bytes = new ArrayBufferWriter<byte>();
        serializer.Write(value, bytes);
        return bytes.WrittenMemory;
    }
}
