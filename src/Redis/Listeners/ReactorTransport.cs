using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;

namespace RaftKv.Redis.Listeners;

/// <summary>
/// Accepts connections and distributes them over the node's reactors. So the thread that owns the data receives,
/// executes and answers requests.
/// </summary>
internal sealed class ReactorTransport(IReadOnlyList<Reactor> reactors, int backlog) : IConnectionListenerFactory
{
    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        var socket = SocketTransportOptions.CreateDefaultBoundListenSocket(endpoint);
        try
        {
            socket.Listen(backlog);
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            socket.Dispose();
            throw new AddressInUseException(e.Message, e);
        }

        return ValueTask.FromResult<IConnectionListener>(new Listener(socket, reactors));
    }

    private sealed class Listener(Socket socket, IReadOnlyList<Reactor> reactors) : IConnectionListener
    {
        private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromMilliseconds(100);

        private uint _next;

        public EndPoint EndPoint { get; } = socket.LocalEndPoint!;

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            while (true)
            {
                Socket accepted;
                try
                {
                    accepted = await socket.AcceptAsync(cancellationToken);
                }
                catch (Exception e) when (e is ObjectDisposedException or SocketException { SocketErrorCode: SocketError.OperationAborted })
                {
                    return null;
                }
                catch (SocketException e)
                {
                    // The client is gone, or the process has no free descriptor. In the second case an immediate retry
                    // would only use the processor.
                    DescriptorReserve.Update();
                    if (e.SocketErrorCode != SocketError.ConnectionReset)
                        await Task.Delay(PauseAfterFailure, cancellationToken);
                    continue;
                }

                try
                {
                    return new Connection(accepted, reactors[(int)(_next++ % (uint)reactors.Count)]);
                }
                catch (Exception e) when (e is SocketException or ObjectDisposedException or System.ComponentModel.Win32Exception)
                {
                    // The client is gone, or the node has stopped.
                    accepted.Dispose();
                }
            }
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default)
        {
            socket.Dispose();
            return default;
        }

        public ValueTask DisposeAsync() => UnbindAsync();
    }

    private sealed class Connection : ConnectionContext, IDuplexPipe
    {
        private readonly ReactorSocket _socket;
        private readonly SocketInput _input = new();
        private readonly SocketOutput _output = new();

        public Connection(Socket socket, Reactor reactor)
        {
            socket.NoDelay = true;
            ClientKeepAlive.Enable(socket);
            (LocalEndPoint, RemoteEndPoint) = (socket.LocalEndPoint, socket.RemoteEndPoint);
            _socket = new ReactorSocket(reactor, socket, _input.OnReadable, _output.OnWritable);
            _input.Socket = _output.Socket = _socket;
            Transport = this;
            Features.Set(_socket);
        }

        public override string ConnectionId { get; set; } = "";

        public override IFeatureCollection Features { get; } = new FeatureCollection();

        public override IDictionary<object, object?> Items { get; set; } = new Dictionary<object, object?>();

        public override IDuplexPipe Transport { get; set; }

        public PipeReader Input => _input;

        public PipeWriter Output => _output;

        public override void Abort(ConnectionAbortedException abortReason) => _socket.Dispose();

        public override ValueTask DisposeAsync()
        {
            _socket.Dispose();
            return base.DisposeAsync();
        }
    }
}
