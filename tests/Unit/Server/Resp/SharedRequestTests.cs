using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Commands of a pipeline that travel as one request.</summary>
public sealed class SharedRequestTests : IDisposable
{
    private readonly RespFixture _fixture = new();
    private readonly RespFixture.Client _client;

    // For each write that has reached the group: the number of commands in a shared batch, 0 for a vote, and otherwise 1.
    private readonly List<uint> _writes = [];
    private OperationStatus? _sharedOutcome;

    public SharedRequestTests()
    {
        (Executor.FeatureLevel, Executor.SupportsChains, Executor.HasSameNodes) = (FeatureLevel.Current, true, true);
        Executor.Fault = OnOperation;
        _client = _fixture.Connect();
    }

    private MemoryExecutor Executor => _fixture.Executor;

    public void Dispose() => _fixture.Dispose();

    [Theory]
    [InlineData("SET a 1", "+OK", "1")]
    [InlineData("SET a 1|HSET b f v|LPUSH c x y|DEL d|INCR e|LPOP f", "+OK :1 :2 :0 :1 $-1", "6")]
    [InlineData("INCR a|INCR b|INCR a|INCR c|INCR c", ":1 :1 :2 :1 :2", "2 2 1")]
    [InlineData("LPUSH a x|LPUSH a y|LPOP a|EXPIRE a 9|LPOP a", ":1 :2 y :1 x", "4 1")]
    [InlineData("INCR a|INCR a|INCR a", ":1 :2 :3", "1 1 1")]
    [InlineData("SET a 1|SET b 1|MSET c 1 d 1|SET e 1|SET f 1", "+OK +OK +OK +OK +OK", "2 1 2")]
    [InlineData("SET a 1|SET b 1 PXAT 99999999999999|SET c 1", "+OK +OK +OK", "1 1 1")]
    public async Task Neighbours_share_an_entry_unless_one_would_replace_the_value_of_another(string commands, string replies, string writes)
    {
        Assert.Equal(replies, await RunAsync(commands));
        Assert.Equal(writes, string.Join(' ', _writes));
    }

    [Theory]
    [InlineData("RPUSH a x|RPUSH a y|LPOP a 2|RPUSH a z", "Put Put Deleted Put")]
    [InlineData("MULTI|RPUSH a x|RPUSH a y|LPOP a 2|RPUSH a z|EXEC", "Put")]
    public async Task A_watch_gets_a_change_for_each_command_outside_a_transaction(string commands, string changes)
    {
        await RunAsync(commands);
        var watch = new RespFixture.Request { Kind = OperationKind.Read, Route = new PartitionRoute(1, 0) };
        WatchCommand.Encode(watch.Command, 1, 1 << 20, false, []);
        Executor.Submit(watch);
        var entry = Assert.Single(ChangePage.Read(new CommandResult(watch.Result.Span), static (_, _) => default!).Entries);
        Assert.Equal(changes, string.Join(' ', entry.Changes.Select(static change => change.Type)));
    }

    [Fact]
    public async Task A_read_in_a_shared_request_sees_the_writes_before_it_and_no_later_one()
    {
        await RunAsync("SET a 0|GET a|SET b 0");
        _writes.Clear();
        Assert.Equal("+OK 1 0 :1 1", await RunAsync("SET a 1|GET a|GET b|INCR b|GET b"));
        Assert.Equal([5u], _writes);
    }

    [Theory]
    [InlineData("INCR a|LPUSH text x|INCR b|INCR a|GET a", "^:1 -WRONGTYPE .* :1 :2 2$")]
    [InlineData("INCR a|SET text w NX|INCR a|GET text", @"^:1 \$-1 :2 v$")]
    [InlineData("INCR a|SET long w GET|INCR a|STRLEN long", @"^:1 \0+x :2 :1$")]
    public async Task After_a_failure_each_command_runs_once_and_in_order_with_its_own_reply(string commands, string replies)
    {
        await RunAsync("SET text v|SETRANGE long 9000 x");
        Assert.Matches(replies, await RunAsync(commands, _fixture.Connect()));
    }

    [Fact]
    public async Task A_connection_shares_again_when_enough_commands_have_travelled_alone()
    {
        await RunAsync("SET a v|INCR a2|SET a2 1 NX|INCR a");
        _writes.Clear();
        for (var i = 0; i < 40; i++)
            await RunAsync("SET a 1|SET b 1");
        Assert.Equal((1u, 2u), (_writes[0], _writes[^1]));
    }

    [Fact]
    public async Task A_later_removal_makes_no_room_for_a_write_beyond_the_quota()
    {
        await _client.DoAsync("AUTH", "shop", await _fixture.CreateTenantAsync("shop", new() { MaxKeys = 1 }));
        await RunAsync("SET old v");
        Assert.Matches("^-QUOTA .* :1 :0$", await RunAsync("SET new v|DEL old|DBSIZE"));
    }

    [Theory]
    [InlineData(OperationStatus.OutcomeUnknown, "^-UNKNOWN .*1-7-9.* -TRYAGAIN .* -UNKNOWN .*1-7-9")]
    [InlineData(OperationStatus.Unavailable, "^:1 0 :1$")]
    public async Task An_unknown_outcome_is_reported_and_a_refusal_is_left_to_the_single_commands(OperationStatus outcome, string replies)
    {
        await RunAsync("SET a 0|GET a|SET b 0");
        _sharedOutcome = outcome;
        Assert.Matches(replies, await RunAsync("INCR a|GET b|INCR b"));
    }

    [Theory]
    [InlineData(true, true, 9)]
    [InlineData(false, true, 31)]
    [InlineData(true, false, 94)]
    public async Task Reads_and_writes_over_several_groups_form_a_transaction_if_the_groups_fail_together(
        bool hasSameNodes, bool hasLeaders, int writes)
    {
        await _client.DoAsync("AUTH", "shop", await _fixture.CreateTenantAsync("shop", new() { Partitions = 4 }));
        await RunAsync("SET shared-key-0 0");
        (Executor.HasSameNodes, Executor.HasLeaders) = (hasSameNodes, hasLeaders);
        _writes.Clear();
        var numbers = Enumerable.Range(1, 100).ToList();
        var replies = await RunAsync(string.Join('|', numbers.Select(i => $"SET shared-key-{i} {i}|GET shared-key-{i - 1}|GET shared-key-{i + 1}")));
        Assert.Equal(string.Join(' ', numbers.Select(i => $"+OK {i - 1} $-1")), replies);
        Assert.Equal(hasSameNodes && hasLeaders, _writes.Contains(0));
        Assert.Equal(writes, _writes.Count);
    }

    [Fact]
    public async Task A_failed_command_in_a_transaction_fails_alone()
    {
        await _client.DoAsync("AUTH", "shop", await _fixture.CreateTenantAsync("shop", new() { Partitions = 4 }));
        await RunAsync("SET shared-key-30 text");
        var replies = await RunAsync(string.Join('|', Enumerable.Range(1, 40).Select(i => $"INCR shared-key-{i}|GET shared-key-{i}")));
        Assert.Matches("^(:1 1 ){29}-ERR [^:]* text( :1 1){10}$", replies);
        Assert.Contains(0u, _writes);
    }

    [Fact]
    public async Task A_cancelled_request_is_repeated_while_an_earlier_write_still_waits()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        (fixture.Executor.FeatureLevel, fixture.Executor.SupportsChains) = (FeatureLevel.Current, true);
        var client = fixture.Connect();
        client.Send("SET held 1\r\n");
        client.Send("SET a 1 XX\r\nSET b 1\r\n");
        fixture.Executor.TurnLast();
        await Wait.UntilAsync(() => fixture.Executor.Waiting == 3);
        Assert.Equal("", client.Received());
        fixture.Executor.Turn();
        Assert.Equal("+OK\r\n$-1\r\n+OK\r\n", await client.ReceiveAsync(15));
    }

    [Theory]
    [InlineData("b", 2)]
    [InlineData("lock", 1)]
    public void A_renewal_waits_only_for_shared_writes_to_its_own_key(string key, int submitted)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        (fixture.Executor.FeatureLevel, fixture.Executor.SupportsChains) = (FeatureLevel.Current, true);
        fixture.Connect().Send($"SET a 1\r\nDEL {key}\r\nLOCK.RENEW lock me 1000\r\n");
        Assert.Equal(submitted, fixture.Executor.Waiting);
        fixture.Executor.Turn();
    }

    private (OperationStatus, string)? OnOperation(Operation operation)
    {
        var command = operation.Command.Span;
        var isShared = CommandEnvelope.Kind(command) == CommandKind.Batch && CommandBatches.IsShared(command);
        if (isShared && BatchCommand.TryRead(command[CommandEnvelope.Size..], out var batch))
            _writes.Add(batch.CommandCount);
        else if (operation.Kind == OperationKind.Write && CommandEnvelope.Kind(command) != CommandKind.EndTransactions)
            _writes.Add(CommandEnvelope.Kind(command) == CommandKind.PrepareTransaction ? 0u : 1u);
        return isShared && _sharedOutcome is { } outcome ? (outcome, "lost") : null;
    }

    /// <summary>Sends a pipeline, and returns its replies without the lengths of their strings.</summary>
    private async Task<string> RunAsync(string commands, RespFixture.Client? client = null)
    {
        const string End = "$3\r\nend\r\n";
        client ??= _client;
        var replies = client.Send(commands.Replace("|", "\r\n", StringComparison.Ordinal) + "\r\nECHO end\r\n");
        await Wait.UntilAsync(() => (replies += client.Received()).EndsWith(End, StringComparison.Ordinal));
        return string.Join(' ', replies[..^End.Length].Split("\r\n").Where(line => line is "$-1" or [not '$', ..]));
    }
}
