using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

public sealed class RespConnectionTests
{
    private static string Encode(params string[] arguments) => RespFixture.Client.Encode(arguments);

    [Fact]
    public void Writes_that_arrive_together_are_submitted_together_and_answered_in_order()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        var client = fixture.Connect();
        Assert.Equal("", client.Send(Encode("SET", "a", "1") + Encode("INCR", "a") + Encode("INCR", "a") + Encode("DEL", "a")));
        Assert.Equal(4, fixture.Executor.Waiting);
    }

    [Fact]
    public async Task Replies_of_a_batch_come_back_through_the_pump_in_order()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        var client = fixture.Connect();
        client.Send(Encode("SET", "a", "1") + Encode("INCR", "a") + Encode("INCR", "a"));
        fixture.Executor.Turn();
        Assert.Equal("+OK\r\n:2\r\n:3\r\n", await client.ReceiveAsync(13));
    }

    [Fact]
    public void A_read_waits_for_the_writes_before_it()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        var client = fixture.Connect();
        client.Send(Encode("SET", "a", "1") + Encode("GET", "a") + Encode("SET", "a", "2") + Encode("GET", "a"));
        Assert.Equal(1, fixture.Executor.Waiting);
        fixture.Executor.Turn(1);
        Assert.Equal("+OK\r\n$1\r\n1\r\n", client.Received());
        Assert.Equal(1, fixture.Executor.Waiting);
        fixture.Executor.Turn(1);
        Assert.Equal("+OK\r\n$1\r\n2\r\n", client.Received());
    }

    [Fact]
    public void Without_a_lease_several_reads_are_in_flight()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        fixture.Executor.HasLease = false;
        var client = fixture.Connect();
        client.Send(Encode("GET", "a") + Encode("GET", "b") + Encode("TTL", "c"));
        Assert.Equal(3, fixture.Executor.Waiting);
    }

    [Fact]
    public async Task Operations_that_complete_out_of_order_are_answered_in_order()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        var client = fixture.Connect();
        client.Send(Encode("SET", "a", "1") + Encode("SET", "b", "2") + Encode("INCR", "a"));
        fixture.Executor.TurnLast();
        await PassThroughPump();
        Assert.Equal("", client.Received());
        fixture.Executor.TurnLast();
        fixture.Executor.TurnLast();
        await PassThroughPump();
        Assert.Equal("+OK\r\n+OK\r\n:1\r\n", client.Received());

        // The pump runs connections in their order: when it has answered this one, the other has run. Each call uses a
        // new connection, because the pump may still be finishing the last one.
        async Task PassThroughPump()
        {
            var beside = fixture.ConnectBeside(client);
            beside.Do("SET", "c", "3");
            fixture.Executor.TurnLast();
            await beside.ReceiveAsync(5);
        }
    }

    [Fact]
    public void An_error_is_sent_after_the_replies_of_earlier_writes()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        var client = fixture.Connect();
        Assert.Equal("", client.Send(Encode("SET", "a", "1") + Encode("NOSUCH") + Encode("SET", "a") + "*1\r\n$-5\r\n"));
        Assert.False(client.IsClosed);
        Assert.Equal(1, fixture.Executor.Waiting);
    }

    [Fact]
    public void A_protocol_error_is_reported_and_ends_the_connection()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal("+PONG\r\n-ERR Protocol error: expected '$', got 'x'\r\n", client.Send("PING\r\n*1\r\nx\r\n"));
        Assert.True(client.IsClosed);
    }

    [Fact]
    public void Commands_sent_before_the_client_closes_are_answered()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal("+OK\r\n", client.Send(Encode("SET", "a", "1") + "*2\r\n$3\r\nGET"));
        client.HangUp();
        Assert.True(client.IsClosed);
    }

    /// <summary>The commands are slow, so other clients are served in between; the first one arrived in two pieces.</summary>
    [Fact]
    public void All_of_many_commands_sent_before_the_client_closes_are_answered()
    {
        var later = new Queue<IThreadPoolWorkItem>();
        using var fixture = new RespFixture(schedule: later.Enqueue, clock: new HurriedClock());
        var client = fixture.Connect();
        client.Write("PI"u8);
        client.HangUpBehind(Encoding.ASCII.GetBytes("NG\r\n" + string.Concat(Enumerable.Repeat("PING\r\n", 99))));
        while (later.TryDequeue(out var work))
            work.Execute();
        Assert.Equal(string.Concat(Enumerable.Repeat("+PONG\r\n", 100)), client.Received());
        Assert.True(client.IsClosed);
    }

    [Fact]
    public async Task A_connection_is_not_released_while_operations_are_in_flight()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        var client = fixture.Connect();
        client.Send(Encode("SET", "a", "1"));
        client.HangUp();
        Assert.False(client.IsClosed);
        fixture.Executor.Turn();
        await client.Closed;
        Assert.Equal("+OK\r\n", client.Received());
    }

    [Fact]
    public async Task A_stopping_server_answers_received_commands()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        var client = fixture.Connect();
        client.Send(Encode("SET", "a", "1") + Encode("GET", "a"));
        client.Stop();
        Assert.False(client.IsClosed);
        fixture.Executor.Turn();
        await client.Closed;
        Assert.Equal("+OK\r\n$1\r\n1\r\n", client.Received());
    }

    [Fact]
    public void An_idle_connection_stops_at_once()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        client.Stop();
        Assert.True(client.IsClosed);
    }

    [Fact]
    public void A_client_that_does_not_read_is_paused_until_it_reads()
    {
        using var fixture = new RespFixture(limits: new RespLimits { OutputHighWater = 4096 });
        var client = fixture.Connect(outputPause: 8192);
        client.Do("SET", "a", new string('x', 1000));
        client.Write(Encoding.Latin1.GetBytes(string.Concat(Enumerable.Repeat(Encode("GET", "a"), 1000))));
        var replies = 0;
        while (client.ReceiveOnce() is > 0 and var more)
        {
            Assert.InRange(more, 1, 16 << 10);
            replies += more;
        }
        Assert.Equal(1000 * 1009, replies);
    }

    [Fact]
    public async Task An_error_waits_for_a_reply_that_is_read_slowly()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        fixture.Executor.HasLease = false;
        var client = fixture.Connect(outputPause: 8192);
        client.Do("SET", "a", new string('x', 20_000));
        fixture.Executor.Turn();
        await client.ReceiveAsync(5);
        client.Write(Encoding.Latin1.GetBytes(Encode("GET", "a") + "*1\r\nx\r\n"));
        // The pump may still be finishing the last reply, and then runs the connection again.
        await Wait.UntilAsync(() => fixture.Executor.Waiting != 0);
        fixture.Executor.Turn();
        Assert.Contains("x\r\n-ERR Protocol error", await client.ReceiveAsync(20_030), StringComparison.Ordinal);
    }

    [Fact]
    public void A_reset_of_a_client_that_does_not_read_is_not_an_internal_error()
    {
        var log = new LineLogger();
        using var fixture = new RespFixture(limits: new RespLimits { OutputHighWater = 4096 }, logger: log);
        var client = fixture.Connect(outputPause: 8192);
        client.Do("SET", "a", new string('x', 1000));
        client.Write(Encoding.Latin1.GetBytes(string.Concat(Enumerable.Repeat(Encode("GET", "a"), 1000))));
        client.Reset();
        while (client.ReceiveOnce() > 0)
        {
        }
        Assert.True(client.IsClosed);
        Assert.All(log.Lines, line => Assert.StartsWith("Debug: ", line, StringComparison.Ordinal));
    }

    [Fact]
    public void Operations_in_flight_have_a_limit()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, new RespLimits { MaxPendingOperations = 10 });
        var client = fixture.Connect();
        client.Send(string.Concat(Enumerable.Repeat(Encode("INCR", "a"), 100)));
        Assert.Equal(10, fixture.Executor.Waiting);
    }

    [Fact]
    public void So_have_their_arguments()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual);
        var command = Encode(["DEL", .. Enumerable.Repeat("k", 2_047)]);
        fixture.Connect().Send(string.Concat(Enumerable.Repeat(command, 6)));
        Assert.Equal(4, fixture.Executor.Waiting);
    }

    [Theory]
    [InlineData(OperationStatus.Unavailable, "no leader", "-CLUSTERDOWN no leader\r\n")]
    [InlineData(OperationStatus.OutcomeUnknown, "the deadline\r\npassed",
        "-UNKNOWN the write may or may not have taken effect (request 1-7-9): the deadline  passed\r\n")]
    public void Different_outcomes_of_writes_have_different_errors(OperationStatus status, string reason, string reply)
    {
        using var fixture = new RespFixture();
        fixture.Executor.Fault = _ => (status, reason);
        Assert.Equal(reply, fixture.Connect().Do("SET", "a", "1"));
    }

    [Fact]
    public void A_read_with_an_unknown_outcome_returns_TRYAGAIN()
    {
        using var fixture = new RespFixture();
        fixture.Executor.HasLease = false;
        fixture.Executor.Fault = _ => (OperationStatus.OutcomeUnknown, "no answer");
        Assert.Equal("-TRYAGAIN no answer\r\n", fixture.Connect().Do("GET", "a"));
    }

    [Fact]
    public void Keys_and_values_over_a_limit_are_refused_and_the_connection_continues()
    {
        using var fixture = new RespFixture(limits: new RespLimits { MaxKeyBytes = 10, MaxValueBytes = 100, MaxCommandBytes = 1000 });
        var client = fixture.Connect();
        Assert.Equal("+OK\r\n", client.Do("SET", new string('k', 10), new string('v', 100)));
        Assert.Equal("-ERR the key has 11 bytes; the limit is 10 bytes\r\n",
            client.Do("SET", new string('k', 11), "v"));
        Assert.Equal("-ERR an argument has 101 bytes; the limit is 100 bytes\r\n",
            client.Do("SET", "k", new string('v', 101)));
        Assert.Equal(":1\r\n", client.Do("DBSIZE"));
    }

    [Fact]
    public void A_refused_command_makes_EXEC_fail()
    {
        using var fixture = new RespFixture(limits: new RespLimits { MaxKeyBytes = 10, MaxValueBytes = 100, MaxQueuedBytes = 420 });
        var client = fixture.Connect();
        foreach (var bad in new[] { Encode("SET", "k", new string('v', 101)), Encode("SET", new string('k', 11), "v"), Encode("KEYS", "*"),
            Encode("MSETNX", "a", "b") })
        {
            client.Do("MULTI");
            Assert.StartsWith("-ERR", client.Send(bad), StringComparison.Ordinal);
            Assert.StartsWith("-EXECABORT", client.Do("EXEC"), StringComparison.Ordinal);
        }
        client.Do("MULTI");
        Assert.Equal("+QUEUED\r\n", client.Do("SET", "k", new string('v', 90)));
        Assert.Equal("+QUEUED\r\n", client.Do("SET", "k", new string('v', 90)));
        Assert.StartsWith("-ERR the transaction has ", client.Do("SET", "k", new string('v', 90)), StringComparison.Ordinal);
        Assert.StartsWith("-EXECABORT", client.Do("EXEC"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("POST / HTTP/1.1\r\nHost: localhost:6379\r\n\r\nSET a 1\r\n", "")]
    [InlineData("post /\r\nSET a 1\r\n", "")]
    [InlineData("GET / HTTP/1.1\r\nHost: localhost:6379\r\nSET a 1\r\n", "-ERR wrong number of arguments for 'get' command\r\n")]
    [InlineData("*1\r\n$5\r\nHOST:\r\nSET a 1\r\n", "")]
    public void An_HTTP_request_ends_the_connection_and_is_not_executed(string request, string answer)
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal(answer, client.Send(request));
        Assert.True(client.IsClosed);
        Assert.Equal("$-1\r\n", fixture.Connect().Do("GET", "a"));
    }

    [Fact]
    public void After_CLIENT_REPLY_OFF_an_oversized_command_gets_no_reply()
    {
        using var fixture = new RespFixture(limits: new RespLimits { MaxValueBytes = 100 });
        var client = fixture.Connect();
        var oversized = Encode("SET", "k", new string('v', 101));
        Assert.Equal("+PONG\r\n", client.Send(Encode("CLIENT", "REPLY", "SKIP") + oversized + Encode("PING")));
        Assert.Equal("", client.Send(Encode("CLIENT", "REPLY", "OFF") + oversized + Encode("PING") + oversized));
        Assert.Equal("+OK\r\n", client.Do("CLIENT", "REPLY", "ON"));
        Assert.StartsWith("-ERR an argument has 101", client.Send(oversized), StringComparison.Ordinal);
    }

    [Fact]
    public void NUL_bytes_behind_a_number_are_not_part_of_it()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        client.Do("SET", "k", "1");
        foreach (var command in new[] { "INCRBYFLOAT", "INCRBY", "DECRBY", "EXPIRE", "PEXPIREAT" })
            Assert.StartsWith("-ERR value is not", client.Do(command, "k", "5\0"), StringComparison.Ordinal);
        client.Do("SET", "k", "1\0");
        Assert.Equal("-ERR value is not a valid float\r\n", client.Do("INCRBYFLOAT", "k", "1"));
        Assert.Equal("-ERR value is not an integer or out of range\r\n", client.Do("INCR", "k"));
        Assert.StartsWith("-ERR", client.Do("SCAN", "0\0"), StringComparison.Ordinal);
        Assert.StartsWith("-ERR", client.Do("SET", "k", "1", "EX", "5\0"), StringComparison.Ordinal);
    }

    [Fact]
    public void A_transaction_is_one_operation()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        client.Send(Encode("MULTI") + Encode("SET", "a", "1") + Encode("INCR", "a") + Encode("GET", "a"));
        var before = fixture.Executor.Applied;
        Assert.Equal("*3\r\n+OK\r\n:2\r\n$1\r\n2\r\n", client.Do("EXEC"));
        Assert.Equal(before + 1, fixture.Executor.Applied);
    }

    [Fact]
    public void WATCH_detects_a_write_of_another_client()
    {
        using var fixture = new RespFixture();
        var (one, other) = (fixture.Connect(), fixture.Connect());
        one.Do("SET", "a", "1");
        one.Do("WATCH", "a");
        other.Do("SET", "a", "1");
        Assert.Equal("+OK\r\n+QUEUED\r\n*-1\r\n", one.Send(Encode("MULTI") + Encode("SET", "a", "2") + Encode("EXEC")));
        Assert.Equal("$1\r\n1\r\n", one.Do("GET", "a"));
    }

    [Theory]
    [InlineData(OperationStatus.Unavailable)]
    [InlineData(OperationStatus.OutcomeUnknown)]
    public void A_failed_EXEC_does_not_change_the_connection(OperationStatus status)
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        fixture.Executor.Fault = _ => (status, "no leader");
        client.Send(Encode("MULTI") + Encode("CLIENT", "SETNAME", "me") + Encode("SET", "a", "1") + Encode("EXEC"));
        fixture.Executor.Fault = null;
        Assert.Equal("$-1\r\n", client.Do("CLIENT", "GETNAME"));
        Assert.Equal("+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n", client.Send(Encode("MULTI") + Encode("CLIENT", "GETNAME") + Encode("EXEC")));
    }

    [Fact]
    public void CLIENT_REPLY_SKIP_inside_EXEC_applies_to_the_next_command()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        client.Send(Encode("MULTI") + Encode("SET", "a", "1") + Encode("CLIENT", "REPLY", "SKIP") + Encode("EXEC"));
        Assert.Equal("$1\r\n2\r\n", client.Send(Encode("ECHO", "1") + Encode("ECHO", "2")));
    }

    [Fact]
    public void EXEC_fails_after_a_failed_WATCH()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        fixture.Executor.Fault = _ => (OperationStatus.Unavailable, "no leader");
        Assert.StartsWith("-CLUSTERDOWN", client.Do("WATCH", "a"), StringComparison.Ordinal);
        fixture.Executor.Fault = null;
        Assert.EndsWith("*-1\r\n", client.Send(Encode("MULTI") + Encode("SET", "a", "2") + Encode("EXEC")), StringComparison.Ordinal);
    }

    /// <summary>
    /// Regression: a lost reply to WATCH was requested again. The key had changed since the GET after it, and EXEC
    /// overwrote that change.
    /// </summary>
    [Theory]
    [InlineData("a")]
    [InlineData("a", "b")]
    public void A_read_after_WATCH_waits_for_the_revisions(params string[] keys)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        fixture.Executor.HasLease = false;
        var client = fixture.Connect();
        client.Send(Encode(["WATCH", .. keys]) + Encode("GET", "a"));
        Assert.Equal(1, fixture.Executor.Waiting);
        fixture.Executor.Turn(1);
        Assert.Equal("+OK\r\n", client.Received());
        Assert.Equal(1, fixture.Executor.Waiting);
    }

    [Theory]
    [InlineData(OperationStatus.Unavailable, "-CLUSTERDOWN")]
    [InlineData(OperationStatus.OutcomeUnknown, "-UNKNOWN")]
    public void Commands_of_a_failed_EXEC_do_not_run_with_the_next_one(OperationStatus status, string error)
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        fixture.Executor.Fault = _ => (status, "so says the test");
        Assert.Contains(error, client.Send(Encode("MULTI") + Encode("INCR", "a") + Encode("APPEND", "b", "x") + Encode("EXEC")),
            StringComparison.Ordinal);
        fixture.Executor.Fault = null;
        Assert.Equal("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n", client.Send(Encode("MULTI") + Encode("SET", "c", "1") + Encode("EXEC")));
        Assert.Equal("$-1\r\n$-1\r\n$1\r\n1\r\n", client.Send(Encode("GET", "a") + Encode("GET", "b") + Encode("GET", "c")));
    }

    /// <summary>The thread also serves other sockets and a group's log.</summary>
    [Theory]
    [InlineData(10_001, "DEL", "k")]
    [InlineData(1, "PUBSUB", "CHANNELS")]
    [InlineData(101, "MULTI", "PUBLISH", "channel", "message")]
    [InlineData(101, "MULTI", "INFO", "memory")]
    public void Slow_commands_run_on_the_thread_pool(int count, params string[] command)
    {
        var later = new Queue<IThreadPoolWorkItem>();
        using var fixture = new RespFixture(schedule: later.Enqueue);
        var client = fixture.Connect(long.MaxValue / 2);
        if (command[0] == "MULTI")
            client.Send(Encode("MULTI") + string.Concat(Enumerable.Repeat(Encode(command[1..]), count)));
        var sent = command[0] == "MULTI" ? Encode("EXEC") : Encode([.. command, .. Enumerable.Repeat("k", count - 1)]);
        Assert.Equal("", client.Send(sent + Encode("PING")));
        while (later.TryDequeue(out var item))
            item.Execute();
        var reply = client.Received();
        Assert.StartsWith(command[0] == "MULTI" ? "*101\r\n" : command[0] == "DEL" ? ":0\r\n" : "*0\r\n", reply, StringComparison.Ordinal);
        Assert.EndsWith("+PONG\r\n", reply, StringComparison.Ordinal);
    }

    [Fact]
    public void Other_clients_are_served_between_two_slow_commands()
    {
        var later = new Queue<IThreadPoolWorkItem>();
        using var fixture = new RespFixture(schedule: later.Enqueue, clock: new HurriedClock());
        var client = fixture.Connect();
        Assert.Equal("+PONG\r\n", client.Send("PING\r\nPING\r\nPING\r\n"));
        later.Dequeue().Execute();
        Assert.Equal("+PONG\r\n", client.Received());
    }

    [Fact]
    public void Replies_can_be_turned_off()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal("", client.Do("CLIENT", "REPLY", "SKIP"));
        Assert.Equal("", client.Do("SET", "a", "1"));
        Assert.Equal("$1\r\n1\r\n", client.Do("GET", "a"));
        Assert.Equal("", client.Send(Encode("CLIENT", "REPLY", "OFF") + Encode("SET", "a", "2") + Encode("GET", "a") + Encode("NOSUCH")
            + Encode("PING")));
        Assert.Equal("+OK\r\n", client.Do("CLIENT", "REPLY", "ON"));
        Assert.Equal("$1\r\n2\r\n", client.Do("GET", "a"));
    }

    [SeededProperty(40)]
    public void The_replies_do_not_depend_on_how_the_stream_is_cut(Seed seed)
    {
        var random = new Random(seed);
        var stream = new StringBuilder();
        for (var i = 0; i < 60; i++)
        {
            var key = $"k{random.Next(4)}";
            stream.Append(random.Next(8) switch
            {
                0 => Encode("SET", key, new string('v', random.Next(3000))),
                1 => Encode("GET", key),
                2 => Encode("APPEND", key, "x"),
                3 => $"STRLEN {key}\r\n",
                4 => Encode("DEL", key, "k0"),
                5 => Encode("MGET", "k0", "k1", "k2"),
                6 => Encode("MULTI") + Encode("SET", key, "1") + Encode("INCR", key) + Encode("EXEC"),
                _ => Encode("NOSUCH"),
            });
        }
        var bytes = Encoding.Latin1.GetBytes(stream.ToString());
        string Run(int largest)
        {
            using var fixture = new RespFixture();
            var client = fixture.Connect();
            var replies = new StringBuilder();
            var cut = new Random(seed);
            for (var at = 0; at < bytes.Length;)
            {
                var size = Math.Min(cut.Next(1, largest + 1), bytes.Length - at);
                replies.Append(client.Send(bytes.AsSpan(at, size)));
                at += size;
            }
            while (client.Received() is { Length: > 0 } more)
                replies.Append(more);
            return replies.ToString();
        }
        Assert.Equal(Run(1 << 20), Run(700));
    }

    [Fact]
    public async Task A_threaded_executor_and_pipelined_clients_lose_nothing()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Thread);
        const int rounds = 200;
        var clients = Enumerable.Range(0, 8).Select(_ => fixture.Connect()).ToList();
        await Task.WhenAll(clients.Select(client => Task.Run(async () =>
        {
            var batch = Encoding.Latin1.GetBytes(string.Concat(Enumerable.Repeat(Encode("SET", "k", "v"), 16)));
            for (var round = 0; round < rounds; round++)
            {
                client.Write(batch);
                Assert.Equal(string.Concat(Enumerable.Repeat("+OK\r\n", 16)), await client.ReceiveAsync(80));
            }
        })));
        Assert.Equal(8 * 16 * rounds, fixture.Executor.Applied);
    }

    [Fact]
    public void Reads_and_writes_in_steady_state_allocate_nothing()
    {
        var stream = Encoding.Latin1.GetBytes(
            string.Concat(Enumerable.Repeat(Encode("SET", "key", new string('v', 256)) + Encode("GET", "key"), 20)));
        // The connection must not continue on another thread, which would need new buffers.
        var server = new RespServer(
            new ServerContext(new CannedExecutor(), new FixedRoute(new PartitionRoute(1, 0)), () => new([], 1, []),
                Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance)
            {
                Clock = new RespFixture.UnhurriedClock(),
            });
        using var sink = new RespWireCounter(server);
        for (var i = 0; i < 50; i++)
            sink.Run(stream);
        // A collection caused by another test removes pooled buffers, so the best of several rounds counts.
        var perCommand = Enumerable.Range(0, 5).Min(_ =>
        {
            var before = GC.GetAllocatedBytesForCurrentThread();
            for (var i = 0; i < 50; i++)
                sink.Run(stream);
            return (GC.GetAllocatedBytesForCurrentThread() - before) / (50.0 * 40);
        });
        // Only the test's own flush is left.
        Assert.True(perCommand < 8, $"{perCommand} bytes per command");
    }

    [Fact]
    public void An_internal_error_before_the_submission_of_commands_closes_the_connection()
    {
        using var fixture = new RespFixture(router: new FaultyRouter());
        var client = fixture.Connect();
        client.Send(Encode("SET", "a", "1") + Encode("SET", "bad", "1"));
        Assert.True(client.IsClosed);
        Assert.Equal(0, fixture.Executor.Applied);
    }

    private sealed class FaultyRouter : IKeyRouter
    {
        public int Partitions => 1;

        public KeyLayout? Layout { get; } = new(0, [new PartitionShare(0, 0)]);

        public PartitionRoute RouteOf(ulong hash) => RouteOfPartition(0);

        public PartitionRoute RouteOfPartition(int index) => new(1, 0);

        public bool TryReroute(Operation operation) => false;

        public ulong HashOf(ReadOnlySpan<byte> key) => key.Length == 1 ? 0UL : throw new ArgumentException("this key is in no group");
    }

    /// <summary>Completes operations without executing them, so that only allocations of the connection count.</summary>
    private sealed class CannedExecutor : IOperationExecutor
    {
        private readonly byte[] _value = new byte[256];

        public long Now => 0;

        public bool IsLeaderReachable(uint group) => true;

        public GroupTime TimeOf(uint group) => default;


        public void Submit(Operation operation)
        {
            operation.Result.Clear();
            operation.Result.Write(stackalloc byte[9]);
            operation.Status = OperationStatus.Completed;
            operation.OnCompleted();
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
        {
            value.Write(_value);
            (found, header) = (true, new RecordHeader(1, 0));
            return true;
        }
    }

    /// <summary>A clock that advances by ten milliseconds at each read.</summary>
    private sealed class HurriedClock : TimeProvider
    {
        private long _time;

        public override long TimestampFrequency => 1000;

        public override long GetTimestamp() => _time += 10;
    }
}
