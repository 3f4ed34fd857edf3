using System.Text.Json;

namespace RaftKv.Hosting.Requests;

/// <summary>Reads the catalogue's records for callers of this library.</summary>
internal static class CatalogueEntryReader
{
    public delegate T Reader<out T>(ReadOnlySpan<byte> value);

    /// <summary>Decodes the record in an entry of the catalogue.</summary>
    /// <exception cref="RaftKvException">The record is damaged, or a later version of RaftKv wrote it.</exception>
    public static T Read<T>(this Entry entry, Reader<T> reader)
    {
        try
        {
            return reader(entry.Value.Span);
        }
        catch (JsonException e)
        {
            throw new RaftKvException($"The cluster's catalogue cannot be read here. {e.Message}");
        }
    }
}
