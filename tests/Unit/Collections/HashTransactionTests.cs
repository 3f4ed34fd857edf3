using System.Globalization;
using System.Text;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Hashes in transactions that meet other writers.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class HashTransactionTests : IAsyncLifetime
{
    private static readonly RequestOptions Patient = new() { Timeout = TimeSpan.FromMinutes(1) };

    private TestCluster _cluster = null!;
    private Tenant _tenant = null!;
    private TenantHash<string> _hash = null!;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        _tenant = await _cluster.Api().Tenants.CreateAsync("wide", new TenantSettings { Partitions = 4 });
        _hash = _tenant.Hash("h");
        await _hash.PutAsync("a", "1");
    }

    public Task DisposeAsync() => _cluster.DisposeAsync().AsTask();

    [ApiFact]
    public async Task Two_transactions_on_different_fields_pass_at_the_first_attempt()
    {
        var (runs, bothHaveRead) = (0, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        await Task.WhenAll(AddAsync("a"), AddAsync("b"));
        Assert.Equal((2, "[a, 2] [b, 1]"), (runs, string.Join(' ', await _hash.ScanAsync().ToListAsync())));

        Task AddAsync(string field) => _tenant.TransactAsync(async tx =>
        {
            await _hash.In(tx).IncrementAsync(field);
            tx.Put($"done {field}", "");
            if (Interlocked.Increment(ref runs) == 2)
                bothHaveRead.SetResult();
            await bothHaveRead.Task;
        });
    }

    [ApiFact]
    public async Task The_delegate_runs_again_only_if_its_reads_have_changed()
    {
        foreach (var writes in new[] { true, false })
        {
            Assert.Equal(2, await CountRunsAsync(h => h.GetAsync("a").AsTask(), "a", writes));
            Assert.Equal(1, await CountRunsAsync(h => h.GetAsync("a").AsTask(), "b", writes));
            Assert.Equal(2, await CountRunsAsync(h => h.GetAsync($"{writes}").AsTask(), $"{writes}", writes));
            Assert.Equal(2, await CountRunsAsync(h => h.CountAsync().AsTask(), "b", writes));
            Assert.Equal(2, await CountRunsAsync(h => h.ScanAsync().ToListAsync().AsTask(), "b", writes));
        }

        Assert.Equal(1, await CountRunsAsync(h => h.PutAsync("a", "5").AsTask(), "a", true));
        Assert.Equal(1, await CountRunsAsync(h => h.ExpireAsync(null).AsTask(), "a", true));
        Assert.Equal(1, await CountRunsAsync(h => h.ClearAsync().AsTask(), "a", true));

        async Task<int> CountRunsAsync(Func<TenantHash<string>, Task> call, string changed, bool writes)
        {
            var runs = 0;
            await _tenant.TransactAsync(async tx =>
            {
                await call(_hash.In(tx));
                if (++runs == 1)
                    await _hash.IncrementAsync(changed);
                await tx.GetAsync("other");
                if (writes)
                    tx.Put("other", "");
            });
            return runs;
        }
    }

    [ApiFact]
    public async Task A_wrong_value_that_comes_from_outdated_reads_repeats_the_delegate()
    {
        var target = _tenant.Hash("1");
        Func<TenantHash<string>, Task>[] calls = [h => h.IncrementAsync("n").AsTask(), h => h.PutAsync("n", "1").AsTask()];
        Func<Task>[] damages = [() => _tenant.PutAsync("1", "plain").AsTask(), () => target.PutAsync("n", "text").AsTask()];
        foreach (var (call, damage) in new[] { (0, 0), (0, 1), (1, 0) })
        {
            await _tenant.DeleteAsync("1");
            await _hash.PutAsync("a", "1");
            var used = await _tenant.TransactAsync(async tx =>
            {
                var key = (await _hash.In(tx).GetAsync("a"))!.Value;
                if (key == "1")
                {
                    await _hash.PutAsync("a", "2");
                    await damages[damage]();
                }

                await calls[call](_tenant.Hash(key).In(tx));
                return key;
            });
            Assert.Equal("2", used);
        }
    }

    [ApiFact]
    public async Task A_key_that_changes_its_kind_after_a_read_repeats_the_delegate()
    {
        var runs = 0;
        await _tenant.TransactAsync(async tx =>
        {
            if (++runs > 1)
                return;
            await _hash.In(tx).GetAsync("absent");
            await tx.GetAsync("other");
            await _tenant.PutAsync("h", "plain");
            tx.Put("other", "");
        });
        Assert.Equal((2, null), (runs, await _tenant.GetAsync("other")));
    }

    [ApiFact]
    public async Task A_key_of_another_kind_fails_the_whole_transaction()
    {
        await _tenant.PutAsync("h", "plain");
        Func<TenantHash<string>, Task>[] calls =
        [
            h => h.ClearAsync().AsTask(), h => h.ExpireAsync(TimeSpan.FromDays(1)).AsTask(), h => h.PutAsync("a", "1").AsTask(),
            h => Assert.ThrowsAsync<WrongValueException>(() => h.CountAsync().AsTask()),
        ];
        foreach (var call in calls)
        {
            var thrown = await Assert.ThrowsAsync<WrongValueException>(() => _tenant.TransactAsync(async tx =>
            {
                tx.Put("other", "");
                await call(_hash.In(tx));
            }));
            Assert.Equal("h", Encoding.UTF8.GetString(thrown.Key.Span));
        }

        Assert.Equal([("h", "plain", null)], await _tenant.ScanAsync("").Select(e => (e.Name, e.Entry.Text, e.Entry.ExpiresAt)).ToListAsync());
    }

    [ApiFact]
    public async Task A_plain_read_that_finds_a_hash_is_a_condition()
    {
        // Without the condition, both transactions would write 1.
        var runs = 0;
        await AddAsync();
        Assert.Equal(("2", 3), ((await _tenant.GetAsync("h"))?.Text, runs));

        Task AddAsync() => _tenant.TransactAsync(async tx =>
        {
            var number = 0;
            try
            {
                number = int.Parse((await tx.GetAsync("h"))!.Value.Text, CultureInfo.InvariantCulture);
            }
            catch (WrongValueException) when (runs < 2)
            {
                // The hash counts as 0.
            }

            if (++runs == 1)
                await AddElsewhere();
            tx.Put("h", $"{number + 1}");
        });

        // Transactions cannot be nested.
        Task AddElsewhere()
        {
            using (ExecutionContext.SuppressFlow())
                return Task.Run(AddAsync);
        }
    }

    [ApiFact]
    public async Task A_plain_read_of_a_busy_hash_ends_and_one_of_a_lock_is_no_condition()
    {
        await using var held = await _tenant.LockAsync("job");
        foreach (var (key, writes, expected) in new[] { ("h", false, 2), ("job", true, 1) })
        {
            var runs = 0;
            await _tenant.TransactAsync(async tx =>
            {
                Assert.InRange(++runs, 1, 2);
                await Assert.ThrowsAsync<WrongValueException>(() => tx.GetAsync(key).AsTask());
                await (writes ? held.DisposeAsync().AsTask() : _hash.IncrementAsync("a").AsTask());
                await tx.GetAsync("other");
                if (writes)
                    tx.Put("other", "");
            });
            Assert.Equal(expected, runs);
        }
    }

    [ApiFact]
    public async Task A_scan_of_several_pages_repeats_until_the_hash_is_unchanged_during_it()
    {
        await _tenant.TransactAsync(async tx =>
        {
            for (var i = 0; i < 1_500; i++)
                await _hash.In(tx).PutAsync($"f{i}", "");
        });
        var runs = 0;
        var listed = await _tenant.TransactAsync(async tx =>
        {
            // Each insert shifts the cursors of all pages.
            if (++runs < 5)
                await _hash.PutAsync($"before {runs}", "");
            var count = 0;
            await foreach (var _ in _hash.In(tx).ScanAsync())
            {
                if (++count == 1 && runs == 1)
                    await _hash.PutAsync("during", "");
            }

            await tx.GetAsync("other");
            return count;
        });
        Assert.Equal((2, 1_504), (runs, listed));
    }

    [ApiFact]
    public async Task A_lasting_conflict_names_the_hash()
    {
        var thrown = await Assert.ThrowsAsync<TransactionConflictException>(async () =>
        {
            while (true)
            {
                try
                {
                    await _tenant.TransactAsync(ConflictAsync, new RequestOptions { Timeout = TimeSpan.FromMilliseconds(100) });
                    return;
                }
                catch (RaftKvException e) when (e is UnavailableException or OutcomeUnknownException)
                {
                    // The deadline can also pass during a request.
                }
            }
        });
        Assert.Equal("h", Encoding.UTF8.GetString(thrown.Key.Span));

        async Task ConflictAsync(TenantTransaction tx)
        {
            await _hash.In(tx).GetAsync("a");
            await _hash.IncrementAsync("a");
            await _tenant.Hash("first").In(tx).PutAsync("a", "1");
        }
    }

    [ApiFact]
    public async Task A_scan_merges_writes_into_each_page_and_allows_changes_meanwhile()
    {
        var expected = new SortedSet<string>(StringComparer.Ordinal) { "a" };
        await _tenant.TransactAsync(async tx =>
        {
            for (var i = 0; i < 4_200; i += 2)
                await AddAsync(tx, $"{i:D4}");
        });
        await _tenant.TransactAsync(async tx =>
        {
            // 1998 is the last field of the first page.
            foreach (var field in new[] { "", "1997", "1998", "1999", "3999", "z" })
                await AddAsync(tx, field);
            var hash = _hash.In(tx);
            Assert.True(await hash.RemoveAsync("3998") && expected.Remove("3998"));
            var listed = new List<string>();
            await foreach (var (field, _) in hash.ScanAsync())
            {
                listed.Add(field);
                await hash.PutAsync(field, "seen");
            }

            Assert.Equal(expected, listed);
            Assert.Equal(expected.Count, await hash.CountAsync());
        });
        Assert.Equal(expected.Select(field => KeyValuePair.Create(field, "seen")), await _hash.ScanAsync().ToListAsync());

        async Task AddAsync(TenantTransaction tx, string field)
        {
            await _hash.In(tx).PutAsync(field, "new");
            expected.Add(field);
        }
    }

    [ApiFact]
    public async Task A_handle_belongs_to_the_tenant_and_the_attempt_of_its_transaction()
    {
        var (ended, late) = await _tenant.TransactAsync(async tx =>
        {
            Assert.Throws<ArgumentException>(() => _cluster.Api().Tenant.Hash("h").In(tx));
            await _cluster.Api().Tenants.Open("wide").Hash("h").In(tx).PutAsync("a", "2");
            Assert.Equal(("2", "1"), ((await _hash.In(tx).GetAsync("a"))?.Value, (await _hash.GetAsync("a"))?.Value));
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _hash.In(tx).PutAsync("a", "3", default, new(canceled: true)).AsTask());
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _hash.In(tx).ClearAsync(default, new(canceled: true)).AsTask());
            return (tx, _hash.In(tx));
        });
        Assert.Throws<InvalidOperationException>(() => _hash.In(ended));
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await late.PutAsync("a", "4"));
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await late.GetAsync("a"));
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await late.ClearAsync());
        Assert.Equal("2", (await _hash.GetAsync("a"))?.Value);
    }

    [ApiFact]
    public async Task Concurrent_transfers_between_fields_keep_the_sum()
    {
        // Two hashes in different groups.
        var banks = Enumerable.Range(0, 100).Select(i => $"bank {i}").DistinctBy(key => _tenant.Client.RouteOf(Encoding.UTF8.GetBytes(key)).Group)
            .Select(key => _tenant.Hash(key)).ToList();
        Assert.Equal(2, banks.Count);
        await banks[0].PutAsync("0", "100");
        await Task.WhenAll(Enumerable.Range(0, 4).Select(seed => Task.Run(async () =>
        {
            var random = new Random(seed);
            for (var i = 0; i < 15; i++)
            {
                var (from, to, amount) = (random.Next(4), random.Next(4), random.Next(1, 30));
                await _tenant.TransactAsync(
                    async tx =>
                    {
                        await banks[from % 2].In(tx).IncrementAsync($"{from}", -amount);
                        await banks[to % 2].In(tx).IncrementAsync($"{to}", amount);
                    },
                    Patient);
                Assert.Equal(100, await _tenant.TransactAsync<long>(i % 2 == 0 ? SumFieldsAsync : SumScansAsync, Patient));
            }
        })));

        async Task<long> SumFieldsAsync(TenantTransaction tx)
        {
            var sum = 0L;
            for (var account = 0; account < 4; account++)
                sum += long.Parse((await banks[account % 2].In(tx).GetAsync($"{account}"))?.Value ?? "0", CultureInfo.InvariantCulture);
            return sum;
        }

        async Task<long> SumScansAsync(TenantTransaction tx) =>
            (await banks[0].In(tx).ScanAsync().Concat(banks[1].In(tx).ScanAsync()).ToListAsync())
                .Sum(account => long.Parse(account.Value, CultureInfo.InvariantCulture));
    }
}
