using RaftKv.Hosting.Ports;
using RaftKv.Redis.Connections;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Limits for clients that show no valid token.</summary>
public sealed class LoginTests
{
    private const string NoAuth = "-NOAUTH Authentication required.\r\n", WrongPassword = "-WRONGPASS";

    [Fact]
    public async Task A_client_without_a_token_is_disconnected_where_one_is_required()
    {
        var clock = new SteppedClock();
        using var fixture = new RespFixture(clock: clock, requiresToken: true);
        using var watch = new SlowClientMonitor(fixture.Server);
        var token = await fixture.CreateTenantAsync("orders");
        var (silent, busy, known, reset) = (fixture.Connect(), fixture.Connect(), fixture.Connect(), fixture.Connect());
        Assert.Equal("+OK\r\n", known.Send($"AUTH orders {token}\r\n"));
        Assert.Equal("+OK\r\n", reset.Send($"AUTH orders {token}\r\n"));
        watch.CheckClients();
        clock.Now += ClientAdmission.LoginTime - TimeSpan.FromSeconds(1);
        Assert.Equal(NoAuth, busy.Send("GET a\r\n"));
        Assert.Equal("+RESET\r\n", reset.Send("RESET\r\n"));
        watch.CheckClients();
        Assert.False(silent.IsClosed || busy.IsClosed);
        clock.Now += TimeSpan.FromSeconds(2);
        watch.CheckClients();
        Assert.True(silent.IsClosed && busy.IsClosed);
        Assert.False(known.IsClosed || reset.IsClosed);
        clock.Now += ClientAdmission.LoginTime;
        watch.CheckClients();
        Assert.True(reset.IsClosed);
        clock.Now += TimeSpan.FromDays(10);
        watch.CheckClients();
        Assert.False(known.IsClosed);
    }

    [Fact]
    public void Clients_that_need_no_token_can_be_silent()
    {
        var clock = new SteppedClock();
        using var fixture = new RespFixture(clock: clock);
        using var watch = new SlowClientMonitor(fixture.Server);
        var (silent, refused) = (fixture.Connect(), fixture.Connect());
        Assert.StartsWith(WrongPassword, refused.Send("AUTH orders wrong\r\n"), StringComparison.Ordinal);
        for (var day = 0; day < 3; day++)
        {
            watch.CheckClients();
            clock.Now += TimeSpan.FromDays(1);
        }

        Assert.False(silent.IsClosed || refused.IsClosed);
    }

    [Fact]
    public async Task Guesses_are_limited_and_known_tokens_are_not()
    {
        using var fixture = new RespFixture(requiresToken: true);
        var token = await fixture.CreateTenantAsync("orders");
        Assert.Equal("+OK\r\n", fixture.Connect().Send($"AUTH orders {token}\r\n"));
        var replies = Enumerable.Range(0, 3 * LoginLimiter.Burst).Select(i => fixture.Connect().Send($"AUTH orders wrong{i}\r\n")).ToList();
        Assert.All(replies[..LoginLimiter.Burst], r => Assert.StartsWith(WrongPassword, r, StringComparison.Ordinal));
        Assert.StartsWith("-ERR too many wrong passwords came from this address", replies[^1], StringComparison.Ordinal);
        Assert.Equal("+OK\r\n", fixture.Connect().Send($"AUTH orders {token}\r\n"));
        Assert.StartsWith("%7\r\n", fixture.Connect().Send($"HELLO 3 AUTH orders {token}\r\n"), StringComparison.Ordinal);
        Assert.StartsWith("-ERR too many", fixture.Connect().Send("HELLO 3 AUTH orders another\r\n"), StringComparison.Ordinal);
    }

    private sealed class SteppedClock : TimeProvider
    {
        public TimeSpan Now { get; set; } = TimeSpan.FromDays(1);

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Now.Ticks;
    }
}
