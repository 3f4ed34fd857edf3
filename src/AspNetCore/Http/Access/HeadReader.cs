using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using RaftKv.Engine.Budgets;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// The input of an HTTP/1.1 connection, behind TLS. It measures each request head while Kestrel reads it. A long one counts for the strangers
/// in <see cref="HeadMemory"/> until its owner is known, and ends the connection if they have their share (CrowdedPortTests).
/// </summary>
internal sealed class HeadReader(ConnectionContext connection, HeadMemory memory) : PipeReader, IDuplexPipe, IDisposable
{
    /// <summary>Longest head that strangers cannot keep from being read.</summary>
    private const int ShortHead = 16 << 10;

    /// <summary>Longest target after which a connection stays open. Kestrel keeps the latest target of an idle connection.</summary>
    private const int ShortTarget = 8 << 10;

    /// <summary>Kestrel's limits for line and headers. More bytes are the rest of a chunked body that no handler has read.</summary>
    private const int LongestHead = (256 + 32) << 10;

    private readonly IDuplexPipe _transport = connection.Transport;
    private ReadOnlySequence<byte> _buffer;
    private MemoryAccount.Allotment? _held;
    private ConnectionAbortedException? _refusal;
    private long _bodyLeft;
    private volatile bool _isInRequest;

    public PipeReader Input => this;

    public PipeWriter Output => _transport.Output;

    public HeadMemory Memory => memory;

    /// <summary>Bytes of the current request's head that Kestrel has consumed.</summary>
    public long HeadLength { get; private set; }

    /// <summary>False between two requests. Any thread can read it.</summary>
    public bool IsInRequest => _isInRequest;

    /// <summary>The first step of each request at the node's own port.</summary>
    public static Task RunAsync(HttpContext context, RequestDelegate next) =>
        context.Features.Get<HeadReader>()?.ServeAsync(context, next) ?? next(context);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        ThrowIfRefused();
        var result = await _transport.Input.ReadAsync(cancellationToken);
        _buffer = result.Buffer;
        return result;
    }

    public override bool TryRead(out ReadResult result)
    {
        ThrowIfRefused();
        if (!_transport.Input.TryRead(out result))
            return false;
        _buffer = result.Buffer;
        return true;
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        var (used, seen) = _buffer.IsEmpty ? (0, 0) : (_buffer.Slice(0, consumed).Length, _buffer.Slice(0, examined).Length);
        _buffer = default;
        _transport.Input.AdvanceTo(consumed, examined);
        // Kestrel also reads the rest of a body after its request.
        if (_isInRequest || _bodyLeft > 0)
        {
            _bodyLeft -= used;
            return;
        }

        var length = Math.Min(HeadLength + seen, LongestHead);
        HeadLength = Math.Min(HeadLength + used, LongestHead);
        if (length > ShortHead && !(_held ??= memory.BeginForStranger()).TryGrow(HeadMemory.TargetCopies * length))
            connection.Abort(_refusal = new ConnectionAbortedException("The node has no memory for further long request heads."));
    }

    public override void CancelPendingRead() => _transport.Input.CancelPendingRead();

    public override void Complete(Exception? exception = null) => _transport.Input.Complete(exception);

    /// <summary>Stops counting the head for the strangers.</summary>
    public void ReleaseHead()
    {
        _held?.Dispose();
        _held = null;
    }

    public void Dispose() => ReleaseHead();

    /// <summary>Kestrel would otherwise parse the bytes that the aborted connection has received already.</summary>
    private void ThrowIfRefused()
    {
        if (_refusal is not null)
            throw _refusal;
    }

    private async Task ServeAsync(HttpContext context, RequestDelegate next)
    {
        (_isInRequest, _bodyLeft) = (true, context.Request.ContentLength ?? 0);
        if (HeadMemory.TargetLengthOf(context) > ShortTarget)
            context.Response.Headers.Connection = "close";
        try
        {
            await next(context);
        }
        finally
        {
            ReleaseHead();
            (HeadLength, _isInRequest) = (0, false);
        }
    }
}
