using System.Buffers;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.StoredTypes;

namespace RaftKv.Hosting;

/// <summary>Stores values as JSON, and warns of data that their type loses. The metadata can come from the source generator.</summary>
internal sealed class JsonValueSerializer<T>(JsonTypeInfo<T> type, TypeWarnings warnings) : IValueSerializer<T>
{
    private readonly TypeCheck _check = TypeCheck.Run(type, warnings);

    public void Write(T value, IBufferWriter<byte> output)
    {
        output.Write(JsonSerializer.SerializeToUtf8Bytes(value, type));
        _check.OnWritten(value);
    }

    public T Read(ReadOnlyMemory<byte> bytes) => JsonSerializer.Deserialize(bytes.Span, type)!;
}
