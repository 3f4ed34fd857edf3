using System.Buffers;

namespace RaftKv.Hosting.Requests;

/// <summary>Serializes typed values.</summary>
internal static class ValueBytes
{
    public static ReadOnlyMemory<byte> Serialize<T>(T value, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        var bytes = new ArrayBufferWriter<byte>();
        serializer.Write(value, bytes);
        return bytes.WrittenMemory;
    }
}
