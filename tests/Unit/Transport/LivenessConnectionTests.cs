using System.Net.Sockets;
using RaftKv.Consensus.Transport;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Transport.RawPeer;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>
/// The liveness connection, which ends first when a process is killed:
/// <see cref="Consensus.Transport.Liveness.LivenessConnection"/>.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LivenessConnectionTests : IAsyncLifetime, IDisposable
{
    private readonly TestNode _node = new(2);
    private Socket _peer = null!;
    private byte[] _number = null!;

    public Task InitializeAsync()
    {
        TestNode.Start(_node);
        _node.SetPeer(1, 1);
        return MeetAsync(process: 70);
    }

    public Task DisposeAsync() => _node.DisposeAsync().AsTask();

    public void Dispose() => _peer.Dispose();

    [Fact]
    public async Task A_peer_is_lost_when_its_liveness_connection_ends()
    {
        using (var liveness = await ConnectAsync(_node))
        {
            await SendAsync(liveness, FrameHeader.Frame(FrameType.LivenessConnection, Payload(_number, 1)));
            await Wait.UntilAsync(() => _node.Transport.PendingHandshakes == 0);
            _node.Handler.ExpectNothingMore();
        }

        await _node.Handler.ExpectAsync("disconnected 1");
        await _node.Logger.ExpectAsync("Warning: lost the connection to ", "its process seems to have ended");
        await ReadToEndAsync(_peer);
    }

    /// <summary>A proxy may close silent connections. That may cost one connection, but not one again and again.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_process_that_was_reported_as_ended_by_mistake_is_not_lost_again(bool isAnother)
    {
        for (var i = 0; i < 2; i++)
        {
            using (var liveness = await ConnectAsync(_node))
            {
                await SendAsync(liveness, FrameHeader.Frame(FrameType.LivenessConnection, Payload(_number, 1)));
                liveness.Shutdown(SocketShutdown.Send);
                await ReadToEndAsync(liveness);
            }

            if (i == 0)
            {
                await _node.Handler.ExpectAsync("disconnected 1");
                _peer.Dispose();
                await MeetAsync(process: isAnother ? 71UL : 70);
            }
        }

        if (!isAnother)
            await SendAsync(_peer, FrameHeader.Frame(FrameType.Data, "here"u8));
        await _node.Handler.ExpectAsync(isAnother ? "disconnected 1" : "frame 1: here");
    }

    /// <summary>Attempts of an unknown client, of another node, and for a connection that was replaced.</summary>
    [Fact]
    public async Task A_client_that_does_not_know_the_number_of_a_connection_cannot_close_it()
    {
        byte[] other = [.. _number];
        other[0] ^= 1;
        foreach (var payload in new byte[][] { Payload(other, 1), Payload(_number, 3), _number, [] })
        {
            using var stranger = await ConnectAsync(_node);
            await SendAsync(stranger, FrameHeader.Frame(FrameType.LivenessConnection, payload));
            await ReadToEndAsync(stranger);
        }

        await SendAsync(_peer, FrameHeader.Frame(FrameType.Data, "here"u8));
        await _node.Handler.ExpectAsync("frame 1: here");
    }

    [Fact]
    public async Task A_liveness_connection_ends_with_its_connection()
    {
        using var liveness = await ConnectAsync(_node);
        await SendAsync(liveness, FrameHeader.Frame(FrameType.LivenessConnection, Payload(_number, 1)));
        _peer.Dispose();
        await _node.Handler.ExpectAsync("disconnected 1");
        await ReadToEndAsync(liveness);
    }

    [Fact]
    public async Task A_node_opens_one_liveness_connection_on_request()
    {
        await using var one = new TestNode(1);
        using var listener = new TcpListener(System.Net.IPAddress.Loopback, 0);
        listener.Start();
        TestNode.Start(one);
        one.SetPeer(2, ((System.Net.IPEndPoint)listener.LocalEndpoint).Port);
        using var dialled = await listener.AcceptSocketAsync();
        await ReceiveAsync(dialled, FrameType.Hello);
        await SendAsync(dialled, FrameHeader.Frame(FrameType.Welcome, Hello(one, from: 2)));
        await ReceiveAsync(dialled, FrameType.Ready);
        await one.Handler.ExpectAsync("connected 2");
        await SendAsync(dialled, FrameHeader.Frame(FrameType.LivenessConnection, Payload(_number, 70)));
        using var liveness = await listener.AcceptSocketAsync();
        Assert.Equal(Payload(_number, 1), await ReceiveAsync(liveness, FrameType.LivenessConnection));
        await SendAsync(dialled, FrameHeader.Frame(FrameType.LivenessConnection, Payload(_number, 70)));
        await one.Handler.ExpectAsync("disconnected 2");
    }

    private async Task MeetAsync(ulong process)
    {
        _peer = await ConnectAsync(_node);
        await ShakeHandsAsync(_peer, _node);
        await _node.Handler.ExpectAsync("connected 1");
        _number = (await ReceiveAsync(_peer, FrameType.LivenessConnection))[..8];
        await SendAsync(_peer, FrameHeader.Frame(FrameType.LivenessConnection, Payload(new byte[8], process)));
        await SendAsync(_peer, FrameHeader.Frame(FrameType.Data, "here I am"u8));
        await _node.Handler.ExpectAsync("frame 1: here I am");
    }

    private static byte[] Payload(byte[] number, ulong sender) => [.. number, .. BitConverter.GetBytes(sender)];
}
