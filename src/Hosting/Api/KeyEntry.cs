using System.Text;

namespace RaftKv.Hosting;

/// <summary>A key and its record, as a scan returns them.</summary>
/// <param name="Key">The key.</param>
/// <param name="Entry">The record. Its value is empty for a collection, and if <see cref="ScanOptions.KeysOnly"/> is set.</param>
public readonly record struct KeyEntry(ReadOnlyMemory<byte> Key, Entry Entry)
{
    /// <summary>The key as UTF-8 text.</summary>
    public string Name => Encoding.UTF8.GetString(Key.Span);
}
