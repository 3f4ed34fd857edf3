using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Reads an object range by range. Expected bytes are fetched ahead, in parallel. Other ranges begin short, because most readers want only the
/// header.
/// </summary>
/// <param name="read">Fills a buffer from an offset on.</param>
/// <param name="length">Length of the object.</param>
/// <param name="memory">Counts the buffers; null for nothing.</param>
internal sealed class RangeStream(Func<long, Memory<byte>, CancellationToken, Task> read, long length, MemoryBudget? memory)
    : ObjectStream, IRangedStream
{
    /// <summary>Maximum bytes of all ranges.</summary>
    public const int MaxBytes = MaxRanges * MaxRangeBytes;

    private const int MinRangeBytes = 4 << 10, MaxRangeBytes = 2 << 20, MaxRanges = 3;

    private readonly Queue<(long Offset, PooledBuffer Bytes, Task Reading)> _ranges = [];
    private readonly CancellationTokenSource _disposed = new();
    private long _requested;
    private long _expected;

    public override bool CanWrite => false;

    public override long Length => length;

    /// <summary>True if the rest of the object has been requested, so that skipping saves nothing.</summary>
    public bool HasRequestedAll => _requested == length;

    public void Expect(long offset, long end)
    {
        if (offset != Offset)
        {
            ReleaseAll();
            Offset = _requested = offset;
        }

        _expected = Math.Min(end, length);
        RequestAhead();
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (buffer.IsEmpty || Offset >= length)
            return 0;
        if (_ranges.Count == 0)
            Request(Math.Min(length - Offset, Math.Max(Math.Max(buffer.Length, Offset), MinRangeBytes)));
        var (start, bytes, reading) = _ranges.Peek();
        await reading.WaitAsync(cancellationToken).ConfigureAwait(false);
        var unread = bytes.Memory[(int)(Offset - start)..];
        var count = Math.Min(buffer.Length, unread.Length);
        unread[..count].CopyTo(buffer);
        Offset += count;
        if (count == unread.Length)
        {
            ReleaseFirst();
            RequestAhead();
        }

        return count;
    }

    protected override void Dispose(bool disposing)
    {
        if (!_disposed.IsCancellationRequested)
            _disposed.Cancel();
        _disposed.Dispose();
        ReleaseAll();
        base.Dispose(disposing);
    }

    private void RequestAhead()
    {
        while (_requested < _expected && _ranges.Count < MaxRanges)
            Request(_expected - _requested);
    }

    private void Request(long wanted)
    {
        var (count, bytes) = ((int)Math.Min(wanted, MaxRangeBytes), new PooledBuffer());
        var into = bytes.GetMemory(count)[..count];
        bytes.Advance(count);
        _ranges.Enqueue((_requested, bytes, read(_requested, into, _disposed.Token)));
        memory?.Add(MemoryPart.Backups, bytes.Capacity);
        _requested += count;
    }

    private void ReleaseAll()
    {
        while (_ranges.Count > 0)
            ReleaseFirst();
    }

    private void ReleaseFirst()
    {
        var (_, bytes, reading) = _ranges.Dequeue();
        memory?.Add(MemoryPart.Backups, -bytes.Capacity);
        _ = ReturnAsync();

        // A request writes to its buffer until it has ended.
        async Task ReturnAsync()
        {
            await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            bytes.Dispose();
        }
    }
}
