using System.Text;
using System.Text.Json;
using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>A record.</summary>
/// <param name="Value">The value. The caller owns the memory.</param>
/// <param name="Revision">Revision of the write that created the record. Each write of a key has a greater revision than the one before.</param>
/// <param name="ExpiresAt">Time at which the key expires, by the wall clocks of a majority of the nodes; null for never.</param>
public readonly record struct Entry(ReadOnlyMemory<byte> Value, ulong Revision, DateTimeOffset? ExpiresAt)
{
    /// <summary>Kind of the key. A collection has an empty value. Watches return collections, and scans do if their options say so.</summary>
    public KeyKind Kind { get; init; }

    /// <summary>The value as UTF-8 text.</summary>
    public string Text => Encoding.UTF8.GetString(Value.Span);

    /// <summary>True if the key ends with a lease.</summary>
    internal bool IsLeased { get; init; }
}

/// <summary>A record with a typed value.</summary>
/// <typeparam name="T">Type of the value.</typeparam>
public sealed class Entry<T>
{
    /// <summary>The value.</summary>
    public required T Value { get; init; }

    /// <summary>Revision of the write that created the record. See <see cref="Entry.Revision"/>.</summary>
    public ulong Revision { get; init; }

    /// <summary>Time at which the key expires, by the wall clocks of a majority of the nodes; null for never.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }

    internal static Entry<T> Of(string key, Entry entry, IValueSerializer<T> serializer, string? field = null, string? entryId = null)
    {
        try
        {
            return new() { Value = serializer.Read(entry.Value), Revision = entry.Revision, ExpiresAt = entry.ExpiresAt };
        }
        catch (JsonException e) when (serializer is JsonValueSerializer<T>)
        {
            var place = entryId is not null ? $"entry {entryId} of "
                : field is null ? "" : $"field '{PrintableText.OfKey(Encoding.UTF8.GetBytes(field))}' of ";
            throw new JsonException(
                $"The value of {place}key '{PrintableText.OfKey(Encoding.UTF8.GetBytes(key))}' is no JSON of the type {typeof(T).Name}: {e.Message}",
                e.Path, e.LineNumber, e.BytePositionInLine, e);
        }
    }
}
