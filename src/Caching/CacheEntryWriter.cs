using System.Buffers;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>
/// Receives a record and passes the value behind its <see cref="CacheEntryHeader"/> on, so that a read needs no buffer for the
/// whole record. The value of a record that is no cache entry, or has ended, is dropped.
/// </summary>
/// <remarks><see cref="Tenant"/> asks for memory of any size, so the rest of the header is enough.</remarks>
/// <param name="value">Receives the value. Null to drop it.</param>
/// <param name="tenant">Knows the date of the cluster.</param>
internal sealed class CacheEntryWriter(IBufferWriter<byte>? value, Tenant tenant) : IBufferWriter<byte>
{
    private readonly byte[] _header = new byte[CacheEntryHeader.Size];
    private int _length;
    private IBufferWriter<byte>? _value;

    /// <summary>The header; null if the record is no cache entry, or has ended.</summary>
    public CacheEntryHeader? Header { get; private set; }

    public void Advance(int count)
    {
        if (_value is not null)
        {
            _value.Advance(count);
            return;
        }

        if (_length == _header.Length)
            return;
        _length += count;
        if (_length == _header.Length && CacheEntryHeader.TryRead(_header, out var header) && !header.HasEnded(tenant.Client.WallNow))
            (Header, _value) = (header, value);
    }

    public Memory<byte> GetMemory(int sizeHint = 0) =>
        _value is not null ? _value.GetMemory(sizeHint) : _header.AsMemory(_length == _header.Length ? 0 : _length);

    public Span<byte> GetSpan(int sizeHint = 0) => _value is not null ? _value.GetSpan(sizeHint) : GetMemory().Span;
}
