using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;

namespace RaftKv.Redis.Listeners;

/// <summary>
/// The encrypted bytes of a TLS connection, as the stream that <see cref="System.Net.Security.SslStream"/> needs. Written records are sent by
/// the next flush of the transport, so that a pipeline of replies needs one system call.
/// </summary>
internal sealed class TlsRecords(IDuplexPipe transport) : Stream
{
    private ReadOnlySequence<byte> _received;
    private Handshake? _handshake;

    /// <summary>First byte that the client sent; null if it sent none. A TLS connection begins with 22.</summary>
    public byte? FirstByte { get; private set; }

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException("the stream cannot seek");

    public override long Position
    {
        get => throw new NotSupportedException("the stream cannot seek");
        set => throw new NotSupportedException("the stream cannot seek");
    }

    /// <summary>
    /// Begins a handshake, which ends with the returned object. Until then each step runs on the thread pool and waits for its turn: the
    /// keys of a handshake take milliseconds, for which the thread of a shard must not be busy.
    /// </summary>
    public IDisposable BeginHandshake() => _handshake = new Handshake(this);

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (_handshake is not null)
            return ReadInHandshakeAsync(_handshake, buffer);
        if (!_received.IsEmpty)
            return new(Take(buffer.Span));
        var read = transport.Input.ReadAsync(CancellationToken.None);
        return read.IsCompletedSuccessfully ? new(Take(read.Result, buffer.Span)) : ReadLaterAsync(read, buffer);
    }

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        Write(buffer.Span);
        return _handshake is null ? default : FlushNowAsync();
    }

    public override void Write(ReadOnlySpan<byte> buffer) => transport.Output.Write(buffer);

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException("reads never block");

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override void Flush()
    {
        // The writer of the replies flushes.
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException("the stream cannot seek");

    public override void SetLength(long value) => throw new NotSupportedException("the stream cannot seek");

    private async ValueTask FlushNowAsync() => await transport.Output.FlushAsync(CancellationToken.None);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<int> ReadLaterAsync(ValueTask<ReadResult> read, Memory<byte> buffer) =>
        Take(await read.ConfigureAwait(false), buffer.Span);

    private async ValueTask<int> ReadInHandshakeAsync(Handshake handshake, Memory<byte> buffer)
    {
        if (_received.IsEmpty)
        {
            handshake.EndTurn();
            var result = await transport.Input.ReadAsync(CancellationToken.None).ConfigureAwait(false);
            // The continuation of the read may run on the thread of a shard.
            await Task.Yield();
            await handshake.BeginTurnAsync().ConfigureAwait(false);
            return Take(result, buffer.Span);
        }

        return Take(buffer.Span);
    }

    private int Take(in ReadResult result, Span<byte> into)
    {
        _received = result.Buffer;
        if (!_received.IsEmpty)
        {
            FirstByte ??= _received.FirstSpan[0];
            return Take(into);
        }

        transport.Input.AdvanceTo(_received.End);
        return 0;
    }

    /// <summary>Copies received bytes. The transport gets its buffer back after the last one.</summary>
    private int Take(Span<byte> into)
    {
        var count = (int)Math.Min(into.Length, _received.Length);
        _received.Slice(0, count).CopyTo(into);
        _received = _received.Slice(count);
        if (!_received.IsEmpty)
            return count;
        transport.Input.AdvanceTo(_received.End);
        _received = default;
        return count;
    }

    /// <summary>A handshake in progress, with its turn to compute.</summary>
    private sealed class Handshake(TlsRecords records) : IDisposable
    {
        /// <summary>Half of the processors, so that clients that connect in large numbers leave time for requests.</summary>
        private static readonly SemaphoreSlim Turns = new(Math.Max(1, Environment.ProcessorCount / 2));

        private bool _hasTurn;

        public async ValueTask BeginTurnAsync()
        {
            await Turns.WaitAsync().ConfigureAwait(false);
            _hasTurn = true;
        }

        public void EndTurn()
        {
            if (_hasTurn)
                Turns.Release();
            _hasTurn = false;
        }

        public void Dispose()
        {
            EndTurn();
            records._handshake = null;
        }
    }
}
