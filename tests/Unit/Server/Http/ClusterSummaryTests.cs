using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Sentences on the state of the cluster.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class ClusterSummaryTests
{
    private static readonly ReadinessDescription Ready = new("n1", true, null, []);

    [Fact]
    public void A_healthy_cluster_has_no_problems()
    {
        var summary = ClusterSummary.Of(Cluster(Group(1), Group(2)), Ready);
        Assert.Equal(("All 2 groups have leaders.", "3 of 3 nodes are connected."), (summary.Headline, summary.Nodes));
        Assert.Empty(summary.Problems);
    }

    [Fact]
    public void Each_problem_has_a_sentence_and_a_valid_command()
    {
        var halted = Group(3) with { HaltedAt = 17, HaltReason = "entry 17 is damaged" };
        var cluster = Cluster(Group(1), Group(2) with { Leader = null }, halted, Group(4) with { Leader = null, IsElsewhere = true });
        var lost = cluster.Nodes[1] with { Alive = false, DisconnectedAt = new DateTimeOffset(2026, 1, 2, 5, 4, 5, TimeSpan.FromHours(2)) };
        cluster = cluster with { Nodes = [cluster.Nodes[0] with { Problem = "the disk is full" }, lost, cluster.Nodes[2]] };
        var full = new TenantDescription("carts", new TenantSettings { MaxKeys = 100, MaxBytes = 1000 }, 0, 95, 899, [1]);
        var summary = ClusterSummary.Of(cluster, Ready, new LiveDetails([full], false, [], false, [], [], 0, "no leader is known"));
        Assert.Equal(("Group 2 has no leader.", "2 of 3 nodes are connected."), (summary.Headline, summary.Nodes));
        Assert.Equal(
            [
                "Start node n2 again, with its data directory. It has not been connected since 2026-01-02 03:04:05 UTC. "
                    + "If it runs, check the network to 127.0.0.1:7002. ",
                "Group 2 cannot be read or written until a leader is elected. If this lasts, the node's log names the cause. raftkv status --watch",
                "Group 3 is halted at entry 17 on this node: entry 17 is damaged ",
                "Node n1: the disk is full ",
                "Tenants, moves and transactions are not up to date: no leader is known ",
                "Tenant carts uses 95 % of its keys. raftkv tenant alter carts --max-keys 200",
            ],
            summary.Problems.Select(p => $"{p.Text} {p.Command}"));
        Assert.Equal(["raftkv group skip --group 3 --index 17"], HiddenCommandsOf(summary));
        Assert.All(summary.Problems.Where(p => p.Command is not null), p => AssertIsValid(p.Command!));
    }

    [Theory]
    [InlineData("+", "1 1", "All 2 groups have leaders.", "The cluster has one node.")]
    [InlineData("++", "12 12", "All 2 groups have leaders.", "2 of 2 nodes are connected. One failure stops all writes.")]
    [InlineData("+-", "12 12", "No majority: this node cannot read or write.", "1 of 2 nodes is connected.")]
    [InlineData("+-+", "123 123", "One more failure stops all writes.", "2 of 3 nodes are connected.")]
    [InlineData("+--", "123 123", "No majority: this node cannot read or write.", "1 of 3 nodes is connected.")]
    [InlineData("+++", "123 1 2 3", "All 4 groups have leaders.", "3 of 3 nodes are connected. One failure can stop 1 of 4 groups.")]
    [InlineData("+-+", "123 1 2 3", "Group 3 has no leader.", "2 of 3 nodes are connected.")]
    [InlineData("+-+++", "123 234 345 145", "One more failure can stop 2 of 4 groups.", "4 of 5 nodes are connected.")]
    [InlineData("+-+++", "123 124", "One more failure can stop all writes.", "4 of 5 nodes are connected.")]
    [InlineData("+-+++", "134 345", "The cluster can bear one more failure.", "4 of 5 nodes are connected.")]
    [InlineData("+--++", "123 234 345 145", "2 of 4 groups have no leader.", "3 of 5 nodes are connected.")]
    [InlineData("+-+++", "12345 12345", "The cluster can bear one more failure.", "4 of 5 nodes are connected.")]
    [InlineData("+--++", "12345 12345", "One more failure stops all writes.", "3 of 5 nodes are connected.")]
    public void The_headline_follows_from_the_connected_voters(string nodes, string voters, string headline, string connected)
    {
        var summary = Summarize(nodes, voters);
        Assert.Equal((headline, connected), (summary.Headline, summary.Nodes));
        Assert.Equal(!headline.Contains("no ", StringComparison.OrdinalIgnoreCase), summary.IsServing);
    }

    [Theory]
    [InlineData("++!", "123", "One more failure can stop all writes.", true)]
    [InlineData("+-!", "123", "Writes can fail now: too few nodes can store them.", false)]
    [InlineData("+-!++", "12345", "One more failure can stop all writes.", true)]
    [InlineData("++!++", "12345", "The cluster can bear one more failure.", true)]
    public void A_node_with_a_full_disk_is_no_reserve(string nodes, string voters, string headline, bool isServing)
    {
        var summary = Summarize(nodes, voters);
        Assert.Equal((headline, isServing), (summary.Headline, summary.IsServing));
        Assert.DoesNotContain(HiddenCommandsOf(summary), c => c.Contains("recover", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("this node's disk is full", false, "One more failure can stop all writes.")]
    [InlineData("the newest backup in /archive is 90 min old", true, "The group has a leader.")]
    public void A_problem_of_this_node_counts_only_if_the_node_is_not_ready(string problem, bool isReady, string headline)
    {
        var cluster = Cluster(Group(1));
        cluster = cluster with { Nodes = [cluster.Nodes[0] with { Problem = problem }, .. cluster.Nodes.Skip(1)] };
        Assert.Equal(headline, ClusterSummary.Of(cluster, Ready with { Ready = isReady }).Headline);
    }

    [Theory]
    [InlineData(false, "Group 2 is halted on this node.")]
    [InlineData(true, "All 2 groups have leaders.")]
    public void A_halted_replica_serves_only_while_it_is_being_repaired(bool isBeingRepaired, string headline)
    {
        var halted = Group(2) with { HaltedAt = 17, HaltReason = "entry 17 is damaged", IsBeingRepaired = isBeingRepaired };
        var summary = ClusterSummary.Of(Cluster(Group(1), halted), Ready);
        Assert.Equal((headline, isBeingRepaired), (summary.Headline, summary.IsServing));
    }

    [Fact]
    public async Task Before_the_founding_the_only_advice_is_to_start_the_other_nodes()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAsync(0);
        var summary = ClusterSummary.Of(cluster[0].Describe(), cluster[0].DescribeReadiness());
        Assert.Equal(("This node waits for the cluster to be created.", false), (summary.Headline, summary.IsServing));
        var problem = Assert.Single(summary.Problems);
        Assert.Contains("n2, n3 have not answered yet", problem.Text, StringComparison.Ordinal);
        Assert.Null(problem.Question);
    }

    [Theory]
    [InlineData("+-+", "123", "serve")]
    [InlineData("+-++", "123", "serve node")]
    [InlineData("+--++", "123 145", "")]
    [InlineData("+--", "123", "recover")]
    public void A_missing_node_is_started_first_and_only_possible_steps_stand_behind_a_question(string nodes, string voters, string commands)
    {
        var summary = Summarize(nodes, voters);
        Assert.StartsWith("Start node n2 again", summary.Problems[0].Text, StringComparison.Ordinal);
        Assert.All(summary.Problems, p => Assert.Null(p.Command));
        Assert.Equal(commands, string.Join(' ', HiddenCommandsOf(summary).Select(c => c.Split(' ')[1])));
    }

    /// <summary>Describes a cluster in which each group still names its first voter as the leader.</summary>
    /// <param name="nodes">A plus for each connected node, an exclamation mark for one with a full disk, a minus for each other one.</param>
    /// <param name="voters">For each group, the numbers of its nodes.</param>
    private static ClusterSummary Summarize(string nodes, string voters)
    {
        var groups = voters.Split(' ').Select((numbers, i) =>
            Group((uint)i + 1) with { Leader = $"n{numbers[0]}", Voters = [.. numbers.Select(n => $"n{n}")], IsElsewhere = numbers[0] != '1' });
        var members = nodes.Select((state, i) =>
            new NodeDescription($"n{i + 1}", $"127.0.0.1:700{i + 1}", state != '-') { Problem = state == '!' ? "its disk is full" : null });
        return ClusterSummary.Of(new([.. members], 1, [.. groups]), Ready);
    }

    private static List<string> HiddenCommandsOf(ClusterSummary summary)
    {
        List<string> commands = [.. summary.Problems.SelectMany(p => p.Answers ?? []).Select(a => a.Command!)];
        Assert.All(commands, AssertIsValid);
        return commands;
    }

    private static void AssertIsValid(string command) => Assert.Empty(CommandLineRoot.Create().Parse(command.Split(' ')[1..]).Errors);

    private static GroupDescription Group(uint id) => new(id, "n1", 2, 10, 10, ["n1", "n2", "n3"], []);

    private static ClusterDescription Cluster(params GroupDescription[] groups) =>
        new([.. Enumerable.Range(1, 3).Select(i => new NodeDescription($"n{i}", $"127.0.0.1:700{i}", true))], 1, groups);
}
