using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using Xunit.Abstractions;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Connections that send reads, writes and transactions without waiting for replies.</summary>
public sealed class MixedPipelineTests(ITestOutputHelper output)
{
    private static readonly SimulationOptions Upgraded =
        Stage.Nodes(3) with { UpgradedAt = 0, CheckpointBytes = 1 << 30, SegmentBytes = 1 << 20 };

    /// <summary><c>sim --pipelines</c> runs more seeds.</summary>
    public static TheoryData<int> Seeds() => [.. Enumerable.Range(1, 6)];

    [Theory]
    [MemberData(nameof(Seeds))]
    [Trait(Tier.Name, Tier.Gate)]
    public void Pipelines_keep_their_order_under_all_faults(int seed)
    {
        var failure = Simulation.Run(SimulationOptions.DrawPipelines((ulong)seed)).Failure;
        Assert.True(failure is null, failure);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(long.MaxValue)]
    public void A_random_pipeline_gets_the_replies_of_its_commands_one_by_one_while_leaders_change(long upgradedAt) =>
    Stage.Play(Upgraded with { UpgradedAt = upgradedAt }, stage =>
    {
        for (var seed = 0; seed < 30; seed++)
        {
            output.WriteLine($"seed {seed}");
            var random = Randomness.Fork((ulong)seed, "pipeline");
            var pipeline = new MixedPipeline(random, $"{seed}:", 100, isPlain: seed % 5 == 0);
            var machine = stage.Machines[seed % 3];
            var replies = stage.Connect(machine).AskAllAsync(pipeline.Requests);
            stage.Pass(random.Below(10_000) * Microsecond);
            if (seed % 2 == 0 && stage.AwaitLeader() is var leader && leader != machine)
                stage.Reconnect(machine, leader);
            stage.LetLead(stage.Machines[random.Below(3)]);
            Assert.DoesNotContain(Await(stage, replies), reply => reply.IsError);
            pipeline.Check(Await(stage, replies));
        }
    });

    [Theory]
    [InlineData("SET k v|GET k")]
    [InlineData("GET a|SET b v")]
    [InlineData("HSET h f v|HGETALL h|PING")]
    [InlineData("RPUSH l v|LPOP l")]
    [InlineData("MULTI|INCR n|GET n|EXEC")]
    public void Two_hundred_repetitions_take_a_few_commits_at_any_node(string commands) => Stage.Play(Upgraded, stage =>
    {
        stage.Pass(Second);
        var leader = Stage.Replica(stage.AwaitLeader());
        foreach (var machine in stage.Machines)
        {
            HashSet<ulong> commits = [];
            var replies = stage.Connect(machine).AskAllAsync(Repeat(commands, 200));
            stage.Until(() => !commits.Add(leader.Core.CommitIndex) && replies.IsCompleted, "the pipeline ends");
            Assert.DoesNotContain(Await(stage, replies), reply => reply.IsError);
            output.WriteLine($"{machine.Name}: {commits.Count - 1} commits");
            Assert.InRange(commits.Count - 1, 1, 8);
        }
    });

    [Theory]
    [InlineData(0, 3, 8)]
    [InlineData(long.MaxValue, 2, 4)]
    public void Only_the_first_reads_behind_a_write_enter_the_log_and_none_before_the_upgrade(long upgradedAt, ulong least, ulong most) =>
    Stage.Play(Upgraded with { UpgradedAt = upgradedAt }, stage =>
    {
        stage.Pass(Second);
        var leader = stage.AwaitLeader();
        var before = Stage.Replica(leader).Core.LastIndex;
        Await(stage, stage.Connect(leader).AskAllAsync([.. Repeat("SET k v|GET k", 2), .. Repeat("GET k", 500)]));
        Assert.InRange(Stage.Replica(leader).Core.LastIndex - before, least, most);
    });

    /// <summary>The old leader proposes the read. Its entries reach the other nodes or not, and the next leader changes both keys.</summary>
    [Theory]
    [InlineData(true, "1 old 2")]
    [InlineData(false, "11 new 12")]
    public void A_read_keeps_its_place_between_two_writes_when_the_leader_changes(bool isReplicated, string expected) =>
        Stage.Play(Upgraded, stage =>
        {
            stage.Pass(Second);
            var leader = stage.AwaitLeader();
            var client = stage.Connect(leader);
            Await(stage, client.AskAllAsync(Repeat("SET k old|GET k|SET n 0", 3)));
            foreach (var other in stage.Others(leader))
                stage.CutOneWay(isReplicated ? other : leader, isReplicated ? leader : other);
            var earlier = Stage.Replica(leader).Core.LastIndex;
            var replies = client.AskAllAsync(Repeat("INCR n|GET k|INCR n", 1));
            stage.Pass(30 * Millisecond);
            Assert.Equal(earlier + 2, Stage.Replica(leader).Core.LastIndex);
            stage.Isolate(leader);
            stage.AskUntilDone(stage.AwaitLeader(otherThan: leader), "MSET", "k", "new", "n", "10");
            stage.Heal();
            Assert.Equal(expected, string.Join(' ', Await(stage, replies).Select(MixedPipeline.Show)));
        });

    [Theory]
    [InlineData("DEL lease")]
    [InlineData("MULTI|UNLINK lease other|EXEC")]
    public void A_read_does_not_see_a_key_whose_lease_was_deleted_before_it(string removal) => Stage.Play(Upgraded, stage =>
    {
        stage.Pass(Second);
        var client = stage.Connect(stage.AwaitLeader());
        Await(stage, client.AskAllAsync(Repeat("SET n 0|GET k|SET n 0", 3)));
        var token = Await(stage, client.AskAllAsync(Repeat("LEASE.GRANT lease 60000", 1)))[0].Text;
        Assert.Equal("v", Await(stage, client.AskAllAsync(Repeat($"LEASE.SET lease {token} k v|GET k", 1)))[1].Text);
        var replies = Await(stage, client.AskAllAsync(Repeat($"{removal}|GET k|EXISTS k|INCR n", 1)));
        Assert.Equal(["nil", "0", "1"], replies.TakeLast(3).Select(MixedPipeline.Show));
    });

    [Fact]
    public void Long_values_are_read_at_their_place() => Stage.Play(Upgraded with { ReplyBytes = 1 << 10 }, stage =>
    {
        var client = stage.Connect(stage.Others(stage.AwaitLeader())[0]);
        var replies = Await(stage, client.AskAllAsync(Repeat("SET k v|GET k|SETRANGE k 40000 x|GET k|GET k|GETDEL k|GET k", 3)));
        Assert.All(replies.Chunk(7), round => Assert.Equal([2, 1, 5, 40_001, 40_001, 40_001, 0], round.Select(reply => reply.Text?.Length ?? 0)));
    });

    /// <summary>The queue between two nodes has room for three elements.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(long.MaxValue)]
    public void Long_results_of_writes_reach_a_follower_through_a_short_queue(long upgradedAt) =>
    Stage.Play(Upgraded with { UpgradedAt = upgradedAt, QueuedBytes = 64 << 10 }, stage =>
    {
        stage.Pass(Second);
        var client = stage.Connect(stage.Others(stage.AwaitLeader())[0]);
        var numbers = Enumerable.Range(20_000, 20).ToList();
        numbers.ForEach(i => stage.Ask(client, "SETRANGE", $"k{i}", $"{i - 1}", "x"));
        Await(stage, client.AskAllAsync(Repeat("GETDEL absent", 50)));
        var replies = Await(stage, client.AskAllAsync(numbers.ConvertAll<string[]>(i => ["GETDEL", $"k{i}"])));
        Assert.Equal(numbers, replies.Select(reply => reply.Text!.Length));
    });

    /// <summary>LONG stands for a value above the first limit for results, so the first command that returns it is undone and repeated.</summary>
    [Theory]
    [InlineData("RPUSH k a LONG b LONG c|LLEN k|LPOP k 2|LPOS k c|LMOVE k l LEFT LEFT|LRANGE k 0 -1|LINDEX l 0")]
    [InlineData("RPUSH k a LONG|RPOPLPUSH k l|LLEN k|LLEN l|RENAME l k|TYPE l|BLPOP k 1|EXISTS k l")]
    [InlineData("SADD k LONG|SCARD k|SPOP k|EXISTS k|SADD k a|SRANDMEMBER k -3|SSCAN k 0|SUNION k l")]
    [InlineData("ZADD k 1 LONG 2 b|ZRANK k b|ZPOPMIN k|ZRANDMEMBER k -2|ZSCAN k 0|ZRANGE k 0 -1 WITHSCORES")]
    [InlineData("HSET k f LONG|MULTI|HINCRBY k n 1|HGET k f|HDEL k f|EXEC|HRANDFIELD k|HSCAN k 0|HGETALL k")]
    [InlineData("XADD k 1 f LONG|XGROUP CREATE k g 0|XLEN k|MULTI|XREADGROUP GROUP g c STREAMS k >|EXEC|XPENDING k g|XRANGE k - +")]
    [InlineData("SET k LONG EX 1000|TTL k|SET k w GET|TTL k|GETEX k EX 500|TTL k|DEL k l|GET k")]
    [InlineData("SET k LONG|MULTI|GET k|FLUSHDB|INCR n|DBSIZE|EXEC|MGET k n")]
    [InlineData("WATCH k|SET k 1|MULTI|INCR k|EXEC|GET k|WATCH k|INCR k|UNWATCH|MULTI|INCR k|EXEC|MULTI|INCR k|DISCARD|GET k")]
    [InlineData("MULTI|INCR k|PING|EXEC|INCR k|MULTI|INCR k|GET|EXEC|INCR k|MULTI|EXEC|MULTI|MSET k 7 l 8|EXEC|GET k")]
    public void A_chain_gets_the_same_replies_as_its_commands_one_by_one(string commands) => Stage.Play(Upgraded, stage =>
    {
        stage.Pass(Second);
        foreach (var machine in stage.Machines)
        {
            var requests = Repeat("FLUSHDB|SET first v|GET first|" + commands.Replace("LONG", new string('x', 3000), StringComparison.Ordinal), 1);
            var client = stage.Connect(machine);
            var chained = Await(stage, client.AskAllAsync(requests)).Select(MixedPipeline.Show).ToList();
            Assert.Equal(requests.ConvertAll(request => MixedPipeline.Show(Await(stage, client.AskAllAsync([request]))[0])), chained);
        }
    });

    [Fact]
    public void Reads_between_writes_are_answered_while_the_disk_becomes_full() =>
    Stage.Play(Stage.Nodes(1) with { UpgradedAt = 0, CheckpointBytes = 1 << 30 }, stage =>
    {
        var client = stage.Connect(stage.Machines[0]);
        stage.Pass(Second);
        stage.Ask(client, "SET", "k", "v");
        stage.FillDisk(stage.Machines[0], 0);
        HashSet<string> errors = [];
        for (var i = 0; i < 200 && !errors.Contains("CLUSTERDOWN"); i++)
        {
            var pairs = Await(stage, client.AskAllAsync(Repeat($"SET fill {new string('x', 1000)}|GET k", 5))).Chunk(2).ToList();
            Assert.All(pairs, pair => Assert.Equal("v", pair[1].Text));
            errors.UnionWith(pairs.Select(pair => pair[0].ErrorCode));
        }

        Assert.Equal(["", "CLUSTERDOWN", "UNKNOWN"], errors.Order());
    });

    /// <summary>The client waits for one and a half timeouts.</summary>
    [Fact]
    public void A_pipeline_to_a_group_without_a_majority_takes_one_timeout() => Stage.Play(Upgraded, stage =>
    {
        var client = stage.Connect(stage.Machines[0]);
        Await(stage, client.AskAllAsync(Repeat("SET k v|GET k", 2)));
        stage.Isolate(stage.Machines[0]);
        stage.Pass(2 * Second);
        Assert.All(Await(stage, client.AskAllAsync(Repeat("SET k v|GET k", 1500))), reply => Assert.Equal("CLUSTERDOWN", reply.ErrorCode));
    });

    private static List<string[]> Repeat(string commands, int count) =>
        [.. Enumerable.Repeat(commands, count).SelectMany(text => text.Split('|')).Select(command => command.Split(' '))];

    private static IReadOnlyList<RespReply> Await(Stage stage, Task<IReadOnlyList<RespReply>?> replies)
    {
        stage.Until(() => replies.IsCompleted, "the pipeline ends");
        return replies.Result ?? throw new SimulationViolationException("the pipeline was not answered in time");
    }
}
