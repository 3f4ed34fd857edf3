using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Loads;

/// <summary>A request with wrong arguments would be refused in each case, and so search nothing.</summary>
[Trait(Tier.Name, Tier.Wide.Machines)]
public sealed class LoadRequestTests : IDisposable
{
    private readonly RealCluster _cluster = new(Directory.CreateTempSubdirectory("raftkv-requests-").FullName, RealCluster.BuiltServer(), nodes: 1);

    public LoadRequestTests() => _cluster.Nodes[0].MoreArguments = ["--request-timeout-ms", $"{Caller.RequestTimeout.TotalMilliseconds}"];

    [Fact]
    public async Task A_node_does_each_request_on_small_data()
    {
        var node = _cluster.Nodes[0];
        var address = WatchedNode.OpenClientPort(node);
        await _cluster.StartAsync();
        var small = new LoadCase { Keys = 4, KeyBytes = 32, ElementBytes = 16, Width = 2 };
        List<string> errors = [];
        foreach (var port in Enum.GetValues<LoadPort>())
        {
            foreach (var (number, request) in LoadCase.RequestsOf(port).Index())
            {
                var kind = request.Kind ?? DataKind.Sets;
                var load = small with { Port = port, Requests = [request], Kind = kind, Elements = kind == DataKind.Strings ? 1 : 3 };
                var tally = new Tally();
                var data = new LoadData(node, tally);
                var tenant = await data.CreateTenantAsync($"{port}-{number}", 4, default);
                await data.BuildAsync(load, tenant, default);
                var built = tally.Done;
                using var caller = await Caller.ConnectAsync(load, node, address, tenant, tally);
                await caller.SendAsync([(request, new Operands(load, 2, 0))], TimeSpan.Zero, default);
                if (tally.Done == built || tally.Errors.Any())
                    errors.Add($"{port} {request.Name}: {tally.Errors.FirstOrDefault()}");
            }
        }

        Assert.True(errors.Count == 0, string.Join('\n', errors));
    }

    /// <summary>A reply in the reactor's batch is no sign that the client has stopped reading, so it is no reason to read far ahead.</summary>
    [Fact]
    public async Task A_small_node_takes_a_long_pipeline_of_a_client_that_reads_its_replies()
    {
        var node = _cluster.Nodes[0];
        var watched = new WatchedNode(_cluster, node, 256, static () => "", static () => { });
        Assert.NotNull(await node.Process!.Ready);
        var tally = new Tally();
        var data = new LoadData(node, tally);
        await data.WriteBallastAsync(128, await data.CreateTenantAsync("shop", 1, default), default);
        await watched.KillAsync();
        Assert.Equal(4 * 128, tally.Done);
    }

    public void Dispose()
    {
        _cluster.Dispose();
        Directory.Delete(_cluster.Directory, recursive: true);
    }
}
