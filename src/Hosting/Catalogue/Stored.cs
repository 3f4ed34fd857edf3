using System.Text;
using System.Text.Json;

namespace RaftKv.Hosting;

/// <summary>Decodes a record of the catalogue.</summary>
internal delegate T RecordReader<out T>(ReadOnlySpan<byte> value);

/// <summary>A record as it was read from the catalogue. It is decoded on first use, so an unreadable record does not end a scan.</summary>
internal sealed class Stored<T>(ReadOnlyMemory<byte> key, Entry entry, RecordReader<T> reader, int prefixLength = 0)
    where T : class
{
    public ReadOnlyMemory<byte> Key => key;

    /// <summary>The key without the prefix of the scan that has found it.</summary>
    public string Name => Encoding.UTF8.GetString(key.Span[prefixLength..]);

    public ulong Revision => entry.Revision;

    public ReadOnlyMemory<byte> Bytes => entry.Value;

    /// <exception cref="RaftKvException">The record is damaged, or a later version of RaftKv wrote it.</exception>
    public T Record => field ??= Decode();

    private T Decode()
    {
        try
        {
            return reader(Bytes.Span);
        }
        catch (JsonException e)
        {
            throw new RaftKvException($"The cluster's catalogue cannot be read here. {e.Message}");
        }
    }
}
