using System.Buffers;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace RaftKv.Hosting;

/// <summary>Stores values as JSON. The metadata comes from the source generator, so no code needs reflection.</summary>
internal sealed class JsonValueSerializer<T> : IValueSerializer<T>
{
    private readonly JsonTypeInfo<T> _type;

    public JsonValueSerializer(JsonTypeInfo<T> type)
    {
        ArgumentNullException.ThrowIfNull(type);
        _type = type;
    }

    public void Write(T value, IBufferWriter<byte> output) => output.Write(JsonSerializer.SerializeToUtf8Bytes(value, _type));

    public T Read(ReadOnlyMemory<byte> bytes) => JsonSerializer.Deserialize(bytes.Span, _type)!;
}
