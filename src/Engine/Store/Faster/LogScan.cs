using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Reads an immutable range of the store's log while another thread evicts its pages. Used by one thread at a time.
/// Invariant: each live record is returned once, in order, whenever its page leaves the memory (LogScanTests).
/// An unreadable page looks empty, so the caller must check the store for damage and failure afterwards.
/// </summary>
/// <remarks>
/// An iterator of FASTER enters the epoch without a barrier, and could then read a page that is being cleared. So it does that only for the
/// part on disk. An iterator that is created inside the epoch leaves the epoch to its caller, and reads the part in memory.
/// </remarks>
internal sealed class LogScan(LogAccessor<SpanByte, SpanByte> log, LightEpoch epoch, long from, long to) : IDisposable
{
    private IFasterScanIterator<SpanByte, SpanByte>? _part;
    private bool _isInMemory;

    public long Address => _part!.CurrentAddress;

    public ReadOnlySpan<byte> Key => _part!.GetKey().AsReadOnlySpan();

    public ReadOnlySpan<byte> Value => _part!.GetValue().AsReadOnlySpan();

    /// <summary>Moves to the next record. False at the end of the range.</summary>
    public bool MoveNext(out RecordInfo info)
    {
        using var slot = EpochSlot.Hold();
        while (from < to)
        {
            if (_part is null)
            {
                var head = log.HeadAddress;
                _isInMemory = from >= head;
                if (!_isInMemory)
                    _part = log.Scan(from, Math.Min(to, head), ScanBufferingMode.SinglePageBuffering);
            }

            if (_isInMemory ? TryReadInMemory(out info) : _part!.GetNext(out info))
                return true;
            from = _part!.NextAddress;
            _part.Dispose();
            _part = null;
        }

        info = default;
        return false;
    }

    public void Dispose() => _part?.Dispose();

    /// <summary>False at the end of the range, or if the next record has left the memory. FASTER copies the record.</summary>
    private bool TryReadInMemory(out RecordInfo info)
    {
        epoch.Resume();
        try
        {
            MemoryOrder.FullBarrier();
            _part ??= log.Scan(from, to, ScanBufferingMode.NoBuffering);
            return _part.GetNext(out info);
        }
        catch (FasterException) when (_part?.NextAddress < log.HeadAddress)
        {
            info = default;
            return false;
        }
        finally
        {
            Volatile.ReadBarrier();
            epoch.Suspend();
        }
    }
}
