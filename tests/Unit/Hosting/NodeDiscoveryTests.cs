using System.Net;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Nodes with real files and sockets whose option Join is a list or a DNS name.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class NodeDiscoveryTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-discovery-").FullName;
    private readonly string[] _addresses = [.. Enumerable.Range(0, 4).Select(_ => $"127.0.0.1:{FreePorts.Take()}")];

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Fact]
    public async Task Three_nodes_create_a_cluster_and_a_lost_or_removed_node_returns_as_a_new_member()
    {
        var nodes = await Task.WhenAll(Enumerable.Range(0, 4).Select(i => RaftKvNode.StartAsync(Options(i)))).WaitAsync(Patience);
        try
        {
            await Task.WhenAll(nodes.Select(n => n.FirstReady)).WaitAsync(Patience);
            Assert.All(nodes, node => Assert.Equal("n0,n1,n2", node.Running.Open.Own.Current.Founders));
            var founder = nodes[1].Running.Open.Own.Current.Incarnation;
            Assert.Equal((true, false), (await IsFounderAsync(nodes[0], "n1", founder), await IsFounderAsync(nodes[0], "n1", founder + 2)));
            await TestCluster.PutAsync(nodes[0], "k", "v");

            await nodes[0].StopAsync();
            Directory.Delete(Options(0).DataDirectory, recursive: true);
            nodes[0] = await RaftKvNode.StartAsync(Options(0)).WaitAsync(Patience);
            Assert.True(nodes[0].Running.Number > 4);
            Assert.Equal("v", await TestCluster.GetAsync(nodes[0], "k"));

            await Wait.UntilAsync(() => nodes[1].Runtime.IsConnected(nodes[3].Running.Number));
            await RemoveAsync(nodes[1], "n3").WaitAsync(Patience);
            Assert.Contains("was removed", await nodes[3].Failure.WaitAsync(Patience), StringComparison.Ordinal);
            Assert.True(nodes[3].Lifecycle.AwaitsStop);
            Assert.Equal(HealthStatus.Degraded, (await HealthCheckTests.CheckAsync(nodes[3])).Status);
            await nodes[3].StopAsync();
            nodes[3] = await RaftKvNode.StartAsync(Options(3)).WaitAsync(Patience);
            Assert.True(nodes[3].Running.Number > nodes[0].Running.Number);
            Assert.Equal("v", await TestCluster.GetAsync(nodes[3], "k"));
        }
        finally
        {
            await Task.WhenAll(nodes.Select(n => n.DisposeAsync().AsTask()));
        }
    }

    [Fact]
    public async Task A_removed_founder_joins_the_nodes_that_have_its_cluster_although_its_list_lacks_them()
    {
        await using var founder = await StartAloneAsync();
        await TestCluster.PutAsync(founder, "k", "v");
        await using var heir = await RaftKvNode.StartAsync(Options(1)).WaitAsync(Patience);
        await heir.FirstReady.WaitAsync(Patience);
        await RemoveAsync(heir, "n0").WaitAsync(Patience);
        await founder.Failure.WaitAsync(Patience);
        await founder.StopAsync();
        await using var back = await StartAloneAsync();
        Assert.Equal("v", await TestCluster.GetAsync(back, "k"));
    }

    [Fact]
    public async Task Members_find_each_other_after_all_addresses_have_changed()
    {
        // Any change makes the catalogue hold the addresses.
        await RunAsync(node => node.Members.Records.ChangeAsync(record => record with { }, default));
        for (var i = 0; i < 3; i++)
            _addresses[i] = $"127.0.0.1:{FreePorts.Take()}";
        await RunAsync(node => node.AwaitMembersAsync(all => all.Where(m => m.Alive).Select(m => m.Address).SequenceEqual(_addresses[..3])));

        async Task RunAsync(Func<RaftKvNode, Task> use)
        {
            var nodes = await Task.WhenAll(Enumerable.Range(0, 3).Select(i => RaftKvNode.StartAsync(Options(i)))).WaitAsync(Patience);
            try
            {
                await Task.WhenAll(nodes.Select(n => n.FirstReady)).WaitAsync(Patience);
                await use(nodes[0]);
            }
            finally
            {
                await Task.WhenAll(nodes.Select(n => n.DisposeAsync().AsTask()));
            }
        }
    }

    [Fact]
    public async Task An_old_copy_of_a_member_stops_and_does_not_change_its_address()
    {
        await using var founder = await StartAloneAsync();
        var starts = Path.Combine(Options(1).DataDirectory, "starts");
        await RunMemberAsync();
        var old = await File.ReadAllBytesAsync(starts);
        await RunMemberAsync();
        await File.WriteAllBytesAsync(starts, old);
        var moved = Options(1);
        moved.Members = [new("n1", _addresses[3])];
        await using var copy = await RaftKvNode.StartAsync(moved).WaitAsync(Patience);
        Assert.Contains("restored from an older copy", await copy.Failure.WaitAsync(Patience), StringComparison.Ordinal);
        Assert.Equal(_addresses[1], (await founder.Members.ListAsync())[1].Address);
        Assert.Equal(_addresses[1], founder.Runtime.Members.Find("n1")!.Address);

        async Task RunMemberAsync()
        {
            await using var member = await RaftKvNode.StartAsync(Options(1)).WaitAsync(Patience);
            await member.FirstReady.WaitAsync(Patience);
        }
    }

    [Fact]
    public async Task A_node_names_no_addresses_to_a_member_that_knows_another_directory_or_process_by_its_number()
    {
        await using var before = await StartAloneAsync();
        var known = PeerMemory.Of(1, before.Running.Open) with { IsConnected = false };
        await before.StopAsync();
        await using var node = await StartAloneAsync();
        var request = new JoinRequest("n1", "", MemberOf: node.Running.Open.Own.Current.Cluster, Number: 2);
        Assert.NotNull((await AskAsync(node, request with { Remembered = known })).Sender);
        PeerMemory[] others = [known with { Incarnation = 2 }, known with { Start = new(1, 2) }, known with { IsConnected = true }];
        foreach (var other in others)
            Assert.True(await AskAsync(node, request with { Remembered = other }) is { Sender: null, Members: null });
    }

    [Fact]
    public async Task One_expected_node_creates_a_cluster_alone_which_refuses_another_cluster_name()
    {
        await using var node = await StartAloneAsync();
        var other = Options(1);
        other.ClusterName = "other";
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(other).WaitAsync(Patience));
        Assert.EndsWith("this cluster has no name, not 'other' as expected", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_with_the_name_of_a_running_member_fails_unless_it_has_its_address()
    {
        await using var node = await StartAloneAsync();
        var twin = Options(1);
        (twin.NodeName, twin.Members) = ("n0", [new("n0", _addresses[1])]);
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(twin).WaitAsync(Patience));
        Assert.EndsWith("the cluster has a running node n0: choose another name", refusal.Message, StringComparison.Ordinal);

        Assert.NotNull((await AskAsync(node, JoinRequest.ForSearch(new("n0", _addresses[1]), 0))).Refusal);
        Assert.Null((await AskAsync(node, JoinRequest.ForSearch(new("n0", _addresses[0]), 0))).Refusal);
        Assert.True((await AskAsync(node, new("n0", _addresses[1], Level: FeatureLevel.Current))).IsFinal);
        Assert.True(await AskAsync(node, new("n0", _addresses[0], Level: FeatureLevel.Current)) is { Refusal: not null, IsFinal: false });
    }

    [Fact]
    public async Task A_node_below_the_level_of_the_cluster_fails()
    {
        await using var node = await StartAloneAsync();
        await Wait.UntilAsync(() => node.Runtime.Versions.ClusterLevel == FeatureLevel.Current);
        node.Runtime.Versions.ClusterLevel = FeatureLevel.Current + 1;
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(Options(1)).WaitAsync(Patience));
        Assert.EndsWith("start the node with a later version of RaftKv", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>
    /// Without an incarnation, the record is that of a draining node that was replaced, or of an earlier version. With another one, it is that
    /// of a cluster that was created again.
    /// </summary>
    [Theory]
    [InlineData(0UL)]
    [InlineData(2UL)]
    public async Task A_former_member_keeps_a_directory_that_the_cluster_has_not_emptied(ulong emptied)
    {
        await using var node = await StartAloneAsync();
        var record = new MembersRecord(2, [new(2, "n0", _addresses[1])], [new(1, "n0", _addresses[0], Drains: true, EmptiedIncarnation: emptied)]);
        var catalogue = new Tenant(node.Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Patience);
        // The node can stop before it answers.
        await Task.WhenAny(catalogue.PutAsync(CatalogueKeys.Members, record.Write()).AsTask());
        Assert.Contains("was removed", await node.Failure.WaitAsync(Patience), StringComparison.Ordinal);
        Assert.NotNull(DataDirectory.Identify(new PhysicalFileSystem(), Options(0).DataDirectory));
    }

    [Theory]
    [InlineData(null, true)]
    [InlineData("10.0.0.1", false)]
    public void The_number_in_a_name_is_an_ordinal_only_in_Kubernetes(string? kubernetes, bool canFound)
    {
        var options = new RaftKvOptions { NodeName = "node-3", Join = "dns:nodes:7001" }.Copy();
        var candidate = ClusterEntry.CandidateOf(options, options.Members[0].Address, v => v == "KUBERNETES_SERVICE_HOST" ? kubernetes : null);
        Assert.Equal(canFound, candidate.CanFound);
    }

    [Fact]
    public async Task A_node_with_a_wrong_secret_names_it_as_the_reason_to_wait()
    {
        RaftKvOptions WithSecret(int i)
        {
            var options = Options(i);
            File.WriteAllText(options.ClusterSecretFile = Path.Combine(_home, $"secret{i}"), new string((char)('a' + i), 64));
            return options;
        }

        await using var node = await StartAloneAsync(WithSecret(0));
        await using var other = new RaftKvNode(WithSecret(1));
        _ = other.Lifecycle.OpenAsync(NullLoggerFactory.Instance, CancellationToken.None);
        await Wait.UntilAsync(
            () => other.DescribeReadiness().Reason!.Contains("another cluster secret", StringComparison.Ordinal));
    }

    [Fact]
    public async Task An_application_starts_and_stops_while_its_node_waits_for_others()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        var wanted = Options(0);
        builder.Services.AddRaftKv(o =>
            (o.NodeName, o.DataDirectory, o.Members, o.Join) = (wanted.NodeName, wanted.DataDirectory, wanted.Members, wanted.Join));
        using var host = builder.Build();
        await host.StartAsync().WaitAsync(Patience);
        var node = host.Services.GetRequiredService<RaftKvNode>();
        await Wait.UntilAsync(() => node.DescribeReadiness().Reason!.Contains(_addresses[2], StringComparison.Ordinal));
        await host.StopAsync().WaitAsync(Patience);
        Assert.Equal("this node has stopped", node.DescribeReadiness().Reason);
    }

    [Fact]
    public void A_node_under_a_DNS_name_has_a_default_address()
    {
        var pod = new RaftKvOptions { NodeName = "kv-0", Join = "dns:nodes:7001" };
        pod.Validate();
        Assert.Equal(("kv-0.nodes:7001", "*:7001"), (Assert.Single(pod.Copy().Members).Address, pod.Copy().ListenAddress));
        pod.ListenAddress = "10.0.0.1:7002";
        Assert.Equal("10.0.0.1:7002", Assert.Single(pod.Copy().Members).Address);
        Assert.Throws<ArgumentException>(new RaftKvOptions { NodeName = "n1", Join = "a:1,b:1" }.Validate);
        Assert.Throws<ArgumentException>(new RaftKvOptions { Join = "dns:nodes:7001" }.Validate);
    }

    [Theory]
    [InlineData("dns:7001", false)]
    [InlineData("dns:dns:7001", true)]
    [InlineData("dns:7001, [::1]:7001", true)]
    [InlineData("dns:nodes", null)]
    [InlineData("dns::7001", null)]
    [InlineData("a:1,", null)]
    [InlineData("a:1,dns:nodes:7001", null)]
    public void Join_is_an_address_a_DNS_name_or_a_list(string join, bool? searches)
    {
        if (searches is null)
            Assert.StartsWith("Join: ", Assert.Throws<ArgumentException>(() => new RaftKvOptions { Join = join }).Message, StringComparison.Ordinal);
        else
            Assert.Equal(searches, new RaftKvOptions { Join = join }.SearchesCluster);
    }

    [Fact]
    public void A_node_that_can_create_a_cluster_beyond_this_machine_needs_a_secret()
    {
        var refusal = Assert.Throws<RaftKvStartException>(() =>
            PeerPort.OpenSecurity(Options(0), new(IPAddress.Any, 7001), new PhysicalFileSystem(), NullLogger.Instance));
        Assert.Contains("--cluster-secret", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>Asks as a founder does that was stopped before its identity became final.</summary>
    private static async Task<bool> IsFounderAsync(RaftKvNode member, string name, ulong incarnation) =>
        (await AskAsync(member, JoinRequest.ForSearch(new(name, "127.0.0.1:1"), incarnation))).IsFounder;

    private static async Task<JoinAnswer> AskAsync(RaftKvNode member, JoinRequest request)
    {
        var answer = await member.Members.Admission.AnswerAsync(ClusterMessages.Serialize(request), null, CancellationToken.None);
        return JsonSerializer.Deserialize(answer, ClusterMessages.Default.JoinAnswer)!;
    }

    /// <summary>Starts n0, which creates a cluster alone.</summary>
    private async Task<RaftKvNode> StartAloneAsync(RaftKvOptions? options = null)
    {
        options ??= Options(0);
        (options.Join, options.ExpectedNodes, options.RequestTimeout) = ($"dns:{_addresses[0]}", 1, Patience);
        var node = await RaftKvNode.StartAsync(options).WaitAsync(Patience);
        await node.FirstReady.WaitAsync(Patience);
        return node;
    }

    /// <summary>The cluster refuses until it reaches enough other nodes, and any request can meet an election.</summary>
    private static async Task RemoveAsync(RaftKvNode node, string name)
    {
        while (node.Describe().Nodes.Any(n => n.Name == name) && !node.Executor.IsDisposed)
            await Task.WhenAny(Task.Run(() => node.Members.RemoveAsync(name)));
    }

    /// <summary>The list has the first three nodes.</summary>
    private RaftKvOptions Options(int i) => new()
    {
        NodeName = $"n{i}",
        DataDirectory = Path.Combine(_home, $"n{i}"),
        Members = [new($"n{i}", _addresses[i])],
        Join = string.Join(',', _addresses[..3]),
        Groups = 1,
        Shards = 1,
        StoreMemoryBytes = 128 << 20,
        LogSegmentBytes = 4 << 20,
    };
}
