using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>The process of a node that has found its cluster by a search, after its removal.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public class RemovedNodeTests
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    [SkippableFact]
    public async Task It_disconnects_its_clients_and_answers_only_probes_until_it_is_stopped()
    {
        using var bench = await Bench.StartAsync(1);
        var (member, data) = (bench.Cluster.Nodes[0], Path.Combine(bench.Cluster.Directory, "leaving"));
        var (peers, resp, web) = ($"127.0.0.1:{FreePorts.Take()}", FreePorts.Take(), $"127.0.0.1:{FreePorts.Take()}");
        using var leaving = ServerProcess.Start(RealCluster.BuiltServer(),
            ["serve", "--id", "leaving", "--data", data, "--listen", peers, "--join", $"127.0.0.1:{member.PeerPort},{peers}",
                "--resp", $"127.0.0.1:{resp}", "--http", web], $"{data}.log");
        Assert.NotNull(await leaving.Ready.WaitAsync(Patience));
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, resp);
        using var http = new HttpClient { Timeout = Patience };
        (await http.DeleteAsync(new Uri($"http://127.0.0.1:{member.HttpPort}/v1/nodes/leaving"))).EnsureSuccessStatusCode();

        Assert.Equal(0, await client.GetStream().ReadAsync(new byte[1]).AsTask().WaitAsync(Patience));
        Assert.True(await RealTime.Until(async () => await StatusOfAsync("/v1/cluster") == 503, Patience));
        Assert.Equal((200, 503), (await StatusOfAsync("/healthz"), await StatusOfAsync("/readyz")));
        using var late = new TcpClient();
        await Assert.ThrowsAsync<SocketException>(() => late.ConnectAsync(IPAddress.Loopback, resp));
        Assert.Equal(0, await leaving.TerminateAsync(Patience));

        async Task<int> StatusOfAsync(string path)
        {
            try
            {
                using var answer = await http.GetAsync(new Uri($"http://{web}{path}"));
                return (int)answer.StatusCode;
            }
            catch (HttpRequestException)
            {
                return 0;
            }
        }
    }
}
