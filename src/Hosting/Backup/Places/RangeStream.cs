using RaftKv.Engine.Budgets;

namespace RaftKv.Hosting.Backup;

/// <summary>Reads an object range by range. The first range is short, because most readers want only the header.</summary>
/// <param name="read">Fills a buffer from an offset on.</param>
/// <param name="length">Length of the object.</param>
/// <param name="rangeBytes">Maximum length of the stream's buffer.</param>
/// <param name="memory">Counts the buffer; null for nothing.</param>
internal sealed class RangeStream(Func<long, Memory<byte>, CancellationToken, Task> read, long length, int rangeBytes, MemoryBudget? memory)
    : ObjectStream
{
    private const int FirstRangeBytes = 16 << 10;

    private byte[] _buffer = [];
    private Memory<byte> _unread;

    public override bool CanWrite => false;

    public override long Length => length;

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        var count = (int)Math.Min(buffer.Length, length - Offset);
        if (_unread.IsEmpty && count >= rangeBytes)
        {
            await read(Offset, buffer[..count], cancellationToken).ConfigureAwait(false);
        }
        else if (count > 0)
        {
            if (_unread.IsEmpty)
                await FillAsync(cancellationToken).ConfigureAwait(false);
            count = Math.Min(count, _unread.Length);
            _unread[..count].CopyTo(buffer);
            _unread = _unread[count..];
        }

        Offset += count;
        return count;
    }

    protected override void Dispose(bool disposing)
    {
        ReplaceBuffer([]);
        base.Dispose(disposing);
    }

    private async Task FillAsync(CancellationToken cancellationToken)
    {
        var count = (int)Math.Min(Offset == 0 ? Math.Min(FirstRangeBytes, rangeBytes) : rangeBytes, length - Offset);
        if (_buffer.Length < count)
            ReplaceBuffer(new byte[count]);
        await read(Offset, _buffer.AsMemory(0, count), cancellationToken).ConfigureAwait(false);
        _unread = _buffer.AsMemory(0, count);
    }

    private void ReplaceBuffer(byte[] buffer)
    {
        memory?.Add(MemoryPart.Backups, buffer.Length - _buffer.Length);
        (_buffer, _unread) = (buffer, default);
    }
}
