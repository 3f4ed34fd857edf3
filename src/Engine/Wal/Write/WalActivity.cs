namespace RaftKv.Engine.Wal.Write;

/// <summary>Tells whether the log is written so slowly that short segments suffice. Used by the thread that prepares segments.</summary>
internal sealed class WalActivity(WalOptions options)
{
    /// <summary>A quiet log does not fill a segment of <see cref="WalOptions.FirstSegmentSize"/> in so many nanoseconds.</summary>
    private const long Period = 10_000_000_000;

    private long _periodStart = options.Clock();
    private long _bytesAtStart;
    private bool _isQuiet;

    /// <summary>Notes the bytes of all frames so far, and returns true if the log is quiet.</summary>
    public bool Update(long writtenBytes)
    {
        var now = options.Clock();
        var isBusy = writtenBytes - _bytesAtStart >= options.SizeOf(1);
        if (isBusy || now - _periodStart >= Period)
            (_isQuiet, _periodStart, _bytesAtStart) = (!isBusy, now, writtenBytes);
        return _isQuiet;
    }
}
