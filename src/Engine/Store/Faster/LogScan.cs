using System.Runtime.InteropServices;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Reads an immutable range of the store's log through a small buffer, while another thread evicts its records. The range begins and ends
/// between records. Used by one thread at a time.
/// Invariant: each live record is returned once, in order, whenever it leaves the memory (LogScanTests).
/// An unreadable block ends the scan, so the caller must check <see cref="IsBlocked"/> and the store's failure afterwards.
/// </summary>
/// <remarks>
/// A record is <c>RecordInfo (8)</c>, <c>length (4) key</c> and <c>length (4) value</c>, each padded to a multiple of 8 bytes. Unused space
/// is zero. FASTER's own iterator would allocate a whole page.
/// </remarks>
internal sealed class LogScan(LogMemory memory, FasterStoreOptions options, long from, long to) : IDisposable
{
    private const int Word = 8, KeyOffset = Word + sizeof(int);

    private readonly PooledBuffer _buffer = new();
    private long _bufferAddress;
    private Range _key;
    private Range _value;
    private bool _isNearDamage;

    public long Address { get; private set; }

    /// <summary>The boundary behind the current record.</summary>
    public long NextAddress { get; private set; } = from;

    /// <summary>True if the scan has ended because the record at <see cref="NextAddress"/> is unreadable.</summary>
    public bool IsBlocked { get; private set; }

    public ReadOnlySpan<byte> Key => _buffer.Span[_key];

    public ReadOnlySpan<byte> Value => _buffer.Span[_value];

    /// <summary>The buffered bytes from <see cref="NextAddress"/> on.</summary>
    private ReadOnlySpan<byte> Rest => _buffer.Span[(int)(NextAddress - _bufferAddress)..];

    /// <summary>Moves to the next record. False at the end of the range.</summary>
    public bool MoveNext(out RecordInfo info)
    {
        while (NextAddress < to && TryBuffer(Word))
        {
            info = MemoryMarshal.Read<RecordInfo>(Rest);
            if (info.IsNull())
            {
                var zeros = Rest.IndexOfAnyExcept((byte)0);
                NextAddress += zeros < 0 ? Rest.Length : zeros & -Word;
            }
            else if (!TryReadRecord())
                break;
            else if (!info.Invalid)
                return true;
        }

        info = default;
        return false;
    }

    public void Dispose() => _buffer.Dispose();

    private static int Pad(int bytes) => (bytes + Word - 1) & -Word;

    private bool TryReadRecord()
    {
        if (!TryBuffer(KeyOffset))
            return false;
        var keyEnd = KeyOffset + MemoryMarshal.Read<int>(Rest[Word..]);
        var valueOffset = Pad(keyEnd) + sizeof(int);
        if (!TryBuffer(valueOffset))
            return false;
        var valueEnd = valueOffset + MemoryMarshal.Read<int>(Rest[Pad(keyEnd)..]);
        if (!TryBuffer(valueEnd))
            return false;
        var start = (int)(NextAddress - _bufferAddress);
        _key = (start + KeyOffset)..(start + keyEnd);
        _value = (start + valueOffset)..(start + valueEnd);
        Address = NextAddress;
        NextAddress += Pad(valueEnd);
        return true;
    }

    private bool TryBuffer(int bytes) => NextAddress + bytes <= _bufferAddress + _buffer.Length || TryFill(bytes);

    private bool TryFill(int bytes)
    {
        var limit = Math.Min(to, (NextAddress & -options.PageBytes) + options.PageBytes);
        Invariant.That(NextAddress + bytes <= limit, $"the record at {NextAddress} of the store's log reaches past {limit}");
        _bufferAddress = NextAddress & -HybridLogDevice.BlockSize;
        var needed = (NextAddress + bytes + HybridLogDevice.BlockSize - 1) & -HybridLogDevice.BlockSize;
        _isNearDamage = _isNearDamage || !TryRead(Math.Min(limit, Math.Max(needed, _bufferAddress + (options.StepBytes / 8))));
        IsBlocked = _isNearDamage && !TryRead(Math.Min(limit, needed));
        return !IsBlocked;
    }

    private bool TryRead(long end)
    {
        _buffer.Clear();
        _buffer.SetLength((int)(end - _bufferAddress));
        return memory.TryRead(_bufferAddress, _buffer.WritableSpan);
    }
}
