using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using RaftKv.Engine.Buffers;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Connections;

/// <summary>
/// Turns the bytes of one client into commands. Commands are parsed in the transport's buffer. Only incomplete commands
/// and commands that span segments are copied. Used by its connection only.
/// </summary>
/// <remarks>
/// Invariant: the pipe is read only when all earlier bytes are parsed. So the memory is one incomplete command or the
/// result of one read, except for <see cref="ReadAhead"/>, which has its own limit (RespReadAheadTests).
/// Invariant: <see cref="ParseNext"/> returns the same command until <see cref="Advance"/> moves behind it (RespConnectionTests).
/// Invariant: an idle connection does not keep the buffer of a large command (RespMemoryTests).
/// </remarks>
[SuppressMessage("Reliability", "CA2012", Justification = "consumed exactly once, after its completion was signalled; a Task would allocate")]
internal sealed class CommandInput(PipeReader pipe, RespLimits limits, ConnectedClient client, TimeProvider clock, Action onReceived) : IDisposable
{
    private const int MaxKeptBuffer = 64 << 10;

    private readonly RespParser _parser = new(limits);
    private readonly PooledBuffer _incomplete = new();
    private ValueTask<ReadResult> _read;
    private ReadOnlySequence<byte> _buffer;
    private bool _hasBuffer;
    private bool _isReading;

    // Offsets in Data: start of the next command, and start of the command after it.
    private int _position;
    private int _next;

    // Length of Data.
    private int _length;

    /// <summary>True if the client will send no more bytes.</summary>
    public bool HasEnded { get; private set; }

    /// <summary>True if the client is gone and receives no replies.</summary>
    public bool IsConnectionLost { get; private set; }

    public bool HasUnparsed { get; private set; }

    /// <summary>Received bytes that are not executed yet. Any thread may read this and the next properties.</summary>
    public int UnreadBytes => Math.Max(0, _length - _position);

    /// <summary>Like <see cref="UnreadBytes"/>, with the rest of an argument that has begun to arrive.</summary>
    public int ExpectedBytes => Math.Max(UnreadBytes, _parser.AnnouncedBytes);

    public int ParsedArguments => _parser.ArgumentCount;

    /// <summary>Free room in the buffer of an incomplete command.</summary>
    public int FreeBytes => _incomplete.Capacity - _incomplete.Length;

    public long ReceivedBytes { get; private set; }

    public int HeldBytes => _incomplete.Capacity;

    /// <summary>
    /// Received bytes that may hold commands. Valid until <see cref="KeepIncomplete"/>, <see cref="DropExecuted"/>, <see cref="TryRead"/> or
    /// <see cref="CompleteRead"/>.
    /// </summary>
    public ReadOnlySpan<byte> Data => _hasBuffer ? _buffer.FirstSpan : _incomplete.Span;

    public string Problem => _parser.Problem;

    /// <summary>Begins a read if all earlier bytes are parsed. True if more bytes are available at once.</summary>
    public bool TryRead() => !_isReading && !HasUnparsed && !HasEnded && Read();

    /// <summary>
    /// Reads ahead while the client does not read its replies, up to a limit. Many clients send a whole pipeline before
    /// they read. True if more bytes may be available at once.
    /// </summary>
    public bool ReadAhead()
    {
        // The client is not to blame for an incomplete command while it is blocked.
        client.CommandStartedAt = null;
        if (_isReading || !HasUnparsed || HasEnded || Data.Length - _position >= limits.MaxReadAheadBytes)
            return false;
        if (_hasBuffer)
        {
            _incomplete.Write(Data[_position..]);
            Consume();
            _position = 0;
        }
        else if (_position > _incomplete.Length / 2)
        {
            MoveToFront(_incomplete.Span[_position..]);
            _position = 0;
        }

        _length = Data.Length;
        return Read();
    }

    private bool Read()
    {
        _read = ClosedPipe.ReadAsync(pipe);
        _isReading = true;
        if (!_read.IsCompleted)
        {
            _read.GetAwaiter().UnsafeOnCompleted(onReceived);
            return false;
        }
        CompleteRead();
        return true;
    }

    /// <summary>Takes the result of a read that has ended.</summary>
    public void CompleteRead()
    {
        if (!_isReading)
            return;
        _isReading = false;
        ReadResult result;
        try
        {
            result = _read.GetAwaiter().GetResult();
        }
        catch (Exception e) when (ClosedPipe.IsClientGone(e))
        {
            (HasEnded, IsConnectionLost) = (true, true);
            return;
        }
        HasEnded = result.IsCompleted;
        _buffer = result.Buffer;
        _hasBuffer = HasUnparsed = true;
        ReceivedBytes += _buffer.Length;
        if (_incomplete.Length > 0 || !_buffer.IsSingleSegment)
        {
            // Once a quarter has arrived, a long value gets its whole buffer, which then need not double.
            if (_parser.AnnouncedBytes is > PooledArrays.Threshold and var whole && _incomplete.Length > whole / 4 && _incomplete.Capacity < whole)
                _incomplete.GetSpan(whole - _incomplete.Length + MaxKeptBuffer);
            foreach (var segment in _buffer)
                _incomplete.Write(segment.Span);
            Consume();
        }

        _length = Data.Length;
    }

    public RespParseStatus ParseNext(ReadOnlySpan<byte> data)
    {
        _next = _position;
        return _parser.Next(data, ref _next);
    }

    /// <summary>Arguments of the command that <see cref="ParseNext"/> found.</summary>
    public RespArguments Arguments(ReadOnlySpan<byte> data) => _parser.Arguments(data);

    /// <summary>Moves behind the command that <see cref="ParseNext"/> found.</summary>
    public void Advance() => _position = _next;

    /// <summary>Keeps the incomplete command at the end of the data and returns the transport's buffer.</summary>
    public void KeepIncomplete(ReadOnlySpan<byte> data)
    {
        var rest = data[_position..];
        if (rest.IsEmpty)
            client.CommandStartedAt = null;
        else if (_position > 0 || client.CommandStartedAt is null)
            client.CommandStartedAt = clock.GetTimestamp();
        if (_hasBuffer)
        {
            _incomplete.Write(rest);
            Consume();
        }
        else if (rest.Length < _incomplete.Length)
            MoveToFront(rest);
        _position = 0;
        _length = rest.Length;
        HasUnparsed = false;
    }

    /// <summary>Frees the bytes of a long command that has become an operation. The next command may have to wait until that has ended.</summary>
    public void DropExecuted()
    {
        if (_hasBuffer || _position <= Math.Max(MaxKeptBuffer, _incomplete.Length / 2))
            return;
        MoveToFront(_incomplete.Span[_position..]);
        _incomplete.TrimExcess();
        (_position, _length, client.CommandStartedAt) = (0, _incomplete.Length, null);
    }

    /// <summary>Returns the transport's buffer without parsing it.</summary>
    public void ReturnBuffer()
    {
        if (_hasBuffer)
            Consume();
    }

    public void DropAll()
    {
        ReturnBuffer();
        _incomplete.Dispose();
        _position = _length = 0;
        HasUnparsed = false;
    }

    public void Dispose()
    {
        _parser.Dispose();
        _incomplete.Dispose();
    }

    private void MoveToFront(ReadOnlySpan<byte> rest)
    {
        if (rest.Length > MaxKeptBuffer || _incomplete.Capacity <= MaxKeptBuffer)
        {
            rest.CopyTo(_incomplete.WritableSpan);
            _incomplete.SetLength(rest.Length);
            return;
        }
        // Replaces the large buffer by a small one for the few bytes that are left.
        Span<byte> little = rest.Length <= 1024 ? stackalloc byte[rest.Length] : new byte[rest.Length];
        rest.CopyTo(little);
        _incomplete.Dispose();
        _incomplete.Write(little);
    }

    private void Consume()
    {
        pipe.AdvanceTo(_buffer.End);
        _buffer = default;
        _hasBuffer = false;
    }
}
