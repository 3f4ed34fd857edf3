using RaftKv.Engine.State;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>SORT where the replies cannot be compared with those of Redis.</summary>
public sealed class RespSortTests : IDisposable
{
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute());
    private readonly RespFixture.Client _client;

    public RespSortTests()
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        _client = _fixture.Connect();
    }

    public void Dispose() => _fixture.Dispose();

    /// <summary>The steps are three reads and a write. Without the change the result is the value of a.</summary>
    [Theory]
    [InlineData(1, "RPUSH l c", "C")]
    [InlineData(2, "SET wa 9", "H")]
    [InlineData(3, "SET wa 9", "H")]
    [InlineData(3, "SET wb -1", "B")]
    [InlineData(3, "SET va X", "X")]
    [InlineData(3, "RPUSH l c", "C")]
    [InlineData(3, "SET wh -1", "H")]
    public void A_sort_sees_a_change_between_its_steps(int steps, string change, string expected)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var (client, other) = (fixture.Connect(), fixture.Connect());
        foreach (var command in new[] { "RPUSH l a b h", "MSET wa -0.5 wb 2 wc -2 va A vb B vc C vh H", "HSET wh f 1" })
        {
            other.Do(command.Split(' '));
            fixture.Executor.Turn();
        }

        client.Do("SORT l BY w* LIMIT 0 1 GET v* STORE to".Split(' '));
        for (var i = 0; i < steps; i++)
            fixture.Executor.Turn(1);
        other.Do(change.Split(' '));
        fixture.Executor.TurnLast();
        fixture.Executor.Turn();
        Assert.Equal(":1\r\n", client.Received());
        client.Do("LPOP", "to");
        fixture.Executor.Turn();
        Assert.Equal($"$1\r\n{expected}\r\n", client.Received());
    }

    /// <summary>After the first reads, every second one finds a new element. It has no weight, so it is sorted behind a.</summary>
    [Theory]
    [InlineData("SORT_RO l BY w* GET v*", 1, "*3\r\n$1\r\nA\r\n$-1\r\n$-1\r\n")]
    [InlineData("SORT_RO l BY w* LIMIT 0 1 GET v*", 2, "*1\r\n$1\r\nA\r\n")]
    public void A_sort_ends_although_elements_keep_arriving(string sort, int firstReads, string expected)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var (client, other) = (fixture.Connect(), fixture.Connect());
        other.Send("RPUSH l a b\r\nMSET wa -1 va A\r\n");
        fixture.Executor.Turn();
        client.Do(sort.Split(' '));
        fixture.Executor.Turn(firstReads);
        for (var i = 0; i < 10; i++)
        {
            other.Do("RPUSH", "l", $"new{i}");
            fixture.Executor.TurnLast();
            fixture.Executor.Turn(2);
        }

        Assert.Equal(expected, client.Received());
    }

    /// <summary>The quota is 20 operations. 16 KiB cost one more.</summary>
    [Theory]
    [InlineData("SETBIT k 0 1", 1)]
    [InlineData("BITOP NOT k s", 1)]
    [InlineData("RENAME s k", 1)]
    [InlineData("SORT l ALPHA GET # GET # GET # GET # GET # STORE to", 1 + 1 + 5)]
    [InlineData("SORT_RO short BY w* LIMIT 0 1 GET v*", 3)]
    public async Task Later_steps_of_a_command_count_against_the_quota(string command, int cost)
    {
        Do($"AUTH shop {await _fixture.CreateTenantAsync("shop", new TenantSettings { MaxOperationsPerSecond = 20, Partitions = 4 })}");
        Do($"RPUSH l {new string('e', 16 << 10)}");
        Do("RPUSH short a b");
        Do("SET s 1");
        _fixture.QuotaClock.Now += 60_000_000_000;
        Assert.DoesNotMatch("^-", Do(command));
        Assert.Equal(20 - cost, Enumerable.Range(0, 20).Count(_ => Do("EXISTS k")[0] == ':'));
    }

    [Fact]
    public async Task Patterns_read_neither_locks_nor_other_databases_nor_other_tenants()
    {
        Do("SET kdefault 1");
        Do($"AUTH shop {await _fixture.CreateTenantAsync("shop", new TenantSettings { Partitions = 4 })}");
        Assert.Equal("+OK\r\n", Do("SET kown 1"));
        Assert.StartsWith(":", Do("LOCK.ACQUIRE klock me 100000"), StringComparison.Ordinal);
        Do("RPUSH l own lock default");
        Assert.Equal("*3\r\n$1\r\n1\r\n$-1\r\n$-1\r\n", Do("SORT_RO l BY nosort GET k*"));
        Assert.Equal(":3\r\n", Do("SORT l BY nosort GET k* STORE to"));
        Assert.StartsWith("-WRONGTYPE", Do("SORT klock"), StringComparison.Ordinal);
        Assert.StartsWith("-WRONGTYPE", Do("SORT l ALPHA STORE klock"), StringComparison.Ordinal);
        Do("SELECT 1");
        await _client.DoAsync("RPUSH", "l", "own");
        Assert.Equal("*1\r\n$-1\r\n", await _client.DoAsync("SORT_RO", "l", "BY", "nosort", "GET", "k*"));
    }

    [Fact]
    public void Sizes_times_counts_are_refused_with_the_limit()
    {
        _client.Do(["RPUSH", "l", .. Enumerable.Range(0, 600).Select(i => $"{i}")]);
        Assert.Equal("-ERR the result would have 300000 values; the limit is 262144 values\r\n", Sort(500, _ => "#"));
        Assert.Equal("-ERR the patterns name more than the limit of 32768 keys and fields\r\n", Sort(60, i => $"{i}:*"));
        _client.Do("SET", "v0", new string('v', 1 << 20));
        Assert.Equal("-ERR the keys and values of the patterns are longer than the limit of 33554432 bytes\r\n", Sort(33, _ => "v*"));

        string Sort(int gets, Func<int, string> pattern) =>
            _client.Do(["SORT", "l", .. Enumerable.Range(0, gets).SelectMany(i => new[] { "GET", pattern(i) })]);
    }

    [Theory]
    [InlineData("SORT l BY w*")]
    [InlineData("SORT_RO l GET w*")]
    [InlineData("SORT l STORE to")]
    [InlineData("SORT l GET # GET #")]
    public void A_sort_with_several_steps_or_GETs_discards_a_transaction(string sort)
    {
        Do("MULTI");
        Assert.StartsWith("-ERR Inside MULTI a sort can", Do(sort), StringComparison.Ordinal);
        Assert.StartsWith("-EXECABORT", Do("EXEC"), StringComparison.Ordinal);
    }

    private string Do(string command) => _client.Do(command.Split(' '));
}
