using System.Runtime.InteropServices;
using RaftKv.Engine.Kernel;

namespace RaftKv.Engine.Sockets;

/// <summary>
/// Receives from many sockets, or sends to many, in one system call. Where system calls are expensive, as on many virtual
/// machines, this halves the cost of small requests and replies. For one thread.
/// </summary>
/// <remarks>
/// Invariant: a socket that is closed while it is in the batch keeps its descriptor until the batch has run, so that no other
/// socket gets its data (<c>SocketBatchTests</c>).
/// </remarks>
internal sealed unsafe class SocketBatch : IDisposable
{
    private const int DontWait = 0x40, NoSignal = 0x4000; // MSG_DONTWAIT, MSG_NOSIGNAL
    private const int Interrupted = 4, WouldBlock = 11, NoBuffers = 105;

    private readonly Uring _ring;
    private readonly byte _operation;
    private readonly ReactorSocket[] _sockets;
    private readonly int[] _starts;
    private int _capacity;
    private byte* _bytes;

    private SocketBatch(Uring ring, byte operation, int sockets, int bytes)
    {
        (_ring, _operation, _sockets, _starts, _capacity) = (ring, operation, new ReactorSocket[sockets], new int[sockets + 1], bytes);
        _bytes = (byte*)NativeMemory.Alloc((nuint)bytes);
    }

    public int Count { get; private set; }

    /// <summary>Creates a batch that receives. Returns null if the system has no io_uring or forbids it.</summary>
    /// <param name="sockets">Maximum number of sockets, a power of two.</param>
    /// <param name="bytes">Total buffer size.</param>
    public static SocketBatch? TryCreateReceiver(int sockets, int bytes) => TryCreate(Uring.Receive, sockets, bytes);

    /// <summary>Creates a batch that sends; see <see cref="TryCreateReceiver"/>.</summary>
    public static SocketBatch? TryCreateSender(int sockets, int bytes) => TryCreate(Uring.Send, sockets, bytes);

    /// <summary>Adds a socket to the batch. Returns false if the batch is full or the socket is closed.</summary>
    /// <param name="socket">A socket that is not in the batch yet.</param>
    /// <param name="length">Maximum number of bytes to receive, or number of bytes to send.</param>
    /// <param name="bytes">Receives the buffer for the bytes to send.</param>
    public bool TryAdd(ReactorSocket socket, int length, out Span<byte> bytes)
    {
        var start = _starts[Count];
        bytes = default;
        if (Count == _sockets.Length || length > _capacity - start || !socket.TryAddReference())
            return false;
        bytes = new Span<byte>(_bytes + start, length);
        _ring.Add(new Uring.Request
        {
            Operation = _operation, File = socket.Descriptor, Buffer = (ulong)(_bytes + start), Length = (uint)length,
            Flags = DontWait | NoSignal, Tag = Count
        });
        _sockets[Count++] = socket;
        _starts[Count] = start + length;
        return true;
    }

    /// <summary>Runs the batch. Each socket has its result when the method returns; callbacks follow later.</summary>
    public void Run()
    {
        if (Count == 0)
            return;
        var taken = _ring.Submit(wait: true);
        for (var i = taken; i < Count; i++)
            CompleteRequest(i, -WouldBlock);
        while (taken > 0)
        {
            if (!_ring.TryReadResult(wait: true, out var tag, out var result))
                continue;
            // A refused request is repeated without the batch, which reports the error.
            CompleteRequest((int)tag, result == -Interrupted || KernelCall.IsRefusal(-result) ? -WouldBlock : result);
            taken--;
        }

        Array.Clear(_sockets, 0, Count);
        Count = 0;
    }

    /// <summary>Runs the pending requests and closes the batch. No socket can be added afterwards.</summary>
    public void Dispose()
    {
        Run();
        _ring.Dispose();
        NativeMemory.Free(_bytes);
        _bytes = null;
        _capacity = 0;
    }

    private static SocketBatch? TryCreate(byte operation, int sockets, int bytes) =>
        Uring.TryCreate(sockets) is { } ring ? new SocketBatch(ring, operation, sockets, bytes) : null;

    private void CompleteRequest(int number, int result)
    {
        var socket = _sockets[number];
        socket.ReleaseReference();
        try
        {
            if (_operation == Uring.Send)
                socket.OnSent(result);
            else
                socket.OnReceived(new(_bytes + _starts[number], Math.Max(0, result)), result, _starts[number + 1] - _starts[number]);
        }
        catch (Exception e) when (FullHeap.TryReport(e))
        {
            // The batch must go on, or its results would reach the sockets of the next one.
            socket.OnReceived([], -NoBuffers, 0);
        }
    }
}
