using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>A scan of a sorted set in a transaction conflicts with the changes in the part that it has read, and with no others.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class SortedSetRangeTransactionTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;
    private Tenant _tenant = null!;

    private TenantSortedSet Room => _tenant.SortedSet("room");

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        _tenant = await _cluster.Api().Tenants.CreateAsync("wide", new TenantSettings { Partitions = 4 });
    }

    public Task DisposeAsync() => _cluster.DisposeAsync().AsTask();

    [ApiTheory]
    [InlineData(30, 30)]
    [InlineData(10, 50)]
    public async Task Thirty_bookings_repeat_only_the_delegates_that_have_lost_their_hour(int hours, int expectedRuns)
    {
        var (runs, allHaveRead) = (0, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        await Task.WhenAll(Enumerable.Range(0, 30).Select(i => _tenant.TransactAsync(async tx =>
        {
            if (!await Room.In(tx).ScanByScoreAsync(i % hours, (i % hours) + 0.9).AnyAsync())
            {
                await Room.In(tx).PutAsync($"{i}", i % hours);
                tx.Put($"booking {i}", "");
            }

            if (Interlocked.Increment(ref runs) == 30)
                allHaveRead.SetResult();
            await allHaveRead.Task;
        })));
        Assert.Equal((expectedRuns, (long)hours), (runs, await Room.CountAsync()));
    }

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_delegate_runs_again_only_after_a_change_in_the_part_that_it_has_read(bool writes)
    {
        (int Runs, Func<TenantSortedSet, Task> Read, string Member, double Score)[] cases =
        [
            (1, ReadMiddleAsync, "before", 1), (1, ReadMiddleAsync, "behind", 7), (1, ReadMiddleAsync, "4", 4),
            (2, ReadMiddleAsync, "inside", 4.5), (2, ReadMiddleAsync, "last", 6.5), (2, ReadMiddleAsync, "4", 4.1), (2, ReadMiddleAsync, "6", 99),
            (1, async set => await set.ScanByScoreAsync(2.5, 9).FirstAsync(), "unread", 3.5),
            (2, async set => await set.ScanByScoreAsync(2.5, 9).FirstAsync(), "first", 2.7),
            (2, async set => await set.ScanByScoreAsync(3, 6).Select(m => m.Rank).ToListAsync(), "before", 1),
            (2, async set => await set.ScanByScoreAsync(3, 6).Select(m => m.Index).ToListAsync(), "before", 1),
            (1, async set => await set.ScanAsync(..3).Select(m => m.Rank).ToListAsync(), "behind", 5),
            (2, async set => await set.ScanAsync(3..5).ToListAsync(), "before", 1),
            (2, async set => await set.ScanAsync(^2..).ToListAsync(), "behind", 99),
            (2, async set => _ = (await set.ScanAsync().FirstAsync(), await set.ScanAsync().LastAsync()), "inside", 5),
            (1, ReadOwnWritesAsync, "behind", 7), (2, ReadOwnWritesAsync, "inside", 5),
        ];
        foreach (var (index, (expected, read, member, score)) in cases.Index())
            Assert.Equal((index, expected), (index, await CountRunsAsync(10, writes, read, member, score)));

        static async Task ReadMiddleAsync(TenantSortedSet set) => await set.ScanByScoreAsync(3, 6.5).ToListAsync();

        static async Task ReadOwnWritesAsync(TenantSortedSet set)
        {
            await set.PutAsync("own", 3.5);
            await set.RemoveAsync("3");
            Assert.Equal(["own", "4"], (await set.ScanByScoreAsync(3, 6).Select(m => m.Member).ToListAsync()).Take(2));
            await set.PutAsync("later", 3.7);
        }
    }

    [ApiTheory]
    [InlineData(999.5, 2)]
    [InlineData(1_050, 2)]
    [InlineData(1_150, 1)]
    public async Task The_pages_of_a_scan_leave_no_gap(double score, int runs) =>
        Assert.Equal(runs, await CountRunsAsync(1_200, writes: true, async set => await set.ScanByScoreAsync(0, 1_100).CountAsync(), "new", score));

    [ApiTheory]
    [InlineData(0)]
    [InlineData(6)]
    public async Task Places_that_are_first_read_after_the_delegate_agree_with_its_other_reads(int writes)
    {
        await Room.PutAsync("a", 5);
        await Room.PutAsync("b", 5);
        await Room.PutAsync("c", 6);
        var runs = 0;
        var members = await _tenant.TransactAsync(async tx =>
        {
            var scanned = await Room.In(tx).ScanByScoreAsync(5, 6).ToListAsync();
            runs++;
            await Room.PutAsync("before", 1);
            await _tenant.PutAsync("afterwards", "");
            Assert.NotNull(await tx.GetAsync("afterwards"));
            await tx.CountAsync(KeyRange.Prefix("key"));
            for (var i = 0; i < writes; i++)
                tx.Put($"key {i}", "");
            return scanned;
        });
        Assert.Equal((1, "1:2 2:2 3:4"), (runs, string.Join(' ', members.Select(m => $"{m.Index}:{m.Rank}"))));
    }

    private async Task<int> CountRunsAsync(int members, bool writes, Func<TenantSortedSet, Task> read, string member, double score)
    {
        await _tenant.TransactAsync(async tx =>
        {
            await Room.In(tx).ClearAsync();
            for (var i = 0; i < members; i++)
                await Room.In(tx).PutAsync($"{i}", i);
        });
        var runs = 0;
        await _tenant.TransactAsync(async tx =>
        {
            await read(Room.In(tx));
            if (++runs == 1)
                await Room.PutAsync(member, score);
            await tx.GetAsync("other");
            for (var i = 0; writes && i < 6; i++)
                tx.Put($"key {i}", "");
        });
        return runs;
    }
}
