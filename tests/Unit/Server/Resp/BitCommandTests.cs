using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Server.Resp.RespFixture.Client;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Bit commands beyond the recorded replies in testdata/bits.txt: limits, other clients, and other partitions.</summary>
public sealed class BitCommandTests
{
    [SeededProperty(200)]
    public void Counting_and_finding_bits_equals_a_simple_loop(Seed seed)
    {
        var random = new Random(seed);
        var value = new byte[random.Next(1, 40)];
        // Long runs of equal bits test the fast path.
        for (var i = 0; i < value.Length; i++)
            value[i] = random.Next(4) switch { 0 => (byte)random.Next(256), 1 => 0xFF, _ => 0 };
        var from = random.Next(value.Length * 8);
        var to = random.Next(from, value.Length * 8);
        var range = Enumerable.Range(from, to - from + 1).ToList();
        Assert.Equal(range.Count(i => Bits.At(value, i) == 1), Bits.Count(value, from, to));
        foreach (var bit in new[] { 0, 1 })
            Assert.Equal(range.FindIndex(i => Bits.At(value, i) == bit) is var found and >= 0 ? from + found : -1,
                Bits.Find(value, bit == 1, from, to));
    }

    [Fact]
    public void SETBIT_retries_when_the_value_has_changed()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        var (one, other) = (fixture.Connect(), fixture.Connect());
        one.Send(Encode("SETBIT", "k", "7", "1"));
        fixture.Executor.Turn(1);
        other.Send(Encode("SET", "k", "\u0080\u0003"));
        fixture.Executor.TurnLast();
        Assert.Equal("+OK\r\n", other.Received());
        // Refused, read again, written.
        fixture.Executor.Turn(1);
        fixture.Executor.Turn(1);
        Assert.Equal("", one.Received());
        fixture.Executor.Turn(1);
        Assert.Equal(":0\r\n", one.Received());
        Assert.Equal("$2\r\n\u0081\u0003\r\n", other.Do("GET", "k"));
    }

    [Fact]
    public void SETBIT_that_changes_nothing_writes_nothing()
    {
        using var fixture = new RespFixture();
        var (one, other) = (fixture.Connect(), fixture.Connect());
        one.Do("SETBIT", "k", "7", "1");
        other.Do("WATCH", "k");
        one.Do("SETBIT", "k", "7", "1");
        one.Do("BITFIELD", "k", "SET", "u8", "0", "1");
        other.Do("MULTI");
        Assert.Equal("*0\r\n", other.Do("EXEC"));
        Assert.Equal("-ERR Command not allowed inside a transaction\r\n", Inside(one, "SETBIT", "k", "7", "0"));
    }

    /// <summary>Without turns, one of the connections would have to retry.</summary>
    [Fact]
    public async Task Connections_that_set_bits_of_one_key_take_turns()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        var (one, other) = (fixture.Connect(), fixture.Connect());
        Assert.Equal("-ERR bit offset is not an integer or out of range\r\n", other.Do("SETBIT", "k", "x", "1"));
        one.Send(Encode("SETBIT", "k", "7", "1"));
        other.Send(Encode("SETBIT", "k", "6", "1"));
        Assert.Equal(1, fixture.Executor.Waiting);
        var reply = "";
        while (reply.Length == 0)
        {
            fixture.Executor.Turn();
            await Wait.PauseAsync();
            reply = other.Received();
        }

        Assert.Equal(":0\r\n", reply);
        Assert.Equal(":0\r\n", one.Received());
        Assert.Equal("$1\r\n\u0003\r\n", one.Do("GET", "k"));
    }

    [Fact]
    public async Task The_turn_of_a_disconnected_client_is_skipped()
    {
        var turns = new WriteTurns();
        var (first, left, last) = (turns.Join(1), turns.Join(1), turns.Join(1));
        Assert.True(first.Wait.IsCompleted);
        Assert.True(turns.Join(2).Wait.IsCompleted);
        left.End();
        Assert.False(last.Wait.IsCompleted);
        first.End();
        await last.Wait;
    }

    [Fact]
    public void Bits_behind_the_longest_value_are_zero_and_cannot_be_set()
    {
        using var fixture = new RespFixture(limits: new RespLimits { MaxValueBytes = 10 });
        var client = fixture.Connect();
        Assert.Equal(":0\r\n", client.Do("SETBIT", "k", "79", "1"));
        Assert.Equal($"-{Replies.TooLong}\r\n", client.Do("SETBIT", "k", "80", "1"));
        Assert.Equal($"-{Replies.TooLong}\r\n", client.Do("BITFIELD", "k", "GET", "u8", "0", "SET", "u8", "73", "0"));
        Assert.Equal(":0\r\n", client.Do("GETBIT", "k", "80"));
        Assert.Equal("*2\r\n:256\r\n:0\r\n", client.Do("BITFIELD", "k", "GET", "u16", "72", "GET", "i64", "4294967231"));
        Assert.Equal(":10\r\n", client.Do("STRLEN", "k"));
    }

    [Fact]
    public void LCS_of_long_values_is_refused()
    {
        using var fixture = new RespFixture(schedule: static item => item.Execute());
        var client = fixture.Connect();
        client.Do("MSET", "a", new string('a', 4095), "b", new string('a', 4096));
        Assert.Equal(":4095\r\n", client.Do("LCS", "a", "a", "LEN"));
        Assert.StartsWith("-ERR values of 4095 and 4096 bytes are too long for LCS", client.Do("LCS", "a", "b", "LEN"), StringComparison.Ordinal);
    }

    /// <summary>With this many pairs, some are in one partition and most in two.</summary>
    [Fact]
    public async Task Values_of_several_partitions_are_combined()
    {
        using var fixture = new RespFixture(schedule: static item => item.Execute());
        var client = fixture.Connect();
        client.Do("AUTH", "wide", await fixture.CreateTenantAsync("wide", new TenantSettings { Partitions = 5 }));
        for (var i = 0; i < 10; i++)
        {
            client.Do("MSET", $"a{i}", "a", $"b{i}", "bb");
            Assert.Equal(":2\r\n", client.Do("BITOP", "OR", $"c{i}", $"a{i}", $"b{i}", $"none{i}"));
            Assert.Equal("$2\r\ncb\r\n", client.Do("GET", $"c{i}"));
            Assert.Equal("$1\r\nb\r\n", client.Do("LCS", $"b{i}", $"c{i}"));
        }
    }

    private static string Inside(RespFixture.Client client, params string[] command)
    {
        client.Do("MULTI");
        var reply = client.Do(command);
        client.Do("DISCARD");
        return reply;
    }
}
