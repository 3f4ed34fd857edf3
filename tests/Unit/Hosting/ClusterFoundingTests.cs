using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Mistakes at the first start of a cluster, and settings that can change later, on nodes with real files and sockets.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ClusterFoundingTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-founding-").FullName;

    [Fact]
    public async Task Nodes_restart_one_by_one_at_new_addresses_and_keep_their_data()
    {
        var (old, moved) = (Members(3), Members(3));
        var nodes = await FoundAsync(old);
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(nodes[0], "before", "1"));
        for (var i = 0; i < nodes.Length; i++)
        {
            // From here on, the running nodes have different lists of addresses.
            await nodes[i].StopAsync();
            nodes[i] = await StartAsync(i, moved);
        }

        foreach (var node in nodes)
            Assert.Equal("1", await TestCluster.GetAsync(node, "before"));
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(nodes[2], "after", "2"));
        Assert.Equal(moved.Select(m => m.Address), nodes[0].Describe().Nodes.Select(n => n.Address));
        await Task.WhenAll(nodes.Select(n => n.StopAsync()));
    }

    /// <summary>The numbers of the nodes must not depend on these lists: each would number the nodes differently.</summary>
    [Fact]
    public async Task A_founded_cluster_accepts_partial_and_reordered_member_lists()
    {
        var all = Members(3);
        var nodes = await FoundAsync(all);
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(nodes[0], "before", "1"));
        await Task.WhenAll(nodes.Select(n => n.StopAsync()));
        nodes = [await StartAsync(0, [all[2], all[1], all[0]]), await StartAsync(1, [all[1]]), await StartAsync(2, [all[2], all[1]])];
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(nodes[1], "after", "2"));
        foreach (var node in nodes)
        {
            Assert.Equal(("1", "2"), (await TestCluster.GetAsync(node, "before"), await TestCluster.GetAsync(node, "after")));
            Assert.Equal(all.Select(m => (m.Name, m.Address)), node.Describe().Nodes.Select(n => (n.Name, n.Address)));
            Assert.All(node.Describe().Groups, group => Assert.Equal(["n1", "n2", "n3"], group.Voters));
        }

        await Task.WhenAll(nodes.Select(n => n.StopAsync()));
    }

    /// <summary>
    /// n1 and n2 start. Then n1 is down, and n2 returns with an empty disk, together with the new node n3. If a majority could found a
    /// cluster, n2 and n3 would found a second one, and n1 would return with other data.
    /// </summary>
    [Fact]
    public async Task Two_of_three_founders_create_no_cluster_and_name_the_missing_one()
    {
        var members = Members(3);
        await using (var one = await StartAsync(0, members))
        await using (var two = await StartAsync(1, members))
            await AssertWaitsAsync("n3 has not answered yet; to begin with fewer nodes, list fewer and add the others later", one, two);
        Directory.Delete(DirectoryOf(1), recursive: true);
        await using var wiped = await StartAsync(1, members);
        await using var late = await StartAsync(2, members);
        await AssertWaitsAsync("n1 has not answered yet", wiped, late);
        await using var first = await StartAsync(0, members);
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(first, "k", "1"));
        foreach (var node in new[] { wiped, late })
            Assert.Equal("1", await TestCluster.GetAsync(node, "k"));
    }

    [Fact]
    public async Task A_founder_that_lost_its_data_waits_for_a_majority_and_creates_no_second_cluster()
    {
        var members = Members(3);
        var nodes = await FoundAsync(members);
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(nodes[0], "k", "1"));
        foreach (var node in nodes)
            Assert.Equal("1", await TestCluster.GetAsync(node, "k"));
        await Task.WhenAll(nodes.Select(n => n.StopAsync()));
        for (var i = 0; i < 3; i++)
        {
            var (wiped, down, left) = (i, (i + 1) % 3, (i + 2) % 3);
            Directory.Move(DirectoryOf(wiped), DirectoryOf(wiped) + "-lost");
            await using var remaining = await StartAsync(left, members);
            await using (var empty = new RaftKvNode(OptionsOf(wiped, members)))
            {
                var opening = empty.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
                await empty.Lifecycle.Searching.WaitAsync(Patience);
                Assert.Contains(
                    $"directory is empty (check its path and mounts), and it waits until the cluster of {members[left].Address} has a leader",
                    empty.DescribeReadiness().Reason,
                    StringComparison.Ordinal);
                Assert.False(opening.IsCompleted || remaining.IsReady || remaining.Failure.IsCompleted);
            }

            await using var back = await StartAsync(down, members);
            Assert.Equal("1", await TestCluster.GetAsync(remaining, "k"));
            Directory.Delete(DirectoryOf(wiped), recursive: true);
            Directory.Move(DirectoryOf(wiped) + "-lost", DirectoryOf(wiped));
        }
    }

    [Fact]
    public async Task A_founder_that_lost_its_data_and_starts_first_stops_and_joins_at_its_next_start()
    {
        var members = Members(3);
        var nodes = await FoundAsync(members);
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(nodes[0], "k", "1"));
        await Task.WhenAll(nodes.Select(n => n.StopAsync()));
        Directory.Delete(DirectoryOf(0), recursive: true);
        await using var empty = await StartAsync(0, members);
        await using var second = await StartAsync(1, members);
        Assert.Contains(
            "with another data directory: check its path and mounts. If you are replacing a lost cluster, stop its old member n2. "
            + $"If only n1 has lost its data: {Advice.Rejoin}",
            await empty.Failure.WaitAsync(Patience),
            StringComparison.Ordinal);
        await empty.StopAsync();
        await using var third = await StartAsync(2, members);
        await using var again = await StartAsync(0, members);
        Assert.Equal("1", await TestCluster.GetAsync(again, "k"));
    }

    /// <summary>A single founder dials no peer and waits for none, so the joined node must tell it.</summary>
    [Fact]
    public async Task A_single_founder_that_lost_its_data_stops_when_a_joined_node_connects()
    {
        var members = Members(2);
        var one = await StartAsync(0, [members[0]]);
        await using var joined = await StartAsync(1, [members[1]], o => o.Join = members[0].Address);
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(joined, "k", "1"));
        await one.StopAsync();
        Directory.Move(DirectoryOf(0), DirectoryOf(0) + "-lost");
        for (var start = 0; start < 2; start++)
        {
            await using var empty = await StartAsync(0, [members[0]]);
            var reason = await empty.Failure.WaitAsync(Patience);
            Assert.StartsWith(DirectoryMark.Claimed.Problem, reason, StringComparison.Ordinal);
            Assert.EndsWith(DirectoryMark.Claimed.Remedy, reason, StringComparison.Ordinal);
            // The second start fails before a member has reached it.
            Assert.Equal(start == 0, reason.Contains("n2", StringComparison.Ordinal));
        }

        Assert.False(joined.Failure.IsCompleted);
        Directory.Delete(DirectoryOf(0), recursive: true);
        Directory.Move(DirectoryOf(0) + "-lost", DirectoryOf(0));
        await using var back = await StartAsync(0, [members[0]]);
        Assert.Equal("1", await TestCluster.GetAsync(joined, "k"));
    }

    [Fact]
    public async Task A_first_start_without_contact_to_peers_fixes_no_settings()
    {
        var wrong = Members(3);
        await using (await StartAsync(0, wrong, o => (o.Groups, o.ClusterName) = (16, "typo")))
        {
        }

        var taken = Members(1);
        using (var other = new TcpListener(IPAddress.Loopback, PortOf(taken[0])))
        {
            other.Start();
            var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => StartAsync(0, taken));
            Assert.Contains($"cannot listen on {taken[0].Address}", refusal.Message, StringComparison.Ordinal);
        }

        var right = Members(3);
        var nodes = await FoundAsync(right, o => o.Groups = 3);
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(nodes[0], "k", "1"));
        Assert.Equal(3, nodes[0].Describe().Groups.Count);
        await Task.WhenAll(nodes.Select(n => n.StopAsync()));

        // The founding has fixed the settings.
        await RefusedAsync(right, o => o.Groups = 16, "was founded with 3 groups, not with 16");
        await RefusedAsync(
            [right[0], right[1], right[2] with { Name = "n4" }],
            o => o.Groups = 0,
            "belongs to a cluster of the nodes n1,n2,n3, the list given now names n4 as well");
        await RefusedAsync(right, o => o.ClusterName = "blue", "belongs to a cluster without a name, not to one named 'blue'");
        await using var again = await StartAsync(0, right, o => o.Groups = 0);
        Assert.Equal(3, again.Describe().Groups.Count);
    }

    [Fact]
    public async Task Founders_with_different_numbers_of_groups_stop_and_name_both_numbers()
    {
        var members = Members(2);
        await using var one = await StartAsync(0, members, o => o.Groups = 8);
        await using var two = await StartAsync(1, members, o => o.Groups = 16);
        foreach (var node in new[] { one, two })
            Assert.Contains("node 1 (n1) has 8 groups, node 2 (n2) has 16", await node.Failure.WaitAsync(Patience), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_wildcard_address_listens_on_all_addresses_of_the_machine()
    {
        var members = Members(1);
        foreach (var wildcard in Socket.OSSupportsIPv6 ? new[] { "0.0.0.0", "[::]", "*" } : ["0.0.0.0", "*"])
        {
            await using var node = await StartAsync(0, members, o =>
                (o.ListenAddress, o.InsecurePeers) = ($"{wildcard}:{PortOf(members[0])}", true));
            using var client = new TcpClient();
            await client.ConnectAsync(IPAddress.Loopback, PortOf(members[0]));
            Assert.Equal(members[0].Address, Assert.Single(node.Describe().Nodes).Address);
        }
    }

    public void Dispose() => Directory.Delete(_home, recursive: true);

    private static int PortOf(RaftKvMember member) => int.Parse(member.Address.Split(':')[1], System.Globalization.CultureInfo.InvariantCulture);

    private static List<RaftKvMember> Members(int count) =>
        [.. Enumerable.Range(1, count).Select(i => new RaftKvMember($"n{i}", $"127.0.0.1:{FreePorts.Take()}"))];

    private string DirectoryOf(int i) => Path.Combine(_home, $"n{i + 1}");

    /// <summary>
    /// Starts three nodes and waits until all are ready. Two nodes serve before the third one knows that the cluster is founded; a third
    /// node that stopped then would start as a founder again.
    /// </summary>
    private async Task<RaftKvNode[]> FoundAsync(List<RaftKvMember> members, Action<RaftKvOptions>? configure = null)
    {
        RaftKvNode[] nodes = [
            await StartAsync(0, members, configure), await StartAsync(1, members, configure),
            await StartAsync(2, members, configure),
        ];
        await Task.WhenAll(nodes.Select(n => n.FirstReady)).WaitAsync(Patience);
        return nodes;
    }

    private static async Task AssertWaitsAsync(string sentence, params RaftKvNode[] nodes)
    {
        foreach (var node in nodes)
            await Wait.UntilAsync(() => node.DescribeReadiness().Reason?.Contains(sentence, StringComparison.Ordinal) == true);
        foreach (var node in nodes)
            await Assert.ThrowsAsync<UnavailableException>(() =>
                node.DefaultTenant.PutAsync("k", "0", new WriteOptions { Timeout = TimeSpan.FromSeconds(1) }).AsTask());
        Assert.All(nodes, node => Assert.False(node.IsReady));
    }

    private Task<RaftKvNode> StartAsync(int i, IList<RaftKvMember> members, Action<RaftKvOptions>? configure = null) =>
        RaftKvNode.StartAsync(OptionsOf(i, members, configure));

    private RaftKvOptions OptionsOf(int i, IList<RaftKvMember> members, Action<RaftKvOptions>? configure = null)
    {
        var options = new RaftKvOptions
        {
            NodeName = $"n{i + 1}",
            DataDirectory = DirectoryOf(i),
            Members = members,
            Groups = 2,
            Shards = 1,
            StoreMemoryBytes = 128 << 20,
            LogSegmentBytes = 4 << 20,
        };
        configure?.Invoke(options);
        return options;
    }

    private async Task RefusedAsync(IList<RaftKvMember> members, Action<RaftKvOptions> configure, string sentence)
    {
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => StartAsync(0, members, o =>
        {
            o.Groups = 0;
            configure(o);
        }));
        Assert.Contains(sentence, refusal.Message, StringComparison.Ordinal);
    }
}
