using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;
using Client = RaftKv.Tests.Unit.Server.Resp.RespFixture.Client;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Clients that wait for data. The test decides when operations are applied and when timers fire.</summary>
public sealed partial class BlockingTests : IDisposable
{
    private const string TimedOut = "*-1\r\n";

    private readonly ManualClock _clock = new();
    private readonly RespFixture _node;
    private readonly Client _producer;
    private Func<Operation, (OperationStatus, string)?> _fault = static _ => null;
    private int _attempts;

    public BlockingTests()
    {
        _node = new(MemoryExecutorMode.Manual, new RespLimits { MaxAwaitedBytes = 8_000 }, static item => item.Execute(), clock: _clock);
        (_node.Executor.FeatureLevel, _node.Executor.ParksWatches) = (FeatureLevel.Current, true);
        _node.Executor.Fault = operation =>
        {
            _attempts += KindOf(operation) is CommandKind.ListPop or CommandKind.StreamDeliver ? 1 : 0;
            return _fault(operation);
        };
        _producer = _node.Connect();
    }

    public void Dispose() => _node.Dispose();

    [Fact]
    public void Clients_are_served_in_order_and_only_the_first_attempts()
    {
        var workers = Enumerable.Range(0, 8).Select(_ => Block("BLPOP q 0")).ToList();
        Assert.Equal(8, _attempts);
        Assert.Contains("blocked_clients:8\r", Do("INFO clients"), StringComparison.Ordinal);
        Assert.Contains("flags=b", Do("CLIENT LIST"), StringComparison.Ordinal);
        Do("RPUSH q a b");
        Assert.Equal([Pair("q", "a"), Pair("q", "b"), "", "", "", "", "", ""], workers.Select(w => w.Received()));
        Assert.Equal(8 + 3, _attempts);

        Do("RPUSH other a\r\nSET q text\r\nFLUSHALL\r\nMULTI\r\nRPUSH q gone\r\nDEL q\r\nEXEC");
        _clock.Tick();
        Assert.Equal(":1\r\n", Do("RPUSH new c"));
        Assert.Equal(8 + 3, _attempts);
        Do("RENAME new q");
        Assert.Equal(Pair("q", "c"), workers[2].Received());
    }

    [Fact]
    public void A_client_waits_for_several_keys_and_takes_from_one()
    {
        var (both, second) = (Block("BLMPOP 0 3 a b a RIGHT COUNT 2"), Block("BLMOVE b c LEFT LEFT 0"));
        var third = Block("BRPOP c 0");
        Do("SET a text\r\nRPUSH b 1 2 3");
        Assert.Equal($"*2\r\n$1\r\nb\r\n{Pair("3", "2")}", both.Received());
        Assert.Equal(("$1\r\n1\r\n", Pair("c", "1")), (second.Received(), third.Received()));
    }

    [Fact]
    public void An_error_of_the_first_client_passes_the_turn_on()
    {
        var (wrong, right) = (Block("BRPOPLPUSH q text 0"), Block("BRPOPLPUSH q list 0"));
        Do("SET text x\r\nRPUSH q a");
        Assert.StartsWith("-WRONGTYPE", wrong.Received(), StringComparison.Ordinal);
        Assert.Equal("$1\r\na\r\n", right.Received());
    }

    [Fact]
    public void Earlier_replies_are_sent_and_later_commands_wait_for_the_timeout()
    {
        var worker = _node.Connect();
        Assert.Equal(":1\r\n", Do("INCR n\r\nBLPOP q 0.5\r\nINCR n", worker));
        _clock.Tick();
        Assert.Equal($"{TimedOut}:2\r\n", Do("", worker));
        Assert.Equal(":1\r\n:1\r\n", Do("RPUSH q a") + Do("LLEN q"));
    }

    [Fact]
    public void An_attempt_under_way_at_the_timeout_is_delivered()
    {
        var worker = Block("BLPOP q 1");
        _producer.Send("RPUSH q a\r\n");
        // The push and the watch.
        _node.Executor.Turn(2);
        _clock.Tick();
        Assert.Equal("", worker.Received());
        Assert.Equal(Pair("q", "a"), Do("", worker));
    }

    [Theory]
    [InlineData("hang up", "")]
    [InlineData("hang up behind commands", "")]
    [InlineData("reset", "")]
    [InlineData("kill", "")]
    [InlineData("stop", "-CLUSTERDOWN")]
    public void No_element_is_taken_for_a_client_that_is_gone(string how, string reply)
    {
        var (gone, next) = (Block(how == "hang up behind commands" ? "BLPOP q 0\r\nPING\r\nBLPOP q 0" : "BLPOP q 0"), Block("BLPOP q 0"));
        Action end = how switch
        {
            "reset" => gone.Reset,
            "kill" => _node.Server.Sessions.Single(s => s.Id == 2).Disconnect,
            "stop" => gone.Stop,
            _ => gone.HangUp,
        };
        end();
        Assert.True(gone.IsClosed);
        Do("RPUSH q a b");
        Assert.Equal((reply, Pair("q", "a"), ":1\r\n"), (gone.Received().Split(' ')[0], next.Received(), Do("LLEN q")));
    }

    [Fact]
    public void A_client_that_does_not_read_is_passed()
    {
        var deaf = _node.Connect(outputPause: 2);
        deaf.Write("INCR n\r\nBLPOP q 0\r\n"u8);
        var next = Block("BLPOP q 0");
        Do("RPUSH q a b");
        Assert.Equal(Pair("q", "a"), next.Received());
        Assert.Equal($":1\r\n{Pair("q", "b")}", Do("", deaf));
    }

    [Fact]
    public void CLIENT_UNBLOCK_ends_a_wait()
    {
        var (first, second) = (Block("BLPOP q 0"), Block("BLPOP q 0"));
        Assert.Equal(":1\r\n:1\r\n:0\r\n", Do("CLIENT UNBLOCK 2") + Do("CLIENT UNBLOCK 3 ERROR") + Do("CLIENT UNBLOCK 3"));
        Assert.Equal((TimedOut, "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"), (first.Received(), second.Received()));
    }

    [Theory]
    [InlineData(CommandKind.Watch)]
    [InlineData(CommandKind.ListPop)]
    public void Waiting_survives_a_time_without_a_leader(CommandKind failing)
    {
        var worker = Block("BLPOP q 0");
        _fault = operation => KindOf(operation) == failing ? (OperationStatus.Unavailable, "no leader") : null;
        Do("RPUSH q a");
        Assert.Equal("", worker.Received());
        _fault = static _ => null;
        // A parked read of a node returns after a while, also without a change.
        _node.Executor.ParksWatches = false;
        _node.Executor.ResumeWatches();
        _clock.Tick();
        Assert.Equal(Pair("q", "a"), Do("", worker));
    }

    [Fact]
    public void An_unknown_outcome_is_reported()
    {
        var worker = Block("BLPOP q 0");
        _fault = static operation => KindOf(operation) == CommandKind.ListPop ? (OperationStatus.OutcomeUnknown, "no answer") : null;
        Do("RPUSH q a");
        Assert.StartsWith("-UNKNOWN", worker.Received(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_push_that_the_history_has_dropped_is_noticed()
    {
        var worker = Block("BLPOP q 0");
        _fault = static operation => KindOf(operation) == CommandKind.Watch ? (OperationStatus.Unavailable, "no leader") : null;
        Do("RPUSH q a");
        for (var i = 0; i < 8; i++)
            Do(Client.Encode("SET", "long", new string('v', 300_000))[..^2]);
        _fault = static _ => null;
        _clock.Tick();
        Assert.Equal(Pair("q", "a"), Do("", worker));
    }

    [Theory]
    [InlineData(ResultStatus.Ok)]
    [InlineData(ResultStatus.LimitExceeded)]
    public void A_change_that_cannot_be_read_ends_no_shard_and_no_wait(ResultStatus status)
    {
        var worker = Block("BLPOP q 0");
        _fault = operation =>
        {
            if (KindOf(operation) != CommandKind.Watch || WatchCommand.StartRevisionOf(operation.Command.Span) == 0)
                return null;
            // An Ok without a body is malformed.
            CommandResult.Write(operation.Result, status);
            return (OperationStatus.Completed, "");
        };
        Do("RPUSH q a");
        _clock.Tick();
        Assert.Equal(Pair("q", "a"), Do("", worker));
    }

    [Fact]
    public void Awaited_keys_count_until_their_watches_have_ended()
    {
        Block("BLPOP a b c d e f g 0").HangUp();
        Assert.StartsWith("-ERR the keys that the tenant's clients wait for", Do("BLPOP h 0"), StringComparison.Ordinal);
        Do("SET a text");
        Block("BLPOP h 0");
        Assert.EndsWith("the limit is 1024 keys\r\n", Do($"BLPOP {string.Join(' ', Enumerable.Range(0, 1_025))} 0"), StringComparison.Ordinal);
    }

    [Fact]
    public void A_key_that_changes_during_each_attempt_does_not_starve_the_others()
    {
        var queues = _node.Server.Context.WaitQueues;
        var waiter = queues.TryJoin(_node.Server.Sessions.Single(), ["a"u8.ToArray(), "b"u8.ToArray()], WaitRule.ForPop(ValueKind.List), 0, 0)!;
        Do("RPUSH a x\r\nRPUSH b x");
        var turns = new List<int>();
        for (var i = 0; i < 4; i++)
        {
            turns.Add(waiter.Turn!.KeyIndex);
            queues.EndTurn(waiter, waiter.Turn, attemptedAt: 0, wasAnswered: true);
        }

        Assert.Equal([0, 1, 0, 1], turns);
    }

    [SeededProperty(5)]
    public void No_element_is_lost_or_doubled_and_no_client_sleeps_beside_one(Seed seed)
    {
        using var test = new BlockingTests();
        var (random, node) = (new Random(seed), test._node);
        var workers = Enumerable.Range(0, 12).Select(_ => node.Connect()).ToList();
        var producers = Enumerable.Range(0, 3).Select(_ => node.Connect()).ToList();
        var (busy, taken, pushed) = (new HashSet<Client>(), new List<string>(), 0);
        for (var step = 0; step < 600; step++)
        {
            var (choice, worker) = (random.Next(20), workers[random.Next(workers.Count)]);
            if (choice < 3)
                producers[choice].Send($"RPUSH {(random.Next(2) == 0 ? "a" : "b")} e{pushed++}\r\n");
            else if (choice < 10 && busy.Add(worker))
                Collect(worker, worker.Send($"BLPOP {(random.Next(2) == 0 ? "a b" : "b a")} {random.Next(2)}\r\n"));
            else if (choice == 10)
                test._clock.Tick();
            else
                node.Executor.Turn(random.Next(3));
            workers.ForEach(w => Collect(w, w.Received()));
        }

        var left = ElementsOf(test.Do("") + test.Do("LRANGE a 0 -1\r\nLRANGE b 0 -1"));
        workers.ForEach(w => Collect(w, w.Received()));
        Assert.True(left.Count == 0 || busy.Count == 0, $"{busy.Count} clients wait beside {left.Count} elements");
        Assert.Equal(Enumerable.Range(0, pushed).Select(i => $"e{i}").Order(StringComparer.Ordinal),
            taken.Concat(left).Order(StringComparer.Ordinal));

        void Collect(Client worker, string reply)
        {
            taken.AddRange(ElementsOf(reply));
            busy.RemoveWhere(w => w == worker && reply.Length > 0);
        }

        static List<string> ElementsOf(string reply) => [.. reply.Split("\r\n").Where(line => line.StartsWith('e'))];
    }

    [Fact]
    public async Task Keys_of_several_partitions_are_refused_and_other_tenants_cannot_end_a_wait()
    {
        using var node = new RespFixture(schedule: static item => item.Execute(), clock: _clock);
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var client = node.Connect();
        client.Do("AUTH", "shop", await node.CreateTenantAsync("shop", new TenantSettings { Partitions = 4 }));
        Assert.Equal($"-{Replies.KeysApart}\r\n", client.Send("BLPOP a b c d e f g h 0\r\n"));
        Assert.Equal("", client.Send("BLPOP {t}a {t}b 0\r\n"));
        Assert.Equal(":0\r\n", node.Connect().Send("CLIENT UNBLOCK 1\r\n"));
    }

    private static CommandKind KindOf(Operation operation) => CommandEnvelope.Kind(operation.Command.Span);

    private static string Pair(string first, string second) => Client.Encode(first, second);

    /// <summary>Sends inline commands, applies all operations, and returns the replies.</summary>
    private string Do(string commands, Client? client = null)
    {
        var replies = (client ??= _producer).Send(commands.Length == 0 ? "" : $"{commands}\r\n");
        _node.Executor.Turn();
        return replies + client.Received();
    }

    private Client Block(string commands)
    {
        var client = _node.Connect();
        Assert.Equal("", Do(commands, client));
        return client;
    }
}
