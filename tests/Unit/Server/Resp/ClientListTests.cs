using System.Text.RegularExpressions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// CLIENT INFO and CLIENT LIST. Libraries parse the fields without defaults, so all fields of Redis 7.0 must be present
/// in their order.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ClientListTests : IDisposable
{
    private static readonly string[] Fields =
    [
        "id", "addr", "laddr", "fd", "name", "age", "idle", "flags", "db", "sub", "psub", "ssub", "multi", "qbuf", "qbuf-free",
        "argv-mem", "multi-mem", "rbs", "rbp", "obl", "oll", "omem", "tot-mem", "events", "cmd", "user", "redir", "resp",
        "lib-name", "lib-ver", "tot-cmds",
    ];

    private readonly SteppedClock _clock = new();
    private readonly RespFixture _fixture;

    public ClientListTests() => _fixture = new(schedule: static item => item.Execute(), clock: _clock);

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void All_fields_of_Redis_are_present_in_their_order()
    {
        var client = _fixture.Connect();
        foreach (var command in new[] { "INFO", "LIST" })
            Assert.Equal(Fields, client.Do("CLIENT", command).Split("\r\n")[1].TrimEnd('\n').Split(' ').Select(f => f.Split('=')[0]));
        Assert.Equal("26", Field(client, "qbuf"));
        Assert.Equal(["0", "0", "0", "-1", "0"], new[] { "sub", "psub", "omem", "multi", "multi-mem" }.Select(f => Field(client, f)));
        Assert.Equal(["N", "client|info", "default", "-1"], new[] { "flags", "cmd", "user", "redir" }.Select(f => Field(client, f)));
    }

    [Fact]
    public void Fields_describe_the_state_of_the_client()
    {
        var (client, observer) = (_fixture.Connect(), _fixture.Connect());
        client.Do("HELLO", "3", "SETNAME", "me");
        client.Do("SUBSCRIBE", "a", "b");
        client.Do("PSUBSCRIBE", "n*");
        client.Do("MULTI");
        client.Do("SET", "k", "v");
        _clock.Advance(TimeSpan.FromSeconds(7));
        client.Write("*2\r\n$3\r\nGET"u8);
        _clock.Advance(TimeSpan.FromSeconds(3));
        Assert.Equal(["me", "10", "3", "Px", "2", "1", "1", "11", "set", "3"],
            new[] { "name", "age", "idle", "flags", "sub", "psub", "multi", "qbuf", "cmd", "resp" }.Select(f => Field(observer, f, 1)));
        client.Send("\r\n$1\r\nk\r\n");
        client.Do("NOSUCH");
        Assert.Equal(["NULL", "0"], new[] { "cmd", "idle" }.Select(f => Field(observer, f, 1)));
    }

    [Fact]
    public void Clients_can_be_selected_by_type_and_id()
    {
        var (listener, other) = (_fixture.Connect(), _fixture.Connect());
        listener.Do("SUBSCRIBE", "a");
        Assert.Equal([1], Ids(other.Do("CLIENT", "LIST", "TYPE", "pubsub")));
        Assert.Equal([2], Ids(other.Do("CLIENT", "LIST", "TYPE", "NORMAL")));
        Assert.Equal([], Ids(other.Do("CLIENT", "LIST", "TYPE", "replica")));
        Assert.Equal([1, 2], Ids(other.Do("CLIENT", "LIST", "ID", "2", "99", "1", "1")));
    }

    /// <summary>Ids of connections can be guessed.</summary>
    [Fact]
    public async Task A_tenant_sees_only_its_own_clients()
    {
        var (outside, inside) = (_fixture.Connect(), _fixture.Connect());
        inside.Do("AUTH", "orders", await _fixture.CreateTenantAsync("orders"));
        Assert.Equal([2], Ids(inside.Do("CLIENT", "LIST", "ID", "1", "2")));
        Assert.Equal([2], Ids(inside.Do("CLIENT", "LIST", "TYPE", "normal")));
        Assert.Equal([1, 2], Ids(outside.Do("CLIENT", "LIST")));
        Assert.Equal("orders", Field(inside, "user"));
    }

    [Fact]
    public void A_client_that_waits_for_a_lock_is_reported_as_blocked()
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        var (client, observer) = (fixture.Connect(), fixture.Connect());
        client.Do("LOCK.ACQUIRE", "l", "me", "60000", "WAIT", "5000");
        Assert.Equal("b", Field(observer, "flags", 1));
        Assert.Contains("\r\nblocked_clients:1\r\n", observer.Do("INFO", "clients"), StringComparison.Ordinal);
        fixture.Executor.Turn();
        Assert.Equal("N", Field(observer, "flags", 1));
    }

    private static long[] Ids(string reply) => [.. Regex.Matches(reply, "(?m)^id=([0-9]+) ").Select(m => long.Parse(m.Groups[1].ValueSpan))];

    /// <summary>Returns a field of the client itself, or of the client with an id.</summary>
    private static string Field(RespFixture.Client client, string name, int? id = null) =>
        Regex.Match(id is null ? client.Do("CLIENT", "INFO") : client.Do("CLIENT", "LIST", "ID", $"{id}"), $" {name}=([^ \n]*)").Groups[1].Value;

    private sealed class SteppedClock : TimeProvider
    {
        private TimeSpan _now = TimeSpan.FromDays(1);

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public void Advance(TimeSpan time) => _now += time;

        public override long GetTimestamp() => _now.Ticks;

        public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch + _now;
    }
}
