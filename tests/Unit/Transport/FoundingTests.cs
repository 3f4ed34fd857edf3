using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Io;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Founding of a cluster: when identities become final, and that no frame passes before.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class FoundingTests
{
    /// <summary>
    /// If two of three nodes could found it, a founder that lost its disk and one that starts late could do so a
    /// second time.
    /// </summary>
    [Fact]
    public async Task A_cluster_is_founded_when_all_founders_are_connected_not_only_a_majority()
    {
        var (one, two, three) = (Fresh(1), Fresh(2), Fresh(3));
        await using var first = new TestNode(one.Own, registry: one.Registry);
        await using var second = new TestNode(two.Own, registry: two.Registry);
        TestNode.Start(first, second);
        await Wait.UntilAsync(() => one.Own.MissingFounders.Count == 1 && two.Own.MissingFounders.Count == 1);
        Assert.Equal("n3", Assert.Single(one.Own.MissingFounders));
        Assert.False(first.Send(2, "early"));
        Assert.False(first.Transport.IsConnected(2));
        Assert.True(one.Durable is null && two.Durable is null);
        Assert.Equal(PeerCheck.Accepted, one.Registry.Check(2, "n2", 1, remember: false));
        first.Handler.ExpectNothingMore();

        await using var third = new TestNode(three.Own, registry: three.Registry);
        foreach (var node in new[] { first, second })
        {
            node.SetPeer(3, third.Port);
            third.SetPeer(node.Identity.Number, node.Port);
        }

        TestNode.Start(third);
        foreach (var (node, connected) in new[] { (first, "2,3"), (second, "1,3"), (third, "1,2") })
        {
            string[] heard = [await node.Handler.NextAsync(), await node.Handler.NextAsync()];
            Assert.Equal(connected.Split(',').Select(peer => $"connected {peer}"), heard.Order());
        }

        foreach (var node in new[] { one, two, three })
            Assert.True(node.Durable is { IsFinal: true } && node.Own.MissingFounders.Count == 0);
    }

    /// <summary>After a founder has lost its data, nodes that never met it must refuse it too.</summary>
    [Fact]
    public void A_founder_stores_all_other_founders_before_its_identity_is_final()
    {
        var one = Fresh(1);
        Assert.False(one.Own.OnPeerAgreed(Peer(3), []));
        Assert.Equal(PeerCheck.Accepted, one.Registry.Check(3, "n3", 1, remember: false));
        Assert.True(one.Own.OnPeerAgreed(Peer(2), []));
        Assert.Equal([(2, 2000), (3, 3000)], one.KnownWhenDurable);
        Assert.Equal(PeerCheck.OtherIncarnation, one.Registry.Check(3, "n3", 1));
    }

    [Fact]
    public void Founders_accept_each_other_while_the_drawn_id_spreads()
    {
        const ulong Drawn = 0xA_0000_0007;
        var one = new OwnIdentity(Peer(1), (_, _) => { }) { RandomNumber = 0xA_1234_5678 };
        one.OnPeerAgreed(Peer(2), []);
        one.OnPeerAgreed(Peer(3), []);
        Assert.Equal(Drawn, one.Current.Cluster);

        // Node 2 has adopted the id and is not final yet. Node 3 has not heard of it.
        var two = RulesOf(Fresh(2).Own);
        two.Own.TryAdoptCluster(Drawn);
        using var hello = two.CreateIntroduction(two.Own.Current, 3);
        Assert.False(RulesOf(Fresh(3).Own).CheckHello(hello.Span, _ => true).CanExchangeFrames);

        // Node 1 has sent its Hello before it became final.
        two.Own.OnPeerAgreed(one.Current, [1000, 2000, 3000]);
        using var welcome = two.CreateIntroduction(two.Own.Current, 1);
        Assert.False(RulesOf(one).CheckWelcome(welcome.Span, Peer(1), 2).CanExchangeFrames);

        static HandshakeRules RulesOf(OwnIdentity own) => new(own, new TestNode.MemoryRegistry(), new PeerVersions(), TestNode.NewStart(new()));
    }

    [Theory]
    [InlineData(5, 6, 5)]
    [InlineData(6, 5, 5)]
    [InlineData(5, 4, 0)]
    [InlineData(0, 5, 0)]
    public void A_cluster_is_founded_at_a_level_only_if_all_founders_offer_and_record_it(int own, int other, int founded)
    {
        var one = new OwnIdentity(Peer(1), (_, _) => { }) { OfferedLevel = own };
        one.OnPeerAgreed(Peer(2), [], other);
        Assert.True(one.OnPeerAgreed(Peer(3), [], 6));
        Assert.Equal(founded, one.FoundingLevel);
    }

    /// <summary>Two deciding nodes could have met different data directories of a third one.</summary>
    [Fact]
    public void Only_founder_1_decides_and_the_others_adopt_its_decision()
    {
        var two = Fresh(2);
        Assert.False(two.Own.OnPeerAgreed(Peer(1), []));
        Assert.False(two.Own.OnPeerAgreed(Peer(3), []));
        Assert.Empty(two.Own.MissingFounders);
        Assert.True(two.Own.OnPeerAgreed(Peer(3) with { IsFinal = true }, [1001, 2000, 3000]));
        Assert.Equal([(1, 1001), (3, 3000)], two.KnownWhenDurable);
    }

    /// <summary>Founder 1 became final just when the other founders were killed, and one of them never returns.</summary>
    [Fact]
    public async Task A_founder_that_was_killed_during_the_founding_rejoins_the_cluster()
    {
        var (one, two, wiped) = (Fresh(1), Fresh(2), Fresh(3, incarnation: 1));
        one.Own.OnPeerAgreed(Peer(2), []);
        Assert.True(one.Own.OnPeerAgreed(Peer(3), []));
        await using var first = new TestNode(one.Own, registry: one.Registry);
        await using var second = new TestNode(two.Own, registry: two.Registry);
        await using var third = new TestNode(wiped.Own, registry: wiped.Registry);
        TestNode.Start(first, second);
        await first.Handler.ExpectAsync("connected 2");
        await second.Handler.ExpectAsync("connected 1");
        second.SetPeer(3, third.Port);
        third.SetPeer(2, second.Port);
        TestNode.Start(third);
        Assert.StartsWith("refused 2: node 3 (n3) is known to node 2 (n2) with another data directory", await third.Handler.NextAsync(),
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task Nodes_with_different_settings_refuse_each_other_and_name_the_difference()
    {
        await Refuses(Fresh(1, groups: 16), Fresh(2), "node 1 (n1) has 16 groups, node 2 (n2) has 8: all nodes of a cluster need the same number");
        await Refuses(Fresh(1, members: "n1,n2,n4"), Fresh(2), "node 1 (n1) was given the nodes n1,n2,n4, node 2 (n2) the nodes n1,n2,n3");
        await Refuses(Fresh(1, name: "blue"), Fresh(2, name: "green"),
            "node 1 (n1) belongs to the cluster named 'blue', node 2 (n2) to the cluster named 'green'");
        await Refuses(Fresh(1, name: "blue"), Fresh(2), "node 1 (n1) belongs to the cluster named 'blue', node 2 (n2) to a cluster without a name");
        await Refuses(Fresh(1, cluster: 8), Fresh(2), "node 1 (n1) was given other addresses for the nodes n1,n2,n3 than node 2 (n2)");
        await Refuses(Final(1, groups: 16), Fresh(2), "node 1 (n1) has 16 groups, node 2 (n2) has 8");
        await Refuses(Final(1, cluster: 8), Final(2), "belong to different clusters, 0000000000000008 and 0000000000000007");
    }

    [Fact]
    public async Task Final_nodes_of_a_cluster_accept_each_other_with_different_settings()
    {
        await using var first = new TestNode(Final(1, members: "n1,n2,n3", groups: 8).Own);
        await using var joined = new TestNode(Final(4, members: "n1,n2", groups: 16).Own);
        TestNode.Start(first, joined);
        await first.Handler.ExpectAsync("connected 4");
        await joined.Handler.ExpectAsync("connected 1");
    }

    [Fact]
    public async Task A_provisional_node_with_other_addresses_joins_the_founded_cluster()
    {
        var (founded, late) = (Final(1, cluster: 8), Fresh(2, cluster: 9, members: "n1,n2"));
        founded = Final(1, cluster: 8, members: "n1,n2");
        await using var first = new TestNode(founded.Own);
        await using var second = new TestNode(late.Own);
        TestNode.Start(first, second);
        await second.Handler.ExpectAsync("connected 1");
        Assert.Equal(8UL, late.Durable!.Cluster);
    }

    [Fact]
    public async Task A_provisional_node_does_not_replace_a_known_one()
    {
        var registry = new TestNode.MemoryRegistry();
        registry.Check(2, "n2", 4711);
        await using var first = new TestNode(Final(1).Own, registry: registry);
        await using var second = new TestNode(Fresh(2).Own);
        TestNode.Start(first, second);
        Assert.StartsWith("refused 1: node 2 (n2) is known to node 1 (n1) with another data directory", await second.Handler.NextAsync(),
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_full_disk_keeps_the_identity_provisional_until_it_can_be_written()
    {
        var full = true;
        var own = new OwnIdentity(Identity(1, 7, "n1,n2,n3", 8, "", isFinal: false), (_, _) =>
        {
            if (full)
                throw new DiskFullException("full");
        });
        Assert.False(own.OnPeerAgreed(Peer(2), []));
        Assert.Throws<DiskFullException>(() => own.OnPeerAgreed(Peer(3), []));
        Assert.False(own.Current.IsFinal);
        own.OnPeerLost(2);
        full = false;
        Assert.False(own.OnPeerAgreed(Peer(3), []));
        Assert.True(own.OnPeerAgreed(Peer(2), []));
        Assert.True(own.Current.IsFinal);
        Assert.Null(own.TryAdoptCluster(9));
    }

    [Fact]
    public void Disconnected_founders_and_those_of_another_cluster_do_not_count()
    {
        var own = Fresh(1).Own;
        Assert.False(own.OnPeerAgreed(Peer(2), []));
        own.OnPeerLost(2);
        Assert.False(own.OnPeerAgreed(Peer(3), []));
        Assert.Equal(9UL, own.TryAdoptCluster(9)!.Cluster);
        Assert.False(own.OnPeerAgreed(Peer(2, cluster: 9), []));
        Assert.False(own.OnPeerAgreed(Peer(2, cluster: 9), []));
        Assert.False(own.OnPeerAgreed(Peer(3), []));
        Assert.True(own.OnPeerAgreed(Peer(3, cluster: 9), []));
    }

    [Fact]
    public void A_single_founder_and_a_joining_node_are_final_at_once()
    {
        foreach (var alone in new[] { Fresh(1, members: "n1"), Fresh(4) })
        {
            Assert.Empty(alone.Own.MissingFounders);
            alone.Own.FinalizeAlone();
            Assert.True(alone.Durable is { IsFinal: true });
        }

        var founder = Fresh(1, members: "n1,n2");
        founder.Own.FinalizeAlone();
        Assert.Null(founder.Durable);
    }

    private static async Task Refuses(Node one, Node two, string sentence)
    {
        await using var first = new TestNode(one.Own, registry: one.Registry);
        await using var second = new TestNode(two.Own, registry: two.Registry);
        TestNode.Start(first, second);
        Assert.Contains(sentence, await first.Handler.NextAsync(), StringComparison.Ordinal);
        if (!two.Own.Current.IsFinal)
            Assert.Contains(sentence, await second.Handler.NextAsync(), StringComparison.Ordinal);
        Assert.Null(one.Durable);
        Assert.Null(two.Durable);
    }

    private static Node Fresh(ulong number, ulong cluster = 7, string members = "n1,n2,n3", int groups = 8, string name = "",
        ulong? incarnation = null) =>
        new(Identity(number, cluster, members, groups, name, isFinal: false, incarnation));

    private static Node Final(ulong number, ulong cluster = 7, string members = "n1,n2,n3", int groups = 8) =>
        new(Identity(number, cluster, members, groups, "", isFinal: true));

    private static NodeIdentity Identity(ulong number, ulong cluster, string members, int groups, string name, bool isFinal,
        ulong? incarnation = null) =>
        new(cluster, number, $"n{number}", incarnation ?? (number * 1000))
        {
            Founders = members, Groups = groups, ClusterName = name,
            IsFinal = isFinal
        };

    private static NodeIdentity Peer(ulong number, ulong cluster = 7) => Identity(number, cluster, "n1,n2,n3", 8, "", isFinal: false);

    private sealed class Node
    {
        public Node(NodeIdentity identity) => Own = new OwnIdentity(identity, (final, founders) =>
        {
            foreach (var founder in founders)
                Registry.Check(founder.Number, founder.Name, founder.Incarnation);
            (Durable, KnownWhenDurable) = (final, [.. founders.Select(f => ((int)f.Number, (int)f.Incarnation))]);
        });

        public OwnIdentity Own { get; }

        public TestNode.MemoryRegistry Registry { get; } = new();

        public NodeIdentity? Durable { get; private set; }

        public IReadOnlyList<(int Number, int Incarnation)> KnownWhenDurable { get; private set; } = [];
    }
}
