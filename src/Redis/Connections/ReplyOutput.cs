using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Connections;

/// <summary>Sends replies to one client. Used by its connection only.</summary>
/// <remarks>
/// Invariant: one flush at a time, and no writes during a flush. So a client that does not read holds only what was
/// written before (StrictWriter under all connection tests).
/// Invariant: when the client is gone, replies go to the <see cref="Protocol.DiscardingWriter"/> (RespMemoryTests).
/// </remarks>
[SuppressMessage("Reliability", "CA2012", Justification = "consumed exactly once, after its completion was signalled; a Task would allocate")]
internal sealed partial class ReplyOutput(PipeWriter pipe, RespSession session, ILogger logger, Action onFlushed)
{
    private ValueTask<FlushResult> _flush;
    private long _flushingBytes;

    /// <summary>True while a flush waits for the client.</summary>
    public bool IsFlushing { get; private set; }

    /// <summary>True if the client is gone or was disconnected.</summary>
    public bool IsBroken { get; private set; }

    public long UnflushedBytes => pipe.UnflushedBytes;

    /// <summary>Bytes of replies in memory.</summary>
    public long HeldBytes => _flushingBytes + (IsBroken ? 0 : pipe.UnflushedBytes);

    /// <summary>Largest flush, bytes.</summary>
    public long PeakFlushBytes { get; private set; }

    public long SentBytes { get; private set; }

    /// <summary>Flushes the written replies. False if the flush has to wait for the client.</summary>
    public bool Flush()
    {
        if (IsBroken)
            return true;
        if (IsFlushing)
            return false;
        if (pipe.UnflushedBytes == 0)
            return true;
        _flushingBytes = pipe.UnflushedBytes;
        SentBytes += _flushingBytes;
        PeakFlushBytes = Math.Max(PeakFlushBytes, _flushingBytes);
        _flush = pipe.FlushAsync();
        IsFlushing = true;
        if (!_flush.IsCompleted)
        {
            _flush.GetAwaiter().UnsafeOnCompleted(onFlushed);
            return false;
        }
        CompleteFlush();
        return true;
    }

    /// <summary>Takes the result of a flush that has ended.</summary>
    public void CompleteFlush()
    {
        if (!IsFlushing)
            return;
        IsFlushing = false;
        _flushingBytes = 0;
        try
        {
            if (!_flush.GetAwaiter().GetResult().IsCompleted)
                return;
        }
        catch (Exception e) when (ClosedPipe.IsClientGone(e))
        {
            LogClientGone(logger, e, session.Id);
        }
        Disconnect();
    }

    public void Disconnect()
    {
        IsBroken = true;
        session.Channel.Disconnect();
    }

    [LoggerMessage(22, LogLevel.Debug, "client {id} is gone")]
    private static partial void LogClientGone(ILogger logger, Exception reason, long id);
}
