using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

public sealed class ClientAdmissionTests
{
    private const string Administrators = ClientAdmission.Administrators;
    private const int Spare = 8, Reserve = Spare / 4;

    [Fact]
    public void Each_decision_follows_from_the_numbers_of_the_owners()
    {
        string[] owners = ["a", "a", "a", "a", "b", "b", "c", Administrators];
        foreach (var seed in CaseCount.Seeds(40))
        {
            var random = new SeededRandom(seed);
            var limit = 1 + random.Below(20);
            var admission = Create(limit);
            // The open connections in the order in which they became strangers, each with its owner.
            var open = new List<(ClientAdmission.Place Place, string? Owner)>();
            for (var step = 0; step < 1_000; step++)
            {
                var (action, at) = (open.Count == 0 ? 0 : random.Below(10), random.Below(Math.Max(open.Count, 1)));
                if (action < 3)
                    Accept();
                else if (action < 8)
                    Enter(at, owners[random.Below(owners.Length)]);
                else
                    Leave(at, shouldClose: action == 8);
                Check(admission.Open == open.Count && open.Count <= limit + Spare && admission.Entered == open.Count(c => c.Owner is not null));
            }

            void Check(bool holds) => Assert.True(holds, $"RAFTKV_SEED={seed}");

            void Accept()
            {
                var oldest = open.Count == limit + Spare ? open.First(c => c.Owner is null).Place : null;
                var closed = new List<ClientAdmission.Place>();
                open.ForEach(c => c.Place.Close = () => closed.Add(c.Place));
                open.Add((admission.Accept(static () => { }), null));
                open.ForEach(static c => c.Place.Close = static () => { });
                Check(closed.SingleOrDefault() == oldest);
                if (oldest is not null)
                    Leave(open.FindIndex(c => c.Place == oldest), shouldClose: true);
            }

            void Enter(int at, string owner)
            {
                var counts = open.Select(c => c.Owner).OfType<string>().CountBy(name => name).ToDictionary();
                var reserved = owner == Administrators ? Reserve : Math.Min(counts.GetValueOrDefault(Administrators), Reserve);
                var hasRoom = open[at].Owner is not null || counts.Values.Sum() < limit + reserved;
                counts[Administrators] = counts.GetValueOrDefault(Administrators) - Reserve;
                var (own, most) = (counts.GetValueOrDefault(owner), counts.Where(c => c.Key != owner).Select(c => c.Value).DefaultIfEmpty().Max());
                var displaces = !hasRoom && most > 0 && most > own + 1;
                Check(open[at].Place.TryEnter(owner) == (hasRoom || displaces));
                if (hasRoom || displaces)
                    open[at] = (open[at].Place, owner);
                var lost = open.FindAll(c => c.Owner is not null && !c.Place.HasEntered);
                Check(displaces ? lost is [var one] && counts[one.Owner!] == most : lost.Count == 0);
                if (displaces)
                    Leave(open.IndexOf(lost[0]), shouldClose: true);
            }

            void Leave(int at, bool shouldClose)
            {
                var (place, owner) = open[at];
                if (shouldClose)
                    place.Dispose();
                else
                    place.Leave();
                if (shouldClose || owner is not null)
                    open.RemoveAt(at);
                if (!shouldClose && owner is not null)
                    open.Add((place, null));
            }
        }
    }

    [Fact]
    public async Task An_idle_connection_is_closed_before_a_newer_one_that_works_and_the_log_names_its_tenant()
    {
        var log = new LineLogger();
        var admission = new ClientAdmission("test", 3, Spare, log, TimeProvider.System);
        var closed = new TaskCompletionSource<int>();
        foreach (var number in Enumerable.Range(0, 3))
        {
            var place = admission.Accept(() => closed.SetResult(number));
            place.IsIdle = () => number == 1;
            Assert.True(place.TryEnter("shop"));
        }

        Assert.True(admission.Accept(static () => { }).TryEnter("blog"));
        Assert.Equal(1, await closed.Task.WithPatience());
        await log.ExpectAsync("the limit of 3 test connections is reached, and shop has the most");
    }

    [Theory]
    [InlineData("a", "b", Administrators, Administrators)]
    [InlineData(Administrators, Administrators, "a", "b")]
    public void The_reserve_of_the_administrators_lies_beyond_the_limit_and_no_tenant_takes_it(params string[] owners)
    {
        var admission = Create(2);
        Assert.All(owners, owner => Assert.True(admission.Accept(static () => { }).TryEnter(owner)));
        Assert.False(admission.Accept(static () => { }).TryEnter("c"));
    }

    [Fact]
    public async Task A_new_connection_waits_until_a_young_stranger_has_left_or_has_had_its_time()
    {
        var clock = new WaitClock();
        var admission = new ClientAdmission("test", 1, 1, NullLogger.Instance, clock);
        var closed = new List<int>();
        var (first, _) = (await admission.AcceptAsync(() => closed.Add(1)), await admission.AcceptAsync(() => closed.Add(2)));
        var third = admission.AcceptAsync(() => closed.Add(3)).AsTask();
        Assert.False(third.IsCompleted);
        first!.Dispose();
        await third.WithPatience();
        Assert.Empty(closed);

        clock.Skips = true;
        await admission.AcceptAsync(static () => { });
        Assert.Equal([2], closed);
        Assert.InRange(clock.GetElapsedTime(0).TotalMilliseconds, 250, 260);
    }

    [Fact]
    public async Task Without_descriptors_a_new_connection_replaces_a_stranger_also_below_the_limit_and_never_a_client()
    {
        var admission = new ClientAdmission("test", 10, Spare, NullLogger.Instance, new WaitClock { Skips = true });
        var closed = new List<int>();
        Assert.True(admission.Accept(() => closed.Add(1)).TryEnter("shop"));
        Assert.Null(await admission.AcceptAsync(static () => { }, lacksDescriptors: true));
        await admission.AcceptAsync(() => closed.Add(2));
        Assert.NotNull(await admission.AcceptAsync(static () => { }, lacksDescriptors: true));
        Assert.Equal([2], closed);
    }

    [Fact]
    public async Task A_backlog_of_silent_connections_passes_in_seconds_and_the_next_strangers_have_their_full_time()
    {
        var clock = new WaitClock { Skips = true };
        var admission = new ClientAdmission("test", 0, Spare, NullLogger.Instance, clock);
        for (var i = 0; i < 1024; i++)
            await admission.AcceptAsync(static () => { });
        Assert.InRange(clock.GetElapsedTime(0).TotalSeconds, 1, 2.5);

        clock.Now += TimeSpan.FromSeconds(1);
        var calm = clock.GetTimestamp();
        for (var i = 0; i <= Spare; i++)
            await admission.AcceptAsync(static () => { });
        Assert.InRange(clock.GetElapsedTime(calm).TotalMilliseconds, 250, 260);
    }

    [Fact]
    public async Task Slow_handshakes_do_not_shorten_each_others_time()
    {
        var clock = new WaitClock { Skips = true };
        var admission = new ClientAdmission("test", 0, 1, NullLogger.Instance, clock);
        using var turns = new SemaphoreSlim(1);
        for (var i = 0; i <= 40; i++)
        {
            using var handshake = new TlsHandshake(turns) { Place = await admission.AcceptAsync(static () => { }) };
            await handshake.PaceAsync(ValueTask.FromResult(0));
        }

        Assert.InRange(clock.GetElapsedTime(0).TotalSeconds, 10, 11);
    }

    [Fact]
    public void A_connection_that_changes_its_tenant_with_each_request_allocates_nothing()
    {
        using var place = Create(1).Accept(static () => { });
        Assert.True(place.TryEnter("a") && place.TryEnter("b"));
        var before = GC.GetAllocatedBytesForCurrentThread();
        var hasPlace = place.TryEnter("a") && place.TryEnter("b") && place.TryEnter("b");
        Assert.Equal((0, true), (GC.GetAllocatedBytesForCurrentThread() - before, hasPlace));
    }

    private static ClientAdmission Create(int limit) => new("test", limit, Spare, NullLogger.Instance, TimeProvider.System);

    /// <summary>A clock that stands still, or skips each wait.</summary>
    private sealed class WaitClock : TimeProvider
    {
        public bool Skips { get; set; }

        public TimeSpan Now { get; set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Now.Ticks;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Now += Skips ? dueTime : TimeSpan.Zero;
            return System.CreateTimer(callback, state, Skips ? TimeSpan.Zero : Timeout.InfiniteTimeSpan, period);
        }
    }
}
