using System.Net;
using System.Net.Sockets;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Harness;

/// <summary>
/// Ports for nodes that listen later, or stop and return. Each port is used once per process. They lie below the system's range of
/// automatic ports, so that no other program gets one before the node uses it. Thread-safe.
/// </summary>
/// <remarks>
/// Test processes that run at the same time share no port, even while a node is stopped: a process takes its ports from blocks, and owns a
/// block by listening at the first port until it ends.
/// </remarks>
public static class FreePorts
{
    private const int First = 12_000, BlockSize = 200, Blocks = 100;

    private static readonly List<TcpListener> Owned = [];
    private static int s_last = First - 1;

    /// <summary>Returns a free port.</summary>
    /// <exception cref="InvalidOperationException">All blocks have an owner.</exception>
    public static int Take()
    {
        if (Ambient.Simulator is Simulator simulator)
            return simulator.Network.TakePort();
        lock (Owned)
        {
            while (true)
            {
                if (++s_last % BlockSize == 0)
                    s_last = OwnBlock() + 1;
                using var listener = TryListen(s_last);
                if (listener is not null)
                    return s_last;
            }
        }
    }

    /// <summary>Returns the first port of a block that had no owner.</summary>
    private static int OwnBlock()
    {
        // Processes that follow each other should not meet the closing connections of the last one.
        var start = Random.Shared.Next(Blocks);
        for (var i = 0; i < Blocks; i++)
        {
            var port = First + ((start + i) % Blocks * BlockSize);
            if (TryListen(port) is not { } listener)
                continue;
            Owned.Add(listener);
            return port;
        }

        throw new InvalidOperationException($"all {Blocks} blocks of ports from {First} are in use");
    }

    private static TcpListener? TryListen(int port)
    {
        var listener = new TcpListener(IPAddress.Loopback, port);
        try
        {
            listener.Start();
            return listener;
        }
        catch (SocketException)
        {
            listener.Dispose();
            return null;
        }
    }
}
