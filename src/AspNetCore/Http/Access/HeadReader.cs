using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using RaftKv.Engine.Budgets;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// The input of an HTTP/1.1 connection, behind TLS. It measures each request head while Kestrel reads it. A long one counts for the strangers
/// in <see cref="HeadMemory"/> until its owner is known. If they have their share, a head that needs a further read ends the connection.
/// </summary>
/// <remarks>Invariant: a head that has arrived is served or answered, and no body counts as a head (<c>CrowdedPortTests</c>).</remarks>
internal sealed class HeadReader(ConnectionContext connection, HeadMemory memory) : PipeReader, IDuplexPipe, IDisposable
{
    /// <summary>Longest head that strangers cannot keep from being read.</summary>
    private const int ShortHead = 16 << 10;

    /// <summary>Longest target after which a connection stays open. Kestrel keeps the latest target of an idle connection.</summary>
    private const int ShortTarget = 8 << 10;

    /// <summary>Kestrel's limits for line and headers. More bytes are empty lines before a request, which it does not keep.</summary>
    private const int LongestHead = (256 + 32) << 10;

    private readonly IDuplexPipe _transport = connection.Transport;
    private ReadOnlySequence<byte> _buffer;
    private MemoryAccount.Allotment? _held;
    private bool _lacksRoom;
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

        // Only a complete line is parsed, and so copied.
        var unparsed = seen - used;
        HeadLength = Math.Min(HeadLength + used, LongestHead);
        _lacksRoom = HeadLength + unparsed > ShortHead
            && !(_held ??= memory.BeginForStranger()).TryGrow((HeadMemory.TargetCopies * HeadLength) + unparsed);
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

    private static bool HasUnreadChunks(HttpRequest request) => request.Headers.TransferEncoding.Count > 0 && !request.CheckTrailersAvailable();

    /// <summary>The end of unread chunks is unknown here, so the next head could not be measured.</summary>
    private static Task CloseAfterUnreadChunks(object state)
    {
        if (state is HttpContext context && HasUnreadChunks(context.Request))
            context.Response.Headers.Connection = "close";
        return Task.CompletedTask;
    }

    private void ThrowIfRefused()
    {
        if (!_lacksRoom)
            return;
        var refusal = new ConnectionAbortedException("The node has no memory for further long request heads.");
        connection.Abort(refusal);
        throw refusal;
    }

    private async Task ServeAsync(HttpContext context, RequestDelegate next)
    {
        (_isInRequest, _lacksRoom, _bodyLeft) = (true, false, context.Request.ContentLength ?? 0);
        if (HasUnreadChunks(context.Request))
            context.Response.OnStarting(CloseAfterUnreadChunks, context);
        if (HeadMemory.TargetLengthOf(context) > ShortTarget)
            context.Response.Headers.Connection = "close";
        try
        {
            await next(context);
        }
        finally
        {
            ReleaseHead();
            if (HasUnreadChunks(context.Request))
                _bodyLeft = long.MaxValue;
            else if (context.Request.Headers.TransferEncoding.Count > 0 && !_buffer.IsEmpty)
                _bodyLeft = 1; // Kestrel has parsed the last chunk, but consumes its buffer only when all data in it is read.
            (HeadLength, _isInRequest) = (0, false);
        }
    }
}
