using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>Sessions in a test cluster. Its clock also runs in real time, so the windows have hours and the margins a few minutes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class SlidingExpirationTests
{
    private static readonly TimeSpan Window = TimeSpan.FromHours(20), Margin = TimeSpan.FromMinutes(3);

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_entry_lives_a_whole_window_after_its_last_use_but_not_beyond_its_absolute_expiration(bool refresh)
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        await using var services = new ServiceCollection().AddRaftKvCache().AddApi(cluster.Nodes[0])
            .AddSingleton<TimeProvider>(cluster.Clock).BuildServiceProvider();
        var cache = services.GetRequiredService<IDistributedCache>();
        await cache.SetAsync("session", [1], new() { SlidingExpiration = Window });
        await cache.SetAsync("limited", [1], new() { SlidingExpiration = Window, AbsoluteExpirationRelativeToNow = 1.5 * Window });

        // Also a use soon after the last one restarts the window.
        await ExpectAfterAsync(3 * Margin, session: true, limited: true);
        await UseAsync();
        await ExpectAfterAsync(Window - Margin, session: true, limited: true);
        await UseAsync();
        await ExpectAfterAsync((Window / 2) - (3 * Margin), session: true, limited: true);
        await ExpectAfterAsync(2 * Margin, session: true, limited: false);
        await ExpectAfterAsync(Window / 2, session: true, limited: false);
        await ExpectAfterAsync(2 * Margin, session: false, limited: false);

        Task UseAsync() => refresh
            ? Task.WhenAll(cache.RefreshAsync("session"), cache.RefreshAsync("limited"))
            : Task.WhenAll(cache.GetAsync("session"), cache.GetAsync("limited"));

        async Task ExpectAfterAsync(TimeSpan time, bool session, bool limited)
        {
            await cluster.Clock.AdvanceAsync(time);
            Assert.Equal((session, limited), (await ExistsAsync("session"), await ExistsAsync("limited")));
        }

        async Task<bool> ExistsAsync(string key) => await cluster.Api().Tenant.GetAsync($"cache:{key}") is not null;
    }
}
