using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Redis.Execution;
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

    /// <summary>The command checks all partitions before it empties or lists the first one.</summary>
    [Theory]
    [InlineData("FLUSHDB")]
    [InlineData("KEYS *")]
    public void FLUSHDB_and_KEYS_visit_all_partitions_twice(string command) =>
        Assert.Equal([KeyRouter.Default, KeyRouter.Default, KeyRouter.Default, KeyRouter.Default], GroupsOf(command));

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

    /// <summary>
    /// Operations in flight may come back from the old group and be sent again, and a later command must not overtake
    /// them.
    /// </summary>
    [Fact]
    public void After_a_move_operations_in_flight_end_before_new_ones_begin()
    {
        var router = new KeyRouter();
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: item => item.Execute(), router: router);
        fixture.ApplyFirst(router.RouteOf('a'), into => SetPartitionCommand.Encode(into, default));
        var client = fixture.Connect();
        client.Send(RespFixture.Client.Encode("SET", "a", "0"));
        fixture.Executor.Turn(1);
        client.Send(RespFixture.Client.Encode("SET", "a", "1") + RespFixture.Client.Encode("SET", "a", "2"));
        Assert.Equal(2, fixture.Executor.Waiting);
        router.Version = 2;
        client.Send(RespFixture.Client.Encode("SET", "a", "3"));
        Assert.Equal(2, fixture.Executor.Waiting);
        fixture.Executor.Turn(2);
        Assert.Equal(1, fixture.Executor.Waiting);
    }

    /// <summary>Until its group has created the partition, the first request could be returned, and a later one applied before it.</summary>
    [Fact]
    public void A_pipeline_waits_until_its_partition_has_answered_once()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: item => item.Execute(), router: new KeyRouter());
        var pipeline = string.Concat(Enumerable.Repeat(RespFixture.Client.Encode("SET", "a", "1"), 5));
        fixture.Connect().Send(pipeline);
        Assert.Equal(1, fixture.Executor.Waiting);
        fixture.Executor.Fault = _ => (OperationStatus.Unavailable, "no leader");
        fixture.Executor.Turn(1);
        Assert.Equal(1, fixture.Executor.Waiting);
        fixture.Executor.Fault = null;
        fixture.Executor.Turn(1);
        Assert.Equal(1, fixture.Executor.Waiting);
        fixture.ApplyFirst(new PartitionRoute('a', 'a'), into => SetPartitionCommand.Encode(into, default));
        fixture.Executor.Turn(1);
        Assert.Equal(2, fixture.Executor.Waiting);
        fixture.Connect().Send(pipeline);
        Assert.Equal(7, fixture.Executor.Waiting);
    }

    [Fact]
    public void A_pipeline_to_a_partition_that_has_never_answered_takes_one_timeout()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: item => item.Execute(), router: new KeyRouter());
        fixture.Executor.Fault = operation =>
        {
            operation.Deadline = fixture.Executor.Now;
            return (OperationStatus.Unavailable, "no leader");
        };
        var client = fixture.Connect();
        client.Send("SET a 1\r\nSET a 2\r\nGET a\r\nPING\r\n");
        fixture.Executor.Turn(1);
        Assert.Equal(["-CLUSTERDOWN", "-CLUSTERDOWN", "-CLUSTERDOWN", "+PONG", ""], client.Received().Split("\r\n").Select(r => r.Split(' ')[0]));

        // Later commands are sent again, also after a single one has failed.
        for (var i = 0; i < 2; i++)
        {
            Assert.Equal("", client.Send("SET a 3\r\n"));
            fixture.Executor.Turn(1);
            Assert.Equal("-CLUSTERDOWN no leader\r\n", client.Received());
        }
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 1)]
    public void After_a_timeout_other_partitions_of_the_pipeline_are_asked_only_if_they_have_a_leader(bool hasLeaders, int sent)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: item => item.Execute(), router: new KeyRouter());
        fixture.Executor.HasLeaders = hasLeaders;
        fixture.Executor.Fault = operation =>
        {
            operation.Deadline = fixture.Executor.Now;
            return (OperationStatus.Unavailable, "no leader");
        };
        fixture.Connect().Send("SET a 1\r\nSET b 1\r\nSET c 1\r\n");
        fixture.Executor.Turn(1);
        Assert.Equal(sent, fixture.Executor.Waiting);
    }

    /// <summary>The last command arrives in two reads. Meanwhile the partition has answered another client, or time has passed.</summary>
    [Theory]
    [InlineData(false, 0, 0)]
    [InlineData(true, 0, 1)]
    [InlineData(false, 60, 1)]
    public void The_rest_of_a_pipeline_is_refused_only_while_its_partition_may_be_silent(bool hasAnswered, long secondsAgo, int sent)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: item => item.Execute(), router: new KeyRouter());
        fixture.Executor.Fault = operation =>
        {
            operation.Deadline = fixture.Executor.Now - (secondsAgo * 1_000_000_000);
            return (OperationStatus.Unavailable, "no leader");
        };
        var client = fixture.Connect();
        client.Send("SET a 1\r\nPING\r\nSET a");
        fixture.Executor.Turn(1);
        if (hasAnswered)
            fixture.Server.Context.ServedPartitions.Add(new PartitionRoute('a', 'a'));
        client.Send(" 2\r\n");
        Assert.Equal(sent, fixture.Executor.Waiting);
    }

    [Fact]
    public void Each_served_partition_is_remembered()
    {
        var served = new ServedPartitions();
        uint[] numbers = [1, 7, 8, 16_385, 100_000];
        foreach (var number in numbers)
            served.Add(new PartitionRoute(1, number));
        Assert.Equal(numbers, Enumerable.Range(1, 300_000).Select(n => (uint)n).Where(n => served.Contains(new PartitionRoute(2, n))));
        Assert.False(served.Contains(PartitionRoute.Unknown));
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

        public int Version { get; set; }

        public ulong HashOf(ReadOnlySpan<byte> key)
        {
            Asked.Add(System.Text.Encoding.Latin1.GetString(key));
            return key.IsEmpty ? Empty : key[0];
        }

        public KeyLayout? Layout => new(1, [.. Enumerable.Repeat(new PartitionShare(0, 0), Partitions)]);

        public PartitionRoute RouteOf(ulong hash) => new((uint)hash, HasPartitions ? (uint)hash : 0u);

        public PartitionRoute RouteOfPartition(int index) => new(Default, 0);

        public bool TryReroute(Operation operation) => false;
    }
}
