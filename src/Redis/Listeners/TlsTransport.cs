using System.Buffers;
using System.IO.Pipelines;
using System.Net.Security;
using System.Runtime.CompilerServices;
using RaftKv.Hosting.Ports;

namespace RaftKv.Redis.Listeners;

/// <summary>
/// The decrypted side of a client's TLS connection. It encrypts and decrypts on the calling thread, as <see cref="SocketInput"/> and
/// <see cref="SocketOutput"/> receive and send, and an idle connection keeps no buffers. Kestrel's own TLS has a pipe and a task for each
/// direction, which cost more than the encryption of a small request.
/// </summary>
/// <remarks>The caller makes one read at a time, and consumes all its bytes before the next read. It writes nothing during a flush.</remarks>
internal sealed class TlsTransport : IDuplexPipe, IDisposable
{
    private readonly PipeWriter _output;
    private readonly SslStream _tls;
    private readonly TlsHandshake _handshake;

    public TlsTransport(IDuplexPipe transport, ClientAdmission.Place? place = null)
    {
        _handshake = new() { Place = place };
        _output = transport.Output;
        Records = new TlsRecords(transport, _handshake);
        _tls = new SslStream(Records, leaveInnerStreamOpen: true);
        (Input, Output) = (new Reader(_tls), new Writer(_tls, _output));
    }

    /// <summary>The encrypted side.</summary>
    public TlsRecords Records { get; }

    public PipeReader Input { get; }

    public PipeWriter Output { get; }

    /// <summary>Makes the handshake. Failures are exceptions of <see cref="SslStream"/>.</summary>
    public async Task AcceptAsync(SslStreamCertificateContext certificate)
    {
        using (_handshake)
        {
            await _tls.AuthenticateAsServerAsync(TlsHandshake.OptionsFor(certificate));
        }
    }

    /// <summary>
    /// Tells the client that nothing follows, so that it can tell the end from an attack. Does not wait for a client that does not read.
    /// </summary>
    public async Task EndAsync()
    {
        await _tls.ShutdownAsync();
        var sent = _output.FlushAsync();
        if (sent.IsCompleted)
            await sent;
    }

    public void Dispose()
    {
        _handshake.Dispose();
        _tls.Dispose();
    }

    private sealed class Reader(SslStream tls) : PipeReader
    {
        /// <summary>Maximum content of a TLS record.</summary>
        private const int BufferBytes = 16 << 10;

        private byte[]? _buffer;

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
        {
            // Waits without a buffer.
            await tls.ReadAsync(Memory<byte>.Empty, cancellationToken).ConfigureAwait(false);
            var buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
            var count = 0;
            try
            {
                count = await tls.ReadAsync(buffer, cancellationToken).ConfigureAwait(false);
            }
            finally
            {
                if (count == 0)
                    ArrayPool<byte>.Shared.Return(buffer);
            }

            _buffer = count > 0 ? buffer : null;
            return new ReadResult(count > 0 ? new ReadOnlySequence<byte>(buffer, 0, count) : default, isCanceled: false, isCompleted: count == 0);
        }

        public override bool TryRead(out ReadResult result) => throw new NotSupportedException("a TLS record may be incomplete");

        public override void AdvanceTo(SequencePosition consumed)
        {
            if (_buffer is not { } buffer)
                return;
            _buffer = null;
            ArrayPool<byte>.Shared.Return(buffer);
        }

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) => AdvanceTo(consumed);

        public override void CancelPendingRead() => throw new NotSupportedException("a read ends with its connection");

        public override void Complete(Exception? exception = null) => AdvanceTo(default);
    }

    /// <summary>Encrypts each full buffer at once, so that a long reply is in memory only once.</summary>
    private sealed class Writer(SslStream tls, PipeWriter output) : PipeWriter
    {
        private const int SmallBytes = 4 << 10, RecordBytes = 16 << 10;

        private byte[]? _buffer;
        private int _length;
        private long _unflushed;
        private bool _isBroken;

        public override bool CanGetUnflushedBytes => true;

        public override long UnflushedBytes => _unflushed;

        public override Span<byte> GetSpan(int sizeHint = 0) => Reserve(sizeHint).AsSpan(_length);

        public override Memory<byte> GetMemory(int sizeHint = 0) => Reserve(sizeHint).AsMemory(_length);

        public override void Advance(int bytes)
        {
            _length += bytes;
            _unflushed += bytes;
        }

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
        {
            Encrypt();
            Release();
            _unflushed = 0;
            return _isBroken ? new(new FlushResult(isCanceled: false, isCompleted: true)) : output.FlushAsync(cancellationToken);
        }

        public override void CancelPendingFlush() => throw new NotSupportedException("a flush ends with its connection");

        public override void Complete(Exception? exception = null) => Release();

        private byte[] Reserve(int size)
        {
            size = Math.Max(size, 1);
            if (_buffer is { } buffer)
            {
                if (buffer.Length - _length >= size)
                    return buffer;
                Encrypt();
                if (buffer.Length >= Math.Max(size, RecordBytes))
                    return buffer;
                Release();
            }

            return _buffer = ArrayPool<byte>.Shared.Rent(Math.Max(size, _unflushed > 0 ? RecordBytes : SmallBytes));
        }

        private void Encrypt()
        {
            if (_length == 0)
                return;
            try
            {
                if (!_isBroken)
                    tls.Write(_buffer.AsSpan(0, _length));
            }
            catch (Exception e) when (e is IOException or InvalidOperationException)
            {
                // The client has broken the protocol, or is gone.
                _isBroken = true;
            }

            _length = 0;
        }

        private void Release()
        {
            if (_buffer is { } buffer)
                ArrayPool<byte>.Shared.Return(buffer);
            (_buffer, _length) = (null, 0);
        }
    }
}
