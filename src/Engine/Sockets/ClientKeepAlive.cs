using System.Net.Sockets;

namespace RaftKv.Engine.Sockets;

/// <summary>TCP keep-alive for clients. The kernel ends an idle connection two minutes after the last packet of a lost machine.</summary>
public static class ClientKeepAlive
{
    /// <summary>Idle time before the first probe, in seconds.</summary>
    public const int IdleSeconds = 60;

    private const int IntervalSeconds = 10, Probes = 6;

    /// <summary>Enables the probes on an accepted socket.</summary>
    public static void Enable(Socket socket)
    {
        try
        {
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, IdleSeconds);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, IntervalSeconds);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, Probes);
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The client is gone, or the system lacks an option and uses its own times.
        }
    }
}
