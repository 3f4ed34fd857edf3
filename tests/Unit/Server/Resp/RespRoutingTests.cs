using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Requests go to the groups that the router returns for their keys.</summary>
public sealed class RespRoutingTests
{
    [Theory]
    [InlineData("SET b v", 'b')]
    [InlineData("GET b", 'b')]
    [InlineData("TTL b", 'b')]
    [InlineData("OBJECT ENCODING b", 'b')]
    [InlineData("SET b v PX 100", 'b')]
    public void A_request_goes_to_the_group_of_its_key(string command, char group) => Assert.Equal([group], GroupsOf(command));

    [Theory]
    [InlineData("MGET b bc bd", 'b')]
    [InlineData("MSET c1 1 c2 2", 'c')]
    [InlineData("DEL d da", 'd')]
    [InlineData("RENAME ca cb", 'c')]
    public void A_request_with_several_keys_goes_to_their_partitions(string command, char group) => Assert.Equal([group], GroupsOf(command));

    [Fact]
    public void A_command_on_keys_of_two_partitions_goes_to_both()
    {
        var groups = GroupsOf("SET c v", "RENAME c b", "DEL b c");
        Assert.Equal('c', groups[0]);
        Assert.Equal(['b', 'c'], groups.Distinct().Order());
    }

    [Theory]
    [InlineData("DBSIZE")]
    [InlineData("SCAN 0")]
    [InlineData("KEYS a*")]
    public void A_request_without_a_key_goes_to_the_tenant_s_partitions(string command) =>
        Assert.Equal(command == "SCAN 0" ? [KeyRouter.Default] : [KeyRouter.Default, KeyRouter.Default], GroupsOf(command));

    /// <summary>The command checks all partitions before it empties or lists the first one. FLUSHDB then looks for new indexes.</summary>
    [Theory]
    [InlineData("FLUSHDB", 3)]
    [InlineData("KEYS *", 2)]
    public void FLUSHDB_and_KEYS_visit_both_partitions_several_times(string command, int walks) =>
        Assert.Equal(Enumerable.Repeat(KeyRouter.Default, 2 * walks), GroupsOf(command));

    [Fact]
    public void An_empty_key_is_valid() => Assert.Equal([KeyRouter.Empty], GroupsOf("GET "));

    [Fact]
    public void EXEC_goes_to_the_group_of_its_first_key()
    {
        Assert.Equal(['c'], GroupsOf("MULTI", "PING", "SET c 1", "SET ca 2", "EXEC"));
    }

    [Fact]
    public void EXEC_goes_to_the_group_of_the_first_watched_key() => Assert.Equal(['d', 'd'], GroupsOf("WATCH d", "MULTI", "SET dc 1", "EXEC"));

    /// <summary>With a missing reply, the client would take the next reply for it.</summary>
    [Theory]
    [InlineData("DBSIZE", ":0")]
    [InlineData("FLUSHALL", "+OK")]
    [InlineData("RANDOMKEY", "$-1")]
    public void EXEC_answers_all_commands_during_a_split_of_the_partition(string command, string reply)
    {
        var router = new KeyRouter { HasPartitions = false, Partitions = 1 };
        using var fixture = new RespFixture(router: router);
        fixture.Executor.Fault = _ =>
        {
            router.Partitions = 2;
            return null;
        };
        var client = fixture.Connect();
        client.Do("MULTI");
        client.Do(command);
        client.Do("PING");
        Assert.Equal($"*2\r\n{reply}\r\n+PONG\r\n", client.Do("EXEC"));
    }

    [Fact]
    public void A_read_under_the_lease_uses_the_group_of_its_key()
    {
        var router = new KeyRouter { HasPartitions = false };
        using var fixture = new RespFixture(router: router);
        var client = fixture.Connect();
        Assert.Equal("$-1\r\n", client.Do("GET", "b"));
        Assert.All(router.Asked, key => Assert.Equal("b", key));
        Assert.Equal(0, fixture.Executor.Applied);
    }

    [Fact]
    public void A_pipeline_to_groups_without_a_leader_takes_one_timeout()
    {
        using var fixture = WithTimeouts(hasLeaders: false, secondsAgo: 0);
        var client = fixture.Connect();
        client.Send("SET a 1\r\nMULTI\r\nSET a 2\r\nEXEC\r\nGET a\r\nSET b 1\r\nMGET a b\r\nPING\r\n");
        fixture.Executor.Turn(1);
        Assert.Equal("-CLUSTERDOWN +OK +QUEUED -CLUSTERDOWN -CLUSTERDOWN -CLUSTERDOWN -CLUSTERDOWN +PONG ",
            string.Join(' ', client.Received().Split("\r\n").Select(r => r.Split(' ')[0])));

        // Later commands are sent again, also after a single one has failed.
        for (var i = 0; i < 2; i++)
        {
            Assert.Equal("", client.Send("SET a 3\r\n"));
            fixture.Executor.Turn(1);
            Assert.Equal("-CLUSTERDOWN no leader\r\n", client.Received());
        }
    }

    [Theory]
    [InlineData(false, 0, 0)]
    [InlineData(true, 0, 1)]
    [InlineData(false, 600, 1)]
    public void The_rest_of_a_pipeline_is_refused_only_without_a_leader_and_soon_after_a_timeout(bool hasLeaders, long secondsAgo, int sent)
    {
        using var fixture = WithTimeouts(hasLeaders, secondsAgo);
        fixture.Connect().Send("SET a 1\r\nGET b\r\n");
        fixture.Executor.Turn(1);
        Assert.Equal(sent, fixture.Executor.Waiting);
    }

    private static RespFixture WithTimeouts(bool hasLeaders, long secondsAgo)
    {
        var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: item => item.Execute(), router: new KeyRouter());
        fixture.Executor.HasLease = false;
        fixture.Executor.HasLeaders = hasLeaders;
        fixture.Executor.Fault = operation =>
        {
            operation.Deadline = fixture.Executor.Now - (secondsAgo * 1_000_000_000);
            return (OperationStatus.Unavailable, "no leader");
        };
        return fixture;
    }

    /// <summary>Groups of the operations that were submitted before the last reply, in order.</summary>
    private static char[] GroupsOf(params string[] commands)
    {
        // A transaction ends in the background after its reply.
        var groups = new ConcurrentQueue<char>();
        using var fixture = new RespFixture(router: new KeyRouter());
        fixture.Executor.HasLease = false;
        fixture.Executor.Fault = operation =>
        {
            groups.Enqueue((char)operation.Group);
            return null;
        };
        var client = fixture.Connect();
        foreach (var command in commands)
            client.Do(command.Split(' '));
        return [.. groups];
    }

    /// <summary>Routes each key to the group and partition whose number is its first byte.</summary>
    private sealed class KeyRouter : IKeyRouter
    {
        public const char Default = '*', Empty = '0';

        public List<string> Asked { get; } = [];

        public bool HasPartitions { get; init; } = true;

        public int Partitions { get; set; } = 2;

        public ulong HashOf(ReadOnlySpan<byte> key)
        {
            Asked.Add(System.Text.Encoding.Latin1.GetString(key));
            return key.IsEmpty ? Empty : key[0];
        }

        public KeyLayout? Layout =>
            field?.Partitions.Count == Partitions ? field : field = new(1, [.. Enumerable.Repeat(new PartitionShare(0, 0), Partitions)]);

        public PartitionRoute RouteOf(ulong hash) => new((uint)hash, HasPartitions ? (uint)hash : 0u);

        public PartitionRoute RouteOfPartition(int index) => new(Default, 0);

        public bool TryReroute(Operation operation) => false;
    }
}
