using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting.Remote;
using Xunit;

namespace RaftKv.Tests.Unit.Budgets;

/// <summary>The rule for slow clients, and its use by the HTTP and client ports. RespMemoryTests has the Redis port.</summary>
public sealed class SlowClientTests
{
    private const int Length = 128 << 20, Never = 70;

    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1), Hour = TimeSpan.FromHours(1);

    private readonly MemoryAccount _account = new(static () => 1 << 20);

    /// <summary>The tenant that waits for tenant a, and the seconds until the disconnection.</summary>
    public static TheoryData<string?, int> Waiters => new() { { "b", 3 }, { "a", 60 }, { null, Never } };

    [Theory]
    [MemberData(nameof(Waiters))]
    public async Task A_steady_http_client_delays_others_for_a_limited_time(string? waiting, int expected)
    {
        using var memory = Hold(waiting);
        var (context, request) = (new DefaultHttpContext(), new TimedRequest());
        context.Features.Set<IHttpRequestLifetimeFeature>(request);
        context.Features.Set(new SlowClientGuard(request, _account.Begin("a"), memory));
        while (request.Seconds < Never)
        {
            var piece = new TaskCompletionSource();
            var sending = SlowClientGuard.WaitAsync(context, piece.Task);
            request.Seconds++;
            piece.SetResult();
            await sending;
        }

        Assert.Equal(expected, request.AbortedAt ?? Never);
    }

    [Theory]
    [MemberData(nameof(Waiters))]
    public void A_steady_dotnet_client_delays_others_for_a_limited_time(string? waiting, int expected)
    {
        using var memory = Hold(waiting);
        var answers = new UnsentAnswers();
        answers.Add(Length);
        answers.Keep(memory, Length);
        var seconds = 1;
        for (; seconds < Never && answers.TryCharge(Second); seconds++)
            answers.Add(-1 << 20);
        Assert.Equal(expected, seconds);
    }

    [Fact]
    public void Time_in_which_a_client_delays_only_itself_does_not_count()
    {
        using var memory = Hold(null);
        Assert.False(_account.Begin("a", this).GrowOrWait(Length, static () => { }));
        Assert.True(memory.TryCharge(Hour));
        Wait("b");
        Assert.True(memory.TryCharge(Second));
    }

    [Fact]
    public void A_client_with_little_memory_has_any_time_while_other_tenants_wait_for_each_other()
    {
        using var little = _account.Begin("c");
        Assert.True(little.TryGrow(1_000));
        using var memory = Hold("b");
        Assert.True(little.TryCharge(Hour));
    }

    [Fact]
    public void A_tenant_has_no_second_turn_while_another_one_waits()
    {
        var memory = Hold("a");
        using var other = Wait("b");
        memory.Dispose();
        Assert.True(other.IsExempt);
    }

    [Fact]
    public void A_client_that_has_delayed_its_own_tenant_still_has_its_whole_turn()
    {
        using var memory = Hold("a");
        Assert.True(memory.TryCharge(10 * Second));
        Wait("b");
        Assert.True(memory.TryCharge(2 * Second));
        Assert.False(memory.TryCharge(Second));
    }

    [Theory]
    [InlineData(8, false)]
    [InlineData(2, true)]
    public void A_tenant_with_much_of_the_account_waits_for_itself_although_another_one_is_exempt(int divisor, bool expected)
    {
        using var exempt = Hold(null);
        using var own = _account.Begin("b");
        Assert.True(own.TryGrow(_account.Limit / divisor));
        Assert.Equal(expected, Wait("b").WaitsForOwnTenant);
    }

    [Theory]
    [InlineData("a", true, 1)]
    [InlineData("b", true, 6)]
    [InlineData("b", false, 1)]
    public async Task An_http_request_waits_longer_for_the_turns_of_other_tenants(string holder, bool waitsForTurns, int timeouts)
    {
        var clock = new HastyClock();
        var account = new MemoryAccount(static () => 1 << 20) { Clock = clock };
        Assert.True(account.Begin(holder).TryGrow(Length));
        using var waiting = account.Begin("a");
        waiting.WaitsForTurns = waitsForTurns;
        Assert.False(await waiting.TryResizeAsync(Length, default));
        Assert.Equal(timeouts, clock.Timers);
    }

    private MemoryAccount.Allotment Hold(string? waiting)
    {
        var memory = _account.Begin("a", this);
        Assert.True(memory.TryGrow(Length));
        if (waiting is not null)
            Wait(waiting);
        return memory;
    }

    private MemoryAccount.Allotment Wait(string tenant)
    {
        var memory = _account.Begin(tenant);
        Assert.False(memory.GrowOrWait(Length, static () => { }));
        return memory;
    }

    /// <summary>A clock whose timers fire at once.</summary>
    private sealed class HastyClock : TimeProvider
    {
        public int Timers { get; private set; }

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Timers++;
            return base.CreateTimer(callback, state, TimeSpan.Zero, period);
        }
    }

    /// <summary>A request with its own clock, whose timers never fire.</summary>
    private sealed class TimedRequest : TimeProvider, IHttpRequestLifetimeFeature
    {
        public int Seconds { get; set; }

        public int? AbortedAt { get; private set; }

        public CancellationToken RequestAborted { get; set; }

        public override long TimestampFrequency => 1;

        public override long GetTimestamp() => Seconds;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);

        public void Abort() => AbortedAt ??= Seconds;
    }
}
