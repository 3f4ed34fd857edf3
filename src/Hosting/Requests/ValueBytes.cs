using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Transactions;
using static RaftKv.Hosting.Requests.TenantClient;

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
