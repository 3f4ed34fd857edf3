using System.Globalization;
using System.Text;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Limits for the memory that clients can use on a node, for each client and for all together.</summary>
public sealed class RespMemoryTests
{
    private const int Large = 64 << 10;

    private static readonly RespLimits Limits = new()
    {
        MaxKeyBytes = 64, MaxValueBytes = Large, MaxCommandBytes = 2 * Large, MaxReplyBytes = 4 * Large,
        MaxPendingBytes = 4 * Large, MaxQueuedBytes = 2 * Large,
        MaxWatchedKeys = 10, MaxWatchedBytes = 100,
    };

    [Fact]
    public void Reads_of_a_client_that_does_not_read_its_replies_do_not_begin()
    {
        using var fixture = NewFixture();
        var client = fixture.Connect();
        SetAll(fixture, client);
        var before = fixture.Executor.Applied;
        client.Write(Commands(400, i => ["GET", $"k{i % 10}"]));
        Drain(fixture);
        Assert.InRange(fixture.Executor.Applied - before, 4, 20);
        Assert.InRange(Assert.Single(fixture.Server.Clients).ReservedBytes, 1, 12 * Large);
    }

    [Fact]
    public void Deferred_reads_are_answered_in_order()
    {
        using var fixture = NewFixture();
        var client = fixture.Connect();
        SetAll(fixture, client);
        client.Write(Commands(400, i => ["GET", $"k{i % 10}"]));
        Assert.Equal(string.Concat(Enumerable.Range(0, 400).Select(i => $"${Large}\r\n{Value(i % 10)}\r\n")), ReceiveAll(fixture, client));
        client.Write(Commands(100, i => i % 3 == 0 ? ["MGET", "k1", "k2"] : ["STRLEN", "k3"]));
        Assert.Equal(string.Concat(Enumerable.Range(0, 100)
            .Select(i => i % 3 == 0 ? $"*2\r\n${Large}\r\n{Value(1)}\r\n${Large}\r\n{Value(2)}\r\n" : $":{Large}\r\n")), ReceiveAll(fixture, client));
    }

    [Fact]
    public void Writes_that_return_values_begin_only_while_their_results_fit()
    {
        using var fixture = NewFixture();
        var client = fixture.Connect();
        SetAll(fixture, client);
        client.Write(Commands(100, i => ["GETEX", $"k{i % 10}", "EX", "100"]));
        var text = new StringBuilder();
        while (fixture.Executor.Waiting > 0)
        {
            Assert.InRange(fixture.Executor.Waiting, 1, 8);
            fixture.Executor.Turn();
            text.Append(client.Received());
        }

        Assert.Equal(string.Concat(Enumerable.Range(0, 100).Select(i => $"${Large}\r\n{Value(i % 10)}\r\n")), text.ToString());
    }

    [Theory]
    [InlineData("SPOP s")]
    [InlineData("XCLAIM s g c 0 1-1")]
    [InlineData("XAUTOCLAIM s g c 0 0")]
    public void A_pipeline_of_pops_is_whole_once_groups_can_limit_their_results(string command)
    {
        using var fixture = NewFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var client = fixture.Connect();
        client.Write(Commands(100, _ => command.Split(' ')));
        Assert.InRange(fixture.Executor.Waiting, 1, 8);
        ReceiveAll(fixture, client);
        fixture.Executor.SupportsChains = true;
        client.Write(Commands(100, _ => command.Split(' ')));
        Assert.Equal(100, fixture.Executor.Waiting);
    }

    [Fact]
    public void Only_a_few_large_commands_of_a_client_are_in_flight()
    {
        using var fixture = NewFixture();
        var client = fixture.Connect();
        client.Write(Commands(50, i => ["SET", $"k{i}", Value(i)]));
        for (var turns = 0; fixture.Executor.Waiting > 0; turns++)
        {
            Assert.InRange(fixture.Executor.Waiting, 1, 5);
            fixture.Executor.Turn();
        }

        Assert.Equal(string.Concat(Enumerable.Repeat("+OK\r\n", 50)), client.Received());
    }

    [Fact]
    public void Above_the_total_limit_the_largest_client_is_disconnected()
    {
        using var fixture = NewFixture(maxMemory: 16 * Large, Limits with { MaxValueBytes = 16 * Large, MaxCommandBytes = 16 * Large });
        var (small, large) = (fixture.Connect(), fixture.Connect());
        var text = RespFixture.Client.Encode("SET", "a", new string('v', 4 * Large));
        small.Send(text[..(3 * Large)]);
        large.Send(RespFixture.Client.Encode("SET", "b", new string('v', 14 * Large))[..(9 * Large)]);
        Assert.True(large.IsClosed);
        Assert.False(small.IsClosed);
        small.Write(Encoding.Latin1.GetBytes(text[(3 * Large)..]));
        Assert.Equal("+OK\r\n", ReceiveAll(fixture, small));
    }

    [Fact]
    public void A_disconnected_client_that_does_not_read_releases_its_results()
    {
        using var fixture = NewFixture();
        var client = fixture.Connect();
        SetAll(fixture, client);
        client.Write(Commands(400, i => ["GET", $"k{i % 10}"]));
        Drain(fixture);
        Assert.False(client.IsClosed);
        var connected = Assert.Single(fixture.Server.Clients);
        connected.Disconnect();
        Assert.True(client.IsClosed);
        Assert.InRange(connected.HeldBytes + connected.ReservedBytes, 0, 2 * Large);
    }

    [Fact]
    public void A_client_releases_its_memory_after_a_large_command()
    {
        using var fixture = NewFixture(limits: Limits with { MaxValueBytes = 32 * Large, MaxCommandBytes = 33 * Large });
        var client = fixture.Connect();
        var command = RespFixture.Client.Encode("SET", "a", new string('v', 20 * Large));
        client.Send(command[..(10 * Large)]);
        Assert.InRange(fixture.Server.Memory.Used, 10 * Large, 21 * Large);
        client.Write(Encoding.Latin1.GetBytes(command[(10 * Large)..] + "*1\r\n$4\r\nPI"));
        Assert.Equal("+OK\r\n", ReceiveAll(fixture, client));
        Assert.Equal(0, fixture.Server.Memory.Used);
        Assert.Equal("+PONG\r\n", client.Send("NG\r\n"));
    }

    [Fact]
    public void A_long_command_in_flight_is_in_memory_once_and_the_next_one_keeps_its_bytes()
    {
        using var fixture = NewFixture(limits: Limits with { MaxValueBytes = 32 * Large, MaxCommandBytes = 33 * Large });
        var client = fixture.Connect();
        var command = RespFixture.Client.Encode("SET", "a", new string('v', 20 * Large));
        client.Send(command[..(10 * Large)]);
        client.Write(Encoding.Latin1.GetBytes(command[(10 * Large)..] + "*1\r\n$4\r\nPI"));
        Assert.Equal(1, fixture.Executor.Waiting);
        Assert.InRange(fixture.Server.Memory.Used, 20 * Large, 30 * Large);
        client.Write("NG\r\n"u8.ToArray());
        Assert.Equal("+OK\r\n+PONG\r\n", ReceiveAll(fixture, client));
    }

    [Fact]
    public void An_incomplete_command_times_out_and_a_slow_large_one_does_not()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock);
        using var watch = new SlowClientMonitor(fixture.Server);
        var (idle, half, done) = (fixture.Connect(), fixture.Connect(), fixture.Connect());
        half.Send("*2\r\n$3\r\nGET\r\n$5\r\nab");
        done.Send("*1\r\n$4\r\nPI");
        clock.Seconds += 50;
        done.Send("NG\r\n*1\r\n$4\r\nPI");
        half.Send("c");
        watch.CheckClients();
        Assert.False(half.IsClosed);
        clock.Seconds += 20;
        watch.CheckClients();
        Assert.True(half.IsClosed);
        Assert.False(idle.IsClosed || done.IsClosed);
        var slow = fixture.Connect();
        slow.Send(RespFixture.Client.Encode("SET", "a", new string('v', Large))[..^100]);
        clock.Seconds += 62;
        watch.CheckClients();
        Assert.False(slow.IsClosed);
        clock.Seconds += 20;
        watch.CheckClients();
        Assert.True(slow.IsClosed);
    }

    /// <summary>
    /// The limit applies to all connections of a tenant together. Each client reads more than a single one may hold.
    /// </summary>
    [Fact]
    public void Large_reads_of_a_tenant_wait_until_its_other_clients_have_read_theirs()
    {
        using var fixture = NewFixture(maxTenantReplies: 6 * Large);
        SetAll(fixture, fixture.Connect());
        var clients = Enumerable.Range(0, 20).Select(_ => fixture.Connect(outputPause: 1)).ToList();
        foreach (var client in clients)
            client.Write(Commands(1, _ => ["MGET", "k1", "k2"]));
        Drain(fixture);
        Assert.InRange(fixture.Server.Clients.Count(c => c.ReservedBytes > 0), 2, 4);
        var small = fixture.Connect();
        small.Write(Commands(1, _ => ["GET", "short"]));
        Drain(fixture);
        Assert.Equal("$1\r\ns\r\n", small.Received());
        var expected = $"*2\r\n${Large}\r\n{Value(1)}\r\n${Large}\r\n{Value(2)}\r\n";
        Assert.All(clients, client => Assert.Equal(expected, ReceiveAll(fixture, client)));
    }

    [Fact]
    public void A_client_that_does_not_read_is_disconnected_while_its_tenant_waits()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, maxTenantReplies: Large);
        using var watch = new SlowClientMonitor(fixture.Server);
        SetAll(fixture, fixture.Connect());
        var (stalled, waiting) = (fixture.Connect(outputPause: 1), fixture.Connect());
        stalled.Write(Commands(1, _ => ["MGET", "k1", "k2"]));
        Drain(fixture);
        waiting.Write(Commands(1, _ => ["MGET", "k1", "k2"]));
        Drain(fixture);
        clock.Seconds += 50;
        watch.CheckClients();
        Assert.False(stalled.IsClosed);
        clock.Seconds += 20;
        watch.CheckClients();
        Assert.True(stalled.IsClosed);
        stalled.Dispose();
        Assert.StartsWith("*2\r\n", ReceiveAll(fixture, waiting), StringComparison.Ordinal);
    }

    /// <summary>Each value is a flush of its own, and all have the same length.</summary>
    [Fact]
    public void A_client_that_reads_steadily_stays_connected_while_its_tenant_waits()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, maxTenantReplies: 4 * Large);
        using var watch = new SlowClientMonitor(fixture.Server);
        SetAll(fixture, fixture.Connect());
        var (steady, stalled) = (fixture.Connect(outputPause: 1), fixture.Connect(outputPause: 1));
        steady.Write(Commands(3, _ => ["GET", "k1"]));
        Drain(fixture);
        clock.Seconds += 50;
        Assert.InRange(steady.ReceiveOnce(), Large, 2 * Large);
        stalled.Write(Commands(1, _ => ["MGET", "k1", "k2"]));
        fixture.Connect().Write(Commands(1, _ => ["MGET", "k1", "k2"]));
        Drain(fixture);
        clock.Seconds += 20;
        watch.CheckClients();
        Assert.False(steady.IsClosed);
        clock.Seconds += 50;
        watch.CheckClients();
        Assert.True(steady.IsClosed);
    }

    /// <summary>Even with little to read: the server would wait until its shutdown timeout.</summary>
    [Fact]
    public void A_client_that_does_not_read_does_not_delay_a_stop()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock);
        using var watch = new SlowClientMonitor(fixture.Server);
        var (stalled, slow) = (fixture.Connect(outputPause: 1), fixture.Connect(outputPause: 1));
        stalled.Write("PING\r\n"u8);
        slow.Write("PING\r\n"u8);
        clock.Seconds += 50;
        watch.CheckClients();
        stalled.Stop();
        slow.Stop();
        watch.CheckClients();
        Assert.False(stalled.IsClosed || slow.IsClosed);
        Assert.Equal("+PONG\r\n", slow.Received());
        Assert.True(slow.IsClosed);
        clock.Seconds += 1;
        watch.CheckClients();
        Assert.True(stalled.IsClosed);
    }

    [Fact]
    public void Long_commands_are_not_read_until_they_have_memory()
    {
        using var fixture = NewFixture(limits: new RespLimits());
        fixture.InputLimit = 16 * Large;
        var command = RespFixture.Client.Encode("SET", "a", new string('v', 8 * Large));
        var clients = Enumerable.Range(0, 5).Select(_ => fixture.Connect()).ToList();
        clients.ForEach(client => client.Send(command[..Large]));
        clients.ForEach(client => client.Write(Encoding.Latin1.GetBytes(command[Large..])));
        Assert.Equal(1, fixture.Executor.Waiting);
        Assert.All(clients, client => Assert.Equal("+OK\r\n", ReceiveAll(fixture, client)));
        Assert.Equal(0, fixture.Server.Context.Memory.Used);
    }

    [Fact]
    public void A_command_that_does_not_fit_into_the_heap_is_refused_at_its_start_and_behind_earlier_replies()
    {
        using var fixture = new RespFixture { FreeHeapBytes = 4 << 20 };
        var (client, other) = (fixture.Connect(), fixture.Connect());
        var command = RespFixture.Client.Encode("SET", "a", new string('v', 2 << 20));
        var replies = client.Send(RespFixture.Client.Encode("SET", "b", "") + command[..100_000]);
        // The heap is measured on another thread, and each further byte asks again.
        Wait.Until(() => (replies += client.IsClosed ? client.Received() : client.Send("v")).Contains("-OOM", StringComparison.Ordinal));
        Assert.Equal("+OK\r\n-OOM the node has no memory for this long command, which had no effect\r\n", replies);
        Assert.True(client.IsClosed);
        Assert.Equal(":0\r\n", other.Do("EXISTS", "a"));
        Assert.Equal("+OK\r\n", other.Do("SET", "a", new string('v', 1 << 20)));
    }

    [Fact]
    public void A_pipeline_without_memory_has_few_operations_in_flight()
    {
        using var fixture = NewFixture();
        fixture.InputLimit = Large;
        var client = fixture.Connect();
        client.Write(Commands(500, _ => ["GET", "k"]));
        Assert.InRange(fixture.Executor.Waiting, 16, 32);
        Assert.Equal(500 * "$-1\r\n".Length, ReceiveAll(fixture, client).Length);
    }

    [Fact]
    public void A_command_with_too_many_keys_is_not_built()
    {
        using var fixture = NewFixture(limits: new RespLimits());
        var client = fixture.Connect();
        client.Write(Commands(1, _ => ["MGET", .. Enumerable.Repeat("k", CommandLimits.AccessCeiling + 1)]));
        Assert.Equal(0, fixture.Executor.Waiting);
        Assert.Equal($"-ERR {CommandLimits.Describe(CeilingKind.Accesses)}\r\n", client.Received());
    }

    [Fact]
    public void A_stalled_client_is_soon_disconnected_if_another_tenant_waits()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, maxTenantReplies: Large / 2);
        using var watch = new SlowClientMonitor(fixture.Server);
        SetAll(fixture, fixture.Connect());
        var stalled = fixture.Connect(outputPause: 1);
        stalled.Write(Commands(1, _ => ["MGET", "k1", "k2"]));
        Drain(fixture);
        using var other = fixture.Server.Context.Memory.Replies.Begin("other");
        Assert.False(other.GrowOrWait(4 * Large, static () => { }));
        clock.Seconds += 3;
        watch.CheckClients();
        Assert.Equal((true, 4L * Large), (stalled.IsClosed, other.Bytes));
    }

    [Fact]
    public void Input_that_waits_for_its_own_tenants_readers_delays_another_tenant_for_one_turn()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, maxTenantReplies: Large / 4);
        using var watch = new SlowClientMonitor(fixture.Server);
        SetAll(fixture, fixture.Connect());
        fixture.InputLimit = Large;
        var (withReply, withInput) = (fixture.Connect(outputPause: 1), fixture.Connect());
        withReply.Write(Commands(1, _ => ["GET", "k1"]));
        withInput.Write(Commands(1, _ => ["GET", "k1"]));
        Drain(fixture);
        withInput.Write(Commands(1, _ => ["SET", "a", Value(0)]));
        using var other = fixture.Server.Context.Memory.Input.Begin("other");
        Assert.False(other.GrowOrWait(4 * Large, static () => { }));
        clock.Seconds += 3;
        watch.CheckClients();
        Assert.Equal(4L * Large, other.Bytes);
    }

    [Fact]
    public void Input_that_waits_for_another_tenants_readers_keeps_its_connection()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, maxTenantReplies: Large / 4);
        using var watch = new SlowClientMonitor(fixture.Server);
        SetAll(fixture, fixture.Connect());
        fixture.InputLimit = Large;
        using var unread = fixture.Server.Context.Memory.Replies.Begin("slow");
        Assert.True(unread.TryGrow(4 * Large));
        var client = fixture.Connect();
        client.Write(Commands(1, _ => ["GET", "k1"]));
        Drain(fixture);
        client.Write(Commands(1, _ => ["SET", "a", Value(0)]));
        using var other = fixture.Server.Context.Memory.Input.Begin("other");
        Assert.False(other.GrowOrWait(4 * Large, static () => { }));
        Assert.Single(fixture.Server.Clients, c => c is { IsAwaited: true, WaitsWithInput: true });
        clock.Seconds += 3;
        watch.CheckClients();
        unread.Shrink(0);
        Assert.Equal($"${Large}\r\n{Value(1)}\r\n+OK\r\n", ReceiveAll(fixture, client));
    }

    [Fact]
    public void A_slow_client_with_little_memory_stays_while_other_tenants_wait_for_each_other()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock);
        using var watch = new SlowClientMonitor(fixture.Server);
        SetAll(fixture, fixture.Connect());
        var slow = fixture.Connect(outputPause: 1);
        slow.Write(Commands(1, _ => ["GET", "k1"]));
        Drain(fixture);
        var account = fixture.Server.Context.Memory.Replies;
        Assert.True(account.Begin("a").TryGrow(account.Limit));
        Assert.False(account.Begin("b").GrowOrWait(account.Limit, static () => { }));
        clock.Seconds += 3;
        watch.CheckClients();
        Assert.False(slow.IsClosed);
    }

    [Fact]
    public void A_command_that_arrives_steadily_delays_another_tenant_for_one_turn()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, limits: new RespLimits());
        using var watch = new SlowClientMonitor(fixture.Server);
        fixture.InputLimit = Large;
        var client = fixture.Connect();
        client.Send($"*2\r\n$4\r\nECHO\r\n${16 << 20}\r\n{Value(0)}");
        Assert.False(fixture.Server.Context.Memory.Input.Begin("other").GrowOrWait(2 * Large, static () => { }));
        for (var seconds = 1; seconds <= 3; seconds++)
        {
            client.Write(new byte[2 << 20]);
            clock.Seconds++;
            watch.CheckClients();
            Assert.Equal(seconds == 3, client.IsClosed);
        }
    }

    [Fact]
    public void A_client_without_a_token_neither_takes_the_exemption_nor_waits_for_it()
    {
        using var fixture = new RespFixture(requiresToken: true) { InputLimit = 16 * Large };
        fixture.Connect().Send($"*2\r\n$4\r\nECHO\r\n${16 << 20}\r\n{Value(0)}");
        var account = fixture.Server.Context.Memory.Input;
        Assert.True(account.Begin("a").TryGrow(2 * account.Limit));
        Assert.False(account.HasWaiters("a"));
    }

    [Fact]
    public void Clients_that_send_whole_pipelines_first_do_not_wait_for_each_other()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, maxTenantReplies: Large / 4);
        using var watch = new SlowClientMonitor(fixture.Server);
        SetAll(fixture, fixture.Connect());
        fixture.InputLimit = Large;
        var (withReply, withInput) = (fixture.Connect(outputPause: 1), fixture.Connect(outputPause: 1));
        withReply.Write(Commands(1, _ => ["GET", "k1"]));
        Drain(fixture);
        var connection = fixture.Server.Clients.Single(c => c.ReservedBytes > 0).Session.Buffers!;
        withInput.Write(Commands(1, _ => ["GET", "k1"]));
        Drain(fixture);
        var more = Commands(1, _ => ["SET", "a", Value(0)]);
        foreach (var client in new[] { withInput, withReply, withReply, withReply })
            client.Write(more);
        Assert.Equal(more.Length, connection.UnreadBytes);
        clock.Seconds++;
        watch.CheckClients();
        Assert.Equal(3 * more.Length, connection.UnreadBytes);
    }

    [Fact]
    public void A_stalled_client_cannot_keep_the_input_of_a_command_in_the_middle_of_its_pipeline()
    {
        var clock = new ManualClock();
        using var fixture = NewFixture(clock: clock, limits: new RespLimits());
        using var watch = new SlowClientMonitor(fixture.Server);
        fixture.InputLimit = Large;
        SetAll(fixture, fixture.Connect());
        var stalled = fixture.Connect(outputPause: 1);
        var commands = Commands(3, i => i == 1 ? ["GET", Value(0)] : ["GET", "k1"]);
        stalled.Write(commands.AsSpan(..Large));
        stalled.Write(commands.AsSpan(Large..));
        Drain(fixture);
        Assert.False(fixture.Server.Context.Memory.Input.Begin("other").GrowOrWait(2 * Large, static () => { }));
        clock.Seconds += 3;
        watch.CheckClients();
        Assert.True(stalled.IsClosed);
    }

    [Fact]
    public void Watched_keys_have_limits_for_number_and_bytes()
    {
        using var fixture = NewFixture(mode: MemoryExecutorMode.Inline);
        var client = fixture.Connect();
        Assert.Equal("+OK\r\n", client.Do("WATCH", "a", "b", "c", "d", "e", "f"));
        Assert.Equal("-ERR the connection would watch 11 keys; the limit is 10 keys\r\n", client.Do("WATCH", "a", "b", "c", "d", "e"));
        Assert.Equal("-ERR the watched keys would have 105 bytes; the limit is 100 bytes\r\n",
            client.Do("WATCH", new string('k', 50), new string('l', 49)));
        Assert.Equal("+OK\r\n", client.Do("WATCH", new string('k', 50), new string('l', 44)));
        client.Do("UNWATCH");
        Assert.Equal("+OK\r\n", client.Do("WATCH", new string('k', 50), new string('l', 50)));
        Assert.Equal("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n",
            client.Send(RespFixture.Client.Encode("MULTI") + RespFixture.Client.Encode("SET", "a", "1") + RespFixture.Client.Encode("EXEC")));
        Assert.Equal("+OK\r\n", client.Do("WATCH", new string('k', 50), new string('l', 50)));
    }

    [Fact]
    public void Replies_of_the_node_itself_in_a_transaction_have_a_limit()
    {
        using var fixture = NewFixture(mode: MemoryExecutorMode.Inline, limits: Limits with { MaxLocalReplyBytes = 4 * Large });
        var client = fixture.Connect(long.MaxValue / 2);
        client.Do("MULTI");
        client.Do("SET", "a", "1");
        client.Send(string.Concat(Enumerable.Repeat(RespFixture.Client.Encode("COMMAND", "DOCS"), 200)));
        client.Do("CLIENT", "SETNAME", "me");
        var replies = client.Do("EXEC");
        Assert.InRange(replies.Length, 4 * Large, 8 * Large);
        Assert.EndsWith($"-ERR the command was not executed: replies of commands without keys are over the limit of "
                + $"{4 * Large} bytes in a transaction\r\n", replies, StringComparison.Ordinal);
        Assert.Equal("$-1\r\n", client.Do("CLIENT", "GETNAME"));
        Assert.Equal("$1\r\n1\r\n", client.Do("GET", "a"));
    }

    [Fact]
    public void KEYS_is_refused_before_listing_if_there_are_too_many_keys()
    {
        using var fixture = NewFixture(mode: MemoryExecutorMode.Inline, limits: new RespLimits { MaxListedBytes = 60 });
        var client = fixture.Connect();
        for (var i = 0; i < 10; i++)
            client.Do("SET", $"{i}", "1");
        Assert.Equal("-ERR the reply would exceed the limit of 60 bytes; use SCAN\r\n", client.Do("KEYS", "*"));

        client.Do("SET", "another", "1");
        var scans = 0;
        fixture.Executor.Fault = operation =>
        {
            scans += CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Scan ? 1 : 0;
            return null;
        };
        Assert.Equal("-ERR the reply with 11 keys would exceed the limit of 60 bytes; use SCAN\r\n", client.Do("KEYS", "*"));
        Assert.Equal(0, scans);
        Assert.Equal("*1\r\n$7\r\nanother\r\n", client.Do("KEYS", "a*"));
        Assert.Equal(1, scans);
    }

    [Fact]
    public void A_transaction_has_a_limit_for_commands_without_keys()
    {
        using var fixture = NewFixture(mode: MemoryExecutorMode.Inline, limits: new RespLimits { MaxLocalCommands = 3 });
        var client = fixture.Connect();
        client.Do("MULTI");
        for (var i = 0; i < 3; i++)
        {
            Assert.Equal("+QUEUED\r\n", client.Do("PING"));
            Assert.Equal("+QUEUED\r\n", client.Do("PUBLISH", "a", "b"));
        }

        Assert.Equal("-ERR the transaction has too many commands without keys, such as 'info'; the limit is 3\r\n", client.Do("INFO"));
        Assert.StartsWith("-EXECABORT", client.Do("EXEC"), StringComparison.Ordinal);
        client.Do("MULTI");
        Assert.Equal("+QUEUED\r\n", client.Do("PING"));
        Assert.Equal("*1\r\n+PONG\r\n", client.Do("EXEC"));
    }

    private static RespFixture NewFixture(long? maxMemory = null, RespLimits? limits = null, TimeProvider? clock = null,
        MemoryExecutorMode mode = MemoryExecutorMode.Manual, long maxTenantReplies = 128 << 20) =>
            new(mode, limits ?? Limits, static item => item.Execute(), maxMemory, clock, maxTenantReplies: maxTenantReplies)
            {
                Executor = { HasLease = false, AnnouncesResults = true },
            };

    private static string Value(int i) => new((char)('a' + i), Large);

    private static byte[] Commands(int count, Func<int, string[]> command) =>
        Encoding.Latin1.GetBytes(string.Concat(Enumerable.Range(0, count).Select(i => RespFixture.Client.Encode(command(i)))));

    private static void SetAll(RespFixture fixture, RespFixture.Client client)
    {
        client.Write(Commands(11, i => i == 10 ? ["SET", "short", "s"] : ["SET", string.Create(CultureInfo.InvariantCulture, $"k{i}"), Value(i)]));
        ReceiveAll(fixture, client);
    }

    private static void Drain(RespFixture fixture)
    {
        while (fixture.Executor.Waiting > 0)
            fixture.Executor.Turn();
    }

    private static string ReceiveAll(RespFixture fixture, RespFixture.Client client)
    {
        var text = new StringBuilder();
        while (true)
        {
            var waits = fixture.Executor.Waiting > 0;
            fixture.Executor.Turn();
            var received = client.Received();
            text.Append(received);
            if (!waits && received.Length == 0)
                return text.ToString();
        }
    }

    private sealed class ManualClock : TimeProvider
    {
        public long Seconds { get; set; } = 1000;

        public override long TimestampFrequency => 1;

        public override long GetTimestamp() => Seconds;
    }
}
