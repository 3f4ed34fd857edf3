using System.Buffers;
using System.Text;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;
using OperationStatus = RaftKv.Consensus.Groups.OperationStatus;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>The distributed cache, on a group in memory whose time the test moves.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RaftKvCacheTests : IDisposable
{
    private static readonly DistributedCacheEntryOptions Forever = new();

    private readonly FakeExecutor _executor = new();
    private readonly GroupClock _clock;
    private readonly Tenant _tenant;
    private readonly RaftKvCache _cache;

    public RaftKvCacheTests()
    {
        _clock = new GroupClock(_executor);
        _tenant = ClientRun.Current?.StartNode().Tenant
            ?? new Tenant(_executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5));
        _cache = new RaftKvCache(_tenant, "cache:", _clock);
    }

    public void Dispose() => _executor.Dispose();

    /// <summary>ASP.NET reads sessions in this way, and its requests can block all threads of the pool at once.</summary>
    [Fact]
    public void Synchronous_calls_need_no_thread_of_the_pool()
    {
        var continueOnCaller = new List<bool>();
        var executor = new HeldUpExecutor(_executor)
        {
            Before = _ =>
            {
                continueOnCaller.Add(BlockedCaller.Current is not null);
                return null;
            },
        };
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5));
        var cache = new RaftKvCache(tenant, "cache:", _clock);
        cache.Set("a", new byte[1], Forever);
        cache.Set("b", new ReadOnlySequence<byte>(new byte[1]), Forever);
        Assert.NotNull(cache.Get("a"));
        Assert.True(cache.TryGet("b", new ArrayBufferWriter<byte>()));
        cache.Refresh("a");
        cache.Remove("a");
        Assert.Equal([true, true, true, true, true, true], continueOnCaller);
    }

    [ApiTheory]
    [InlineData(0, false)]
    [InlineData(1, true)]
    [InlineData(300, false)]
    [InlineData(3_000_000, true)]
    public async Task A_value_returns_as_it_was_set_whichever_method_reads_it(int length, bool lease)
    {
        _executor.HasLease = lease;
        var value = new byte[length];
        new Random(length).NextBytes(value);
        await _cache.SetAsync("a", value, Forever);
        _cache.Set("b", Split(value), Forever);
        foreach (var key in new[] { "a", "b" })
        {
            var buffer = new ArrayBufferWriter<byte>();
            Assert.True(await _cache.TryGetAsync(key, buffer));
            Assert.Equal(value, buffer.WrittenSpan.ToArray());
            Assert.Equal(value, await _cache.GetAsync(key));
            Assert.Equal(value, _cache.Get(key));
        }

        await _cache.RemoveAsync("a");
        _cache.Remove("b");
        var untouched = new ArrayBufferWriter<byte>();
        Assert.False(_cache.TryGet("a", untouched));
        Assert.Null(await _cache.GetAsync("b"));
        Assert.Equal(0, untouched.WrittenCount);
    }

    [Fact]
    public async Task Entries_expire_at_the_earliest_time_that_was_given()
    {
        var start = _clock.GetUtcNow();
        await SetAsync("forever", Forever);
        await SetAsync("endless", new() { AbsoluteExpirationRelativeToNow = TimeSpan.MaxValue, SlidingExpiration = TimeSpan.MaxValue });
        await SetAsync("relative", new() { AbsoluteExpirationRelativeToNow = TimeSpan.FromHours(1), AbsoluteExpiration = start.AddHours(9) });
        await SetAsync("date", new() { AbsoluteExpiration = start.AddHours(2) });
        await SetAsync("sliding", new() { SlidingExpiration = TimeSpan.FromHours(3) });
        await SetAsync("both", new() { SlidingExpiration = TimeSpan.FromHours(3), AbsoluteExpiration = start.AddHours(1) });
        Assert.Null((await RecordAsync("forever")).ExpiresAt);
        Assert.Null((await RecordAsync("endless")).ExpiresAt);
        foreach (var (key, hours) in new[] { ("relative", 1), ("date", 2), ("sliding", 3), ("both", 1) })
            Assert.Equal(start.AddHours(hours), (await RecordAsync(key)).ExpiresAt);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Each_read_restarts_a_sliding_window_up_to_the_absolute_expiration(bool refresh)
    {
        var start = _clock.GetUtcNow();
        await SetAsync("k", new() { SlidingExpiration = TimeSpan.FromMinutes(60), AbsoluteExpirationRelativeToNow = TimeSpan.FromMinutes(90) });
        foreach (var (minute, end) in new[] { (1, 61), (25, 85), (40, 90), (70, 90) })
        {
            _executor.Time = start.AddMinutes(minute).ToUnixTimeMilliseconds();
            var before = await RecordAsync("k");
            await ReadAsync("k", refresh);
            var after = await RecordAsync("k");
            Assert.Equal((minute <= 40, (DateTimeOffset?)start.AddMinutes(end)), (after.Revision > before.Revision, after.ExpiresAt));
        }

        Assert.Equal("value of k", await _cache.GetStringAsync("k"));
        _executor.Time = start.AddMinutes(91).ToUnixTimeMilliseconds();
        await SetAsync("other", Forever);
        Assert.Null(await _cache.GetAsync("k"));
    }

    /// <summary>Each instance of an application has its own wall clock.</summary>
    [Theory]
    [InlineData(-45)]
    [InlineData(45)]
    public async Task An_instance_whose_clock_is_wrong_extends_an_entry_as_the_others_would(int minutesAhead)
    {
        await SetAsync("k", new() { SlidingExpiration = TimeSpan.FromMinutes(60) });
        var wrong = new RaftKvCache(_tenant, "cache:", new GroupClock(_executor) { Ahead = TimeSpan.FromMinutes(minutesAhead) });
        for (var i = 0; i < 4; i++)
        {
            _executor.Time += 25 * 60_000;
            Assert.Equal("value of k", await wrong.GetStringAsync("k"));
            Assert.Equal(_clock.GetUtcNow().AddMinutes(60), (await RecordAsync("k")).ExpiresAt);
        }
    }

    /// <summary>A restore starts the time to live of each record again.</summary>
    [Theory]
    [InlineData(-45)]
    [InlineData(45)]
    public async Task An_entry_whose_record_was_prolonged_ends_at_its_absolute_expiration_by_the_clock_of_the_cluster(int minutesAhead)
    {
        var wrong = new RaftKvCache(_tenant, "cache:", new GroupClock(_executor) { Ahead = TimeSpan.FromMinutes(minutesAhead) });
        await wrong.SetAsync("k", [1], new DistributedCacheEntryOptions { AbsoluteExpirationRelativeToNow = TimeSpan.FromMinutes(10) });
        using var prolong = _tenant.CreateBatch().Expire("cache:k"u8.ToArray(), TimeSpan.FromDays(1));
        await _tenant.BatchAsync(prolong);
        foreach (var length in new[] { 1, 0 })
        {
            _executor.Time += 6 * 60_000;
            var buffer = new ArrayBufferWriter<byte>();
            Assert.Equal((length == 1, length), (await wrong.TryGetAsync("k", buffer), buffer.WrittenCount));
            Assert.Equal(length, (await wrong.GetWithRevisionAsync("k", default)).Value.Length);
        }
    }

    [Fact]
    public async Task A_read_leaves_an_entry_alone_that_was_replaced_meanwhile()
    {
        await SetAsync("k", new() { SlidingExpiration = TimeSpan.FromMinutes(60) });
        _executor.Time += 40 * 60_000;
        var value = new HookedWriter(() => _cache.Set("k", [1], Forever));
        Assert.True(await _cache.TryGetAsync("k", value));
        Assert.Equal("value of k"u8, value.Written.WrittenSpan);
        Assert.Equal(new byte[] { 1 }, await _cache.GetAsync("k"));
        Assert.Null((await RecordAsync("k")).ExpiresAt);
    }

    [Fact]
    public async Task A_value_is_returned_even_if_its_expiration_cannot_be_extended()
    {
        _executor.HasLease = true;
        await SetAsync("k", new() { SlidingExpiration = TimeSpan.FromMinutes(60) });
        _executor.Time += 40 * 60_000;
        _executor.ForcedStatus = OperationStatus.Unavailable;
        Assert.Equal("value of k", await _cache.GetStringAsync("k"));
    }

    [Fact]
    public async Task A_refresh_that_cannot_restart_the_window_fails()
    {
        _executor.HasLease = true;
        await SetAsync("k", new() { SlidingExpiration = TimeSpan.FromMinutes(60) });
        _executor.Time += 40 * 60_000;
        _executor.ForcedStatus = OperationStatus.Unavailable;
        await Assert.ThrowsAsync<UnavailableException>(() => _cache.RefreshAsync("k"));
    }

    [Fact]
    public async Task A_read_without_a_sliding_window_writes_nothing()
    {
        await SetAsync("k", new() { AbsoluteExpirationRelativeToNow = TimeSpan.FromMinutes(60) });
        _executor.Time += 40 * 60_000;
        var before = await RecordAsync("k");
        await _cache.GetAsync("k");
        Assert.Equal(before, await RecordAsync("k"));
    }

    [ApiFact]
    public async Task Bad_input_is_refused_with_an_ArgumentException()
    {
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.GetAsync(null!));
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.SetAsync("k", null!, Forever));
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.SetAsync("k", [], null!));
        await Assert.ThrowsAsync<ArgumentNullException>(() => _cache.TryGetAsync("k", null!).AsTask());
        await Assert.ThrowsAnyAsync<ArgumentException>(() => _cache.GetAsync("half of a pair: \ud800"));
        await Assert.ThrowsAnyAsync<ArgumentException>(() => _cache.RefreshAsync(new string('k', 64 << 10)));
        await Assert.ThrowsAnyAsync<ArgumentException>(() => _cache.SetAsync("k", new byte[16 << 20], Forever));
        var passed = new DistributedCacheEntryOptions { AbsoluteExpiration = _clock.GetUtcNow() };
        Assert.Contains(
            "allowed: a time in the future",
            (await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => _cache.SetAsync("k", [], passed))).Message,
            StringComparison.Ordinal);
        Assert.Null(await _cache.GetAsync("k"));
    }

    [ApiFact]
    public async Task A_cancelled_call_has_no_effect()
    {
        var cancelled = new CancellationToken(canceled: true);
        await SetAsync("k", Forever);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _cache.GetAsync("k", cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _cache.SetAsync("k", [], Forever, cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _cache.RemoveAsync("k", cancelled));
        Assert.Equal("value of k", await _cache.GetStringAsync("k"));
    }

    [ApiTheory]
    [InlineData("")]
    [InlineData("short")]
    [InlineData("a text that is longer than the header of an entry")]
    [InlineData("\u0001 and nothing that could be an expiration")]
    public async Task A_record_that_is_no_cache_entry_counts_as_missing(string value)
    {
        await _tenant.PutAsync("cache:k", value);
        var buffer = new ArrayBufferWriter<byte>();
        Assert.False(await _cache.TryGetAsync("k", buffer));
        Assert.Equal(0, buffer.WrittenCount);
    }

    [Fact]
    public async Task The_cache_uses_its_own_tenant_and_prefix()
    {
        var services = new ServiceCollection().AddKeyedSingleton("pages", _tenant)
            .AddRaftKvCache(o => (o.Tenant, o.KeyPrefix) = ("pages", "html/"));
        await using var provider = services.BuildServiceProvider();
        await provider.GetRequiredService<IDistributedCache>().SetStringAsync("k", "v");
        Assert.NotNull(await _tenant.GetAsync("html/k"));

        await using var incomplete = new ServiceCollection().AddRaftKvCache(o => o.Tenant = "pages").BuildServiceProvider();
        Assert.Equal(
            "The tenant 'pages' of the cache is not registered: call AddTenant(\"pages\").",
            Assert.Throws<InvalidOperationException>(() => incomplete.GetRequiredService<IDistributedCache>()).Message);
    }

    private static ReadOnlySequence<byte> Split(byte[] value)
    {
        var first = new Segment(value.AsMemory(0, value.Length / 2), null);
        var second = new Segment(value.AsMemory(value.Length / 2), first);
        return new ReadOnlySequence<byte>(first, 0, second, second.Memory.Length);
    }

    private Task SetAsync(string key, DistributedCacheEntryOptions options) =>
        _cache.SetAsync(key, Encoding.UTF8.GetBytes($"value of {key}"), options);

    private Task ReadAsync(string key, bool refresh) => refresh ? _cache.RefreshAsync(key) : _cache.GetAsync(key);

    private async Task<(ulong Revision, DateTimeOffset? ExpiresAt)> RecordAsync(string key)
    {
        var entry = await _tenant.GetAsync($"cache:{key}");
        return (entry!.Value.Revision, entry.Value.ExpiresAt);
    }

    private sealed class Segment : ReadOnlySequenceSegment<byte>
    {
        public Segment(ReadOnlyMemory<byte> memory, Segment? before)
        {
            Memory = memory;
            if (before is not null)
                (before.Next, RunningIndex) = (this, before.Memory.Length);
        }
    }

    /// <summary>The time of the group, or a wall clock that is ahead of it.</summary>
    private sealed class GroupClock(FakeExecutor executor) : TimeProvider
    {
        public TimeSpan Ahead { get; init; }

        public override DateTimeOffset GetUtcNow() => DateTimeOffset.FromUnixTimeMilliseconds(executor.Time) + Ahead;
    }

    /// <summary>Calls an action before it receives the first bytes.</summary>
    private sealed class HookedWriter(Action action) : IBufferWriter<byte>
    {
        private Action? _action = action;

        public ArrayBufferWriter<byte> Written { get; } = new();

        public void Advance(int count) => Written.Advance(count);

        public Memory<byte> GetMemory(int sizeHint = 0) => Written.GetMemory(sizeHint);

        public Span<byte> GetSpan(int sizeHint = 0)
        {
            Interlocked.Exchange(ref _action, null)?.Invoke();
            return Written.GetSpan(sizeHint);
        }
    }
}
