using System.Buffers;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Directs a client's replies to the client, or discards them after CLIENT REPLY or when the client is gone. Used by
/// its connection only.
/// Invariant: the writer discards replies only between <see cref="Begin()"/> and <see cref="End"/>, or when the client
/// is gone (RespConnectionTests).
/// </summary>
internal sealed class ReplyChannel
{
    private enum ReplyMode
    {
        On,
        Off,
        SkipNext,
        Skip,
    }

    private IBufferWriter<byte> _output = DiscardingWriter.Instance;
    private ReplyMode _mode;

    public RespWriter Writer { get; } = new(DiscardingWriter.Instance);

    /// <summary>True if the client requested no reply to the current command.</summary>
    public bool IsSilent => _mode is ReplyMode.Off or ReplyMode.Skip;

    public void Connect(IBufferWriter<byte> output)
    {
        _output = output;
        End();
    }

    /// <summary>Discards all further replies.</summary>
    public void Disconnect() => Connect(DiscardingWriter.Instance);

    /// <summary>CLIENT REPLY ON. Takes effect at once, so the command itself is answered.</summary>
    public void EnableReplies()
    {
        _mode = ReplyMode.On;
        if (Writer.Output is DiscardingWriter)
            Writer.Output = _output;
    }

    /// <summary>CLIENT REPLY OFF.</summary>
    public void DisableReplies() => _mode = ReplyMode.Off;

    /// <summary>CLIENT REPLY SKIP: neither this command nor the next one is answered.</summary>
    public void SkipNext()
    {
        if (_mode != ReplyMode.Off)
            _mode = ReplyMode.SkipNext;
    }

    /// <summary>
    /// Resets the settings. After CLIENT REPLY OFF this takes effect at once, because the client waits for the reply to
    /// RESET.
    /// </summary>
    public void Reset()
    {
        Writer.Protocol = 2;
        if (_mode == ReplyMode.Off)
            End();
        _mode = ReplyMode.On;
    }

    /// <summary>Begins the reply of the current command. <see cref="End"/> ends it.</summary>
    public void Begin() => Begin(IsSilent);

    /// <summary>Begins the reply of an earlier command.</summary>
    public void Begin(bool silent) => Writer.Output = silent ? DiscardingWriter.Instance : _output;

    /// <summary>Begins a reply of the current command that waits in a buffer for earlier replies.</summary>
    public void Begin(IBufferWriter<byte> waiting) => Writer.Output = IsSilent ? DiscardingWriter.Instance : waiting;

    /// <summary>Sends replies that have waited.</summary>
    public void WriteWaiting(ReadOnlySpan<byte> replies) => _output.Write(replies);

    public void End() => Writer.Output = _output;

    public void OnCommandExecuted()
    {
        if (_mode == ReplyMode.Skip)
            _mode = ReplyMode.On;
        else if (_mode == ReplyMode.SkipNext)
            _mode = ReplyMode.Skip;
    }
}
