using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>The members of the cluster, and how a running node changes to another list of them.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class MembershipTests
{
    private static readonly Membership Founders = Membership.CreateFirst([("b", "b:1"), ("a", "a:1"), ("c", "c:1")]);

    [Fact]
    public void Founders_are_numbered_in_the_order_of_their_names()
    {
        Assert.Equal(["1 a", "2 b", "3 c"], Founders.Members.Select(m => $"{m.Number} {m.Name}"));
        Assert.Equal((1UL, 2, 3UL), (Founders.Version, Founders.Majority, Founders.HighestNumber));
    }

    [Fact]
    public void The_number_of_a_former_member_is_never_used_again_but_its_name_may_be()
    {
        var left = Founders.Without(3);
        Assert.Equal((2UL, 2, 3UL), (left.Version, left.Members.Count, left.HighestNumber));
        Assert.Throws<ArgumentException>(() => left.With(new Member(3, "d", "d:1")));
        Assert.Throws<ArgumentException>(() => left.With(new Member(4, "a", "d:1")));
        var replaced = left.With(new Member(4, "c", "c:2"));
        Assert.Equal(("c", 4UL, "node 3"), (replaced.NameOf(4), replaced.Find("c")!.Number, replaced.NameOf(3)));
        Assert.Equal("c:1", Assert.Single(replaced.FormerMembers).Address);
        Assert.Equal(("c", "c", "node 5"), (replaced.PastNameOf(3), replaced.PastNameOf(4), replaced.PastNameOf(5)));
    }

    [Fact]
    public async Task A_running_node_connects_to_new_members_and_disconnects_from_former_ones()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var runtime = (NodeRuntime)node.Executor;
        var (identity, _, _) = IdentityFile.Decode(cluster.DirectoryOf(0),
            await File.ReadAllBytesAsync(Path.Combine(cluster.DirectoryOf(0), IdentityFile.Name)));
        await using var peer = new TestNode(2, cluster: identity.Cluster);
        peer.SetPeer(1, PeerAddress.Parse(1, runtime.Members.Find(1)!.Address).Port);
        TestNode.Start(peer);

        var both = runtime.Members.With(new Member(2, "n2", $"127.0.0.1:{peer.Port}"));
        Assert.True(await runtime.SetMembersAsync(both));
        await peer.Handler.ExpectAsync("connected 1");
        Assert.Equal(["n1", "n2"], node.Describe().Nodes.Select(n => n.Name));
        Assert.Equal(["n1"], node.Describe().Groups[0].Voters);
        Assert.False(await runtime.SetMembersAsync(both));
        await Assert.ThrowsAsync<ArgumentException>(() => runtime.SetMembersAsync(both.Without(1)));

        Assert.True(await runtime.SetMembersAsync(both.Without(2)));
        Assert.False(runtime.IsConnected(2));
        string heard;
        do
            heard = await peer.Handler.NextAsync();
        while (heard.StartsWith("frame 1", StringComparison.Ordinal));
        Assert.Equal("disconnected 1", heard);
        await cluster.StopAsync(0);
        var again = (NodeRuntime)(await cluster.StartAsync(0)).Executor;
        Assert.Equal((3UL, "n1", 2UL), (again.Members.Version, Assert.Single(again.Members.Members).Name, again.Members.HighestNumber));
    }
}
