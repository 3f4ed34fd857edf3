using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Peers;

/// <summary>A Redis that syncs its log before each reply, alone or with replicas that do the same and for which each write waits.</summary>
/// <param name="name">Name of the peer.</param>
/// <param name="replicas">Number of replicas.</param>
internal sealed class RedisPeer(string name, int replicas) : RespPeer(name)
{
    private int _port;

    /// <summary>Ports of the primary and its replicas; null for free ones.</summary>
    public int[]? Ports { get; init; }

    /// <inheritdoc/>
    public override string Description => replicas == 0
        ? "one server, appendfsync always; a write is on its disk when it is acknowledged"
        : $"a primary and {replicas} replicas, appendfsync always; each SET or pipeline of them is followed by WAIT {replicas} 0, and counts "
            + $"when all have it; no failover";

    /// <inheritdoc/>
    public override TimeSpan WarmUp => TimeSpan.FromSeconds(1);

    /// <inheritdoc/>
    public override async Task StartAsync(string directory, CancellationToken cancellation)
    {
        var program = NotInstalledException.Find("redis-server");
        var ports = Ports ?? LoopbackPorts.Free(1 + replicas);
        _port = ports[0];
        foreach (var port in ports)
        {
            var data = Directory.CreateDirectory(Path.Combine(directory, $"{port}")).FullName;
            var primary = port == _port ? "" : $"--replicaof 127.0.0.1 {_port}";
            Start(directory, $"redis-{port}", program,
                $"--port {port} --bind 127.0.0.1 --dir \"{data}\" --appendonly yes --appendfsync always --save \"\" "
                + $"--repl-diskless-sync-delay 0 {primary}");
        }

        // Wait for online replicas: one that still loads the primary's snapshot acknowledges nothing.
        await UntilAsync("Redis answers, and its replicas are online",
            async () => (await DescribeReplicationAsync(cancellation))?.Split("state=online").Length == 1 + replicas, cancellation);
    }

    /// <inheritdoc/>
    public override Task<LoadOptions> AtLeaderAsync(LoadOptions load, CancellationToken cancellation) =>
        Task.FromResult(load with { EndPoints = [new DnsEndPoint("127.0.0.1", _port)], WaitReplicas = load.Mix == Mix.Set ? replicas : 0 });

    /// <summary>Returns the reply to <c>INFO replication</c>; null if no server listens.</summary>
    private async Task<string?> DescribeReplicationAsync(CancellationToken cancellation)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            await socket.ConnectAsync("127.0.0.1", _port, cancellation);
            await socket.SendAsync("INFO replication\r\n"u8.ToArray(), cancellation);
            var answer = new byte[4096];
            return Encoding.ASCII.GetString(answer, 0, await socket.ReceiveAsync(answer, cancellation));
        }
        catch (SocketException)
        {
            return null;
        }
    }
}
