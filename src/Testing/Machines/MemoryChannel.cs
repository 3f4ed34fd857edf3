using System.Threading.Channels;
using RaftKv.Engine;
using RaftKv.Hosting.Remote;

namespace RaftKv.Testing.Machines;

/// <summary>One end of a connection between a client and a node in the same process.</summary>
/// <param name="isSilent">Returns true while the frames have to wait, as those of a paused node do.</param>
internal sealed class MemoryChannel(Func<bool> isSilent) : IFrameChannel
{
    private readonly Channel<(ClientFrame Type, byte[] Payload)> _received = Ambient.CreateChannel<(ClientFrame, byte[])>();
    private MemoryChannel _other = null!;
    private IFrameReceiver _receiver = null!;
    private volatile bool _isClosed;

    public static (MemoryChannel Client, MemoryChannel Node) Connect(Func<bool> isSilent)
    {
        var client = new MemoryChannel(isSilent);
        client._other = new MemoryChannel(isSilent) { _other = client };
        return (client, client._other);
    }

    public void Start(IFrameReceiver receiver)
    {
        _receiver = receiver;
        Ambient.Post(static channel => _ = channel.ReceiveAsync(), this);
    }

    public void Send(ClientFrame type, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body = default) =>
        _other._received.Writer.TryWrite((type, [.. head, .. body]));

    public void Close()
    {
        _isClosed = true;
        _received.Writer.TryComplete();
        _other._received.Writer.TryComplete();
    }

    private async Task ReceiveAsync()
    {
        var delivering = DeliverAsync();
        await delivering.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Close();
        _receiver.OnClosed(delivering.Exception?.InnerException);
    }

    private async Task DeliverAsync()
    {
        await foreach (var (type, payload) in _received.Reader.ReadAllAsync().ConfigureAwait(false))
        {
            while (!_isClosed && (isSilent() || !_receiver.TryAdmit(payload.Length)))
                await Task.Delay(TimeSpan.FromMilliseconds(1), Ambient.Time).ConfigureAwait(false);
            if (_isClosed)
                return;
            _receiver.OnHeard();
            _receiver.OnFrame(type, payload);
        }
    }
}
