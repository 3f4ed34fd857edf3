using System.Buffers;

namespace RaftKv.Hosting;

/// <summary>Converts values to bytes and back, for typed operations of <see cref="Tenant"/>. Must be thread-safe.</summary>
/// <remarks>The caller of the operation gets exceptions of the serializer.</remarks>
/// <typeparam name="T">Type of the values.</typeparam>
public interface IValueSerializer<T>
{
    /// <summary>Writes a value.</summary>
    void Write(T value, IBufferWriter<byte> output);

    /// <summary>Returns the value in the bytes of a record.</summary>
    T Read(ReadOnlyMemory<byte> bytes);
}
