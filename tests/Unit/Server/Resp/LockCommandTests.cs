using RaftKv.Consensus.Groups;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Guarded keys and leases for Redis clients.</summary>
public sealed class LockCommandTests
{
    [Fact]
    public void A_guarded_key_can_be_written_only_with_LOCK_WITH()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal("+OK\r\n", client.Do("LOCK.GUARD", "orders/", "orders"));
        var token = client.Do("LOCK.ACQUIRE", "orders", "me", "60000")[1..^2];
        Assert.Equal($"-STALETOKEN The key is guarded by lock orders and can be changed only with the fencing token of its exclusive holder: "
            + $"it is held with token {token}. Nothing was changed.\r\n", client.Do("SET", "orders/1", "x"));
        Assert.Equal("+OK\r\n", client.Do("LOCK.WITH", "orders", token, "SET", "orders/1", "5"));
        Assert.Equal(":7\r\n", client.Do("lock.with", "orders", token, "incrby", "orders/1", "2"));
        Assert.Equal("+OK\r\n", client.Do("LOCK.WITH", "orders", token, "MSET", "orders/2", "a", "free", "b"));
        Assert.Equal($"-STALETOKEN Lock orders is not held with fencing token 1: it is held with token {token}. Nothing was changed.\r\n",
            client.Do("LOCK.WITH", "orders", "1", "DEL", "orders/1"));
        Assert.Equal($"-STALETOKEN The key is guarded by lock orders and can be changed only with the fencing token of its exclusive holder: "
            + $"it is held with token {token}. Nothing was changed.\r\n", client.Do("FLUSHALL"));
        client.Do("MULTI");
        client.Do("LOCK.WITH", "orders", token, "SET", "orders/1", "in exec");
        client.Do("DEL", "orders/2");
        Assert.Equal("*2\r\n+OK\r\n:1\r\n", client.Do("EXEC"));
        Assert.Equal(":1\r\n", client.Do("LOCK.UNGUARD", "orders/"));
        Assert.Equal(":0\r\n", client.Do("LOCK.UNGUARD", "orders/"));
        Assert.Equal(":1\r\n", client.Do("DEL", "orders/1"));
    }

    /// <summary>Under load, answers arrive late. No client may get an unknown outcome before its time is over.</summary>
    [Fact]
    public void A_step_of_LOCK_ACQUIRE_may_take_as_long_as_the_client_waits()
    {
        using var fixture = new RespFixture();
        var deadlines = new List<long>();
        fixture.Executor.Fault = operation =>
        {
            deadlines.Add(operation.Deadline - fixture.Executor.Now);
            return (OperationStatus.Unavailable, "the test wants no more");
        };
        var client = fixture.Connect();
        foreach (var wait in new[] { "0", "20000", "80000000" })
            client.Do("LOCK.ACQUIRE", "lock", "me", "60000", "WAIT", wait);
        var usual = (long)fixture.Server.Context.RequestTimeout.TotalNanoseconds;
        Assert.InRange(deadlines[0], 0, usual);
        Assert.InRange(deadlines[1], usual + 1, usual + 20_000_000_000);
        Assert.InRange(deadlines[2], usual + 20_000_000_000, usual + 60_000_000_000);
    }

    /// <summary>Null would mean that the lock was not free during the client's whole time.</summary>
    [Fact]
    public void A_wait_for_a_lock_ends_with_an_error_when_the_server_stops()
    {
        var completed = new Queue<IThreadPoolWorkItem>();
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: completed.Enqueue);
        var (holder, waiting) = (fixture.Connect(), fixture.Connect());
        holder.Do("LOCK.ACQUIRE", "lock", "me", "60000");
        waiting.Do("LOCK.ACQUIRE", "lock", "you", "60000", "WAIT", "50000");
        Step(3);
        Assert.Equal("", waiting.Received());
        waiting.Stop();
        Step(3);
        Assert.Equal("-CLUSTERDOWN the wait for the lock ended because this node is stopping; the claim was "
            + "released; retry at another node\r\n", waiting.Received());
        Assert.True(waiting.IsClosed);

        void Step(int count)
        {
            for (var i = 0; i < count; i++)
            {
                fixture.Executor.Turn();
                while (completed.TryDequeue(out var item))
                    item.Execute();
            }
        }
    }

    [Theory]
    [InlineData("LOCK.WITH orders 1 SORT k STORE to")]
    [InlineData("LOCK.WITH orders 1 GEORADIUS k 0 0 1 km STORE to")]
    [InlineData("LOCK.WITH orders 1 GEOSEARCHSTORE to k FROMMEMBER m BYRADIUS 1 km")]
    public void LOCK_WITH_says_why_it_refuses_to_store_a_sort_or_a_search(string command)
    {
        using var fixture = new RespFixture();
        Assert.StartsWith("-ERR LOCK.WITH cannot store", fixture.Connect().Do(command.Split(' ')), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("LOCK.WITH orders 1 GET k")]
    [InlineData("LOCK.WITH orders 1 SET k")]
    [InlineData("LOCK.WITH orders 1 FLUSHALL")]
    [InlineData("LOCK.WITH orders 1 LOCK.WITH orders 1 SET k v")]
    [InlineData("LOCK.WITH orders 1 LOCK.RELEASE orders me")]
    [InlineData("LOCK.WITH orders 1 NOSUCH k v")]
    [InlineData("LOCK.WITH orders 1 SETBIT k 0 1")]
    [InlineData("LOCK.WITH orders 1 SORT k")]
    public void LOCK_WITH_refuses_unsupported_commands(string command)
    {
        using var fixture = new RespFixture();
        Assert.StartsWith("-ERR LOCK.WITH needs a command that writes keys", fixture.Connect().Do(command.Split(' ')),
            StringComparison.Ordinal);
    }

    /// <summary>.NET refuses an empty name, too, so no client could hold such a lock.</summary>
    [Theory]
    [InlineData("LOCK.GUARD", "orders/", "")]
    [InlineData("LOCK.ACQUIRE", "", "me", "60000")]
    [InlineData("LOCK.RENEW", "", "me", "60000")]
    [InlineData("LEASE.GRANT", "", "60000")]
    public void An_empty_name_of_a_lock_is_refused(params string[] command)
    {
        using var fixture = new RespFixture();
        Assert.Equal("-ERR the name of the lock is empty; it must have 1 byte or more\r\n", fixture.Connect().Do(command));
    }

    [Fact]
    public void MGET_returns_null_for_a_lock()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        client.Do("LOCK.ACQUIRE", "lock", "me", "60000");
        client.Do("SET", "k", "v");
        Assert.Equal("*3\r\n$-1\r\n$1\r\nv\r\n$-1\r\n", client.Do("MGET", "lock", "k", "none"));
        Assert.StartsWith("-WRONGTYPE", client.Do("GET", "lock"), StringComparison.Ordinal);
    }

    [Fact]
    public void Keys_end_with_their_lease()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        var token = client.Do("LEASE.GRANT", "web1", "60000")[1..^2];
        Assert.Equal("$-1\r\n", client.Do("LEASE.GRANT", "web1", "60000"));
        Assert.Equal("+OK\r\n", client.Do("LEASE.SET", "web1", token, "services/web1", "10.0.0.1"));
        Assert.Equal("$8\r\n10.0.0.1\r\n", client.Do("GET", "services/web1"));
        Assert.Equal(":-1\r\n", client.Do("PTTL", "services/web1"));
        Assert.Equal(":1\r\n", client.Do("LEASE.KEEPALIVE", "web1", token, "60000"));
        Assert.Equal($"*1\r\n*3\r\n$4\r\nweb1\r\n:{token}\r\n:60000\r\n", client.Do("LEASE.LIST"));
        Assert.Equal(":1\r\n", client.Do("LEASE.REVOKE", "web1", token));
        Assert.Equal("$-1\r\n", client.Do("GET", "services/web1"));
        Assert.Equal(":0\r\n", client.Do("LEASE.REVOKE", "web1", token));
        Assert.Equal(":0\r\n", client.Do("LEASE.KEEPALIVE", "web1", token, "60000"));
        Assert.StartsWith("-STALETOKEN", client.Do("LEASE.SET", "web1", token, "services/web1", "late"), StringComparison.Ordinal);
        Assert.Equal("*0\r\n", client.Do("LEASE.LIST"));
    }

    [Theory]
    [InlineData("DEL web1", ":1")]
    [InlineData("FLUSHALL", "+OK")]
    public void A_lease_that_ends_in_the_same_EXEC_is_reported_as_ended(string end, string reply)
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        var token = client.Do("LEASE.GRANT", "web1", "60000")[1..^2];
        client.Do("MULTI");
        client.Do(end.Split(' '));
        client.Do("LEASE.SET", "web1", token, "services/web1", "late");
        Assert.Equal($"*2\r\n{reply}\r\n-STALETOKEN Lock web1 is not held with fencing token {token}: the lock is free. Nothing was changed.\r\n",
            client.Do("EXEC"));
        Assert.Equal(":0\r\n", client.Do("DBSIZE"));
    }

    /// <summary>Owners may be any bytes, and LOCK.INFO uses no owner.</summary>
    [Fact]
    public void LOCK_INFO_returns_the_holder_and_not_a_waiting_owner()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        var (holder, other) = (fixture.Connect(), fixture.Connect());
        holder.Do("LOCK.ACQUIRE", "lock", "me", "60000");
        other.Do("LOCK.ACQUIRE", "lock", "\0", "60000", "WAIT", "1000");
        fixture.Executor.Turn(2);
        holder.Received();
        holder.Do("LOCK.INFO", "lock");
        fixture.Executor.TurnLast();
        Assert.StartsWith("*3\r\n$2\r\nme\r\n", holder.Received(), StringComparison.Ordinal);
    }

    [Fact]
    public void LEASE_LIST_has_a_memory_limit()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect(long.MaxValue / 2);
        for (var i = 0; i < 520; i++)
            client.Do("LEASE.GRANT", $"{i}".PadRight(64 << 10), "60000");
        Assert.Equal("-ERR the list of leases exceeds the limit of 33554432 bytes\r\n", client.Do("LEASE.LIST"));
    }

    [Fact]
    public void A_guarded_key_cannot_be_a_lock()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        client.Do("LOCK.GUARD", "orders/", "orders");
        Assert.StartsWith("-STALETOKEN The key is guarded by lock orders", client.Do("LOCK.ACQUIRE", "orders/1", "me", "60000", "WAIT", "1000"),
            StringComparison.Ordinal);
        Assert.StartsWith("-STALETOKEN The key is guarded by lock orders", client.Do("LEASE.GRANT", "orders/1", "60000"), StringComparison.Ordinal);
        Assert.Equal(":0\r\n", client.Do("DBSIZE"));
    }
}
