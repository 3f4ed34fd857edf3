using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Lists, sets, sorted sets and streams in transactions that meet other writers.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class CollectionTransactionTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;
    private Tenant _tenant = null!;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        _tenant = await _cluster.Api().Tenants.CreateAsync("wide", new TenantSettings { Partitions = 4 });
    }

    public Task DisposeAsync() => _cluster.DisposeAsync().AsTask();

    [ApiFact]
    public async Task Two_transactions_on_different_members_pass_at_the_first_attempt()
    {
        var (runs, bothHaveRead) = (0, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        await _tenant.SortedSet("z").PutAsync("a", 2);
        await Task.WhenAll(AddAsync("a"), AddAsync("b"));
        Assert.Equal([("a", 3d), ("b", 6d)], await _tenant.SortedSet("z").ScanAsync().Select(m => (m.Member, m.Score)).ToListAsync());
        Assert.Equal((2, 2L), (runs, await _tenant.Set("s").CountAsync()));
        Assert.Equal((2L, 2L), (await _tenant.List("l").CountAsync(), await _tenant.Stream("x").CountAsync()));

        Task AddAsync(string member) => _tenant.TransactAsync(async tx =>
        {
            await _tenant.SortedSet("z").In(tx).PutAsync(member, 5, keepBest: true);
            await _tenant.SortedSet("z").In(tx).IncrementAsync(member);
            await _tenant.Set("s").In(tx).AddAsync(member);
            await _tenant.List("l").In(tx).AddLastAsync(member);
            await _tenant.Stream("x").In(tx).AppendAsync(member);
            if (Interlocked.Increment(ref runs) == 2)
                bothHaveRead.SetResult();
            await bothHaveRead.Task;
        });
    }

    [ApiFact]
    public async Task The_delegate_runs_again_only_if_its_reads_have_changed()
    {
        var (scores, set, list, stream) = (_tenant.SortedSet("z"), _tenant.Set("s"), _tenant.List("l"), _tenant.Stream("x"));
        (int Runs, Func<TenantTransaction, Task> Call, Func<Task> Change)[] cases =
        [
            (2, async tx => await scores.In(tx).IncrementAsync("a"), async () => await scores.IncrementAsync("a")),
            (2, async tx => await scores.In(tx).IncrementAsync("a"), async () => await scores.IncrementAsync("a")),
            (1, async tx => await scores.In(tx).RemoveAsync("absent"), async () => await scores.IncrementAsync("a")),
            (2, async tx => await scores.In(tx).GetAsync("a"), async () => await scores.PutAsync("b", 0)),
            (2, async tx => await scores.In(tx).RemoveByScoreAsync(-9, -1), async () => await scores.PutAsync("c", -5)),
            (1, async tx => await set.In(tx).ContainsAsync("a"), async () => await set.AddAsync("b")),
            (2, async tx => await set.In(tx).ContainsAsync("a"), async () => await set.AddAsync("a")),
            (2, async tx => await list.In(tx).RemoveFirstAsync(), async () => await list.AddLastAsync("a")),
            (2, async tx => await CountAfterAsync(stream.In(tx).AppendAsync("a"), stream.In(tx)), async () => await stream.AppendAsync("b")),
            (1, async tx => await CountAfterAsync(stream.In(tx).ClearAsync(), stream.In(tx)), async () => await stream.AppendAsync("b")),
        ];
        foreach (var (index, (expected, call, change)) in cases.Index())
        {
            var runs = 0;
            await _tenant.TransactAsync(async tx =>
            {
                await call(tx);
                if (++runs == 1)
                    await change();
                await tx.GetAsync("other");
            });
            Assert.Equal((index, expected), (index, runs));
        }

        static async Task CountAfterAsync(ValueTask write, TenantCollection collection)
        {
            await write;
            await collection.CountAsync();
        }
    }

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_missing_list_is_not_seen_together_with_what_came_after_a_key_of_another_kind(bool isLock)
    {
        var (runs, held) = (0, default(HeldLock));
        await Assert.ThrowsAsync<WrongValueException>(() => _tenant.TransactAsync(async tx =>
        {
            Assert.Null(await _tenant.List("k").In(tx).RemoveFirstAsync());
            runs++;
            await (isLock ? TakeAsync() : _tenant.PutAsync("k", "plain").AsTask());
            await _tenant.PutAsync("x", "later");
            await tx.GetAsync("x");
        }));
        Assert.Equal(1, runs);
        if (held is not null)
            await held.DisposeAsync();

        async Task TakeAsync() => held = await _tenant.LockAsync("k");
    }

    [ApiFact]
    public async Task A_kind_that_the_transaction_already_knows_fails_it_even_if_the_delegate_catches_the_exception()
    {
        await _tenant.PutAsync("plain", "");
        (string Key, string Message, Func<TenantTransaction, Task> Before)[] cases =
        [
            ("plain", "another kind", async tx => await tx.GetAsync("plain")),
            ("k", "another kind", tx => Task.Run(() => tx.Put("k", ""))),
            ("k", "as a SortedSet", async tx => await _tenant.SortedSet("k").In(tx).PutAsync("a", 1)),
        ];
        foreach (var (key, message, before) in cases)
        {
            var thrown = await Assert.ThrowsAsync<WrongValueException>(() => _tenant.TransactAsync(async tx =>
            {
                await before(tx);
                await Assert.ThrowsAsync<WrongValueException>(async () => await _tenant.List(key).In(tx).AddLastAsync("a"));
            }));
            Assert.Contains(message, thrown.Message, StringComparison.Ordinal);
            Assert.Null(await _tenant.GetAsync("k"));
        }
    }

    [ApiFact]
    public async Task An_entry_keeps_the_id_that_its_transaction_has_seen()
    {
        var seen = await _tenant.TransactAsync(async tx =>
        {
            await _tenant.Stream("x").In(tx).AppendAsync("a");
            var entry = await _tenant.Stream("x").In(tx).ScanAsync().SingleAsync();
            do
                await _tenant.Stream("clock").AppendAsync("", 1);
            while ((await _tenant.Stream("clock").ScanAsync().SingleAsync()).Time <= entry.Time);
            return entry.Id;
        });
        Assert.Equal(seen, (await _tenant.Stream("x").ScanAsync().SingleAsync()).Id);
    }

    [ApiFact]
    public async Task A_transaction_commits_although_another_write_of_its_keys_begins_in_each_attempt()
    {
        var others = new List<Task>();
        await _tenant.TransactAsync(async tx =>
        {
            await _tenant.Hash("h").In(tx).IncrementAsync("n");
            tx.Put("count", $"{await tx.CountAsync(KeyRange.Prefix("r/"))}");
            others.Add(_tenant.Hash("h").IncrementAsync("n").AsTask());
            others.Add(_tenant.PutAsync($"r/{others.Count}", "").AsTask());
        });
        await Task.WhenAll(others);
        Assert.Equal((others.Count / 2) + 1, await _tenant.Hash("h").IncrementAsync("n", 0));
    }

    [ApiFact]
    public async Task Concurrent_transactions_move_each_element_once()
    {
        var (waiting, done) = (_tenant.List("waiting"), _tenant.List("done"));
        var expected = Enumerable.Range(0, 24).Select(i => $"{i}").ToList();
        foreach (var element in expected)
            await waiting.AddLastAsync(element);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => Task.Run(async () =>
        {
            for (var round = 0; round < 4; round++)
            {
                await _tenant.TransactAsync(async tx =>
                {
                    for (var i = 0; i < 2; i++)
                        await done.In(tx).AddLastAsync((await waiting.In(tx).RemoveFirstAsync())!.Value);
                });
            }
        })));
        Assert.Equal(expected, await done.ScanAsync().ToListAsync());
    }

    [ApiFact]
    public async Task Guards_and_locks_concern_the_commit_and_not_the_reads_of_own_writes()
    {
        await _tenant.GuardAsync("{g}list", "{g}");
        var list = _tenant.List("{g}list");
        await using var held = await _tenant.LockAsync("{g}");
        var options = new RequestOptions { Lock = held };
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => _tenant.TransactAsync(AddAndCountAsync));
        await Assert.ThrowsAsync<StaleFencingTokenException>(async () => await list.AddLastAsync("a"));
        Assert.Equal(1, await _tenant.TransactAsync(AddAndCountAsync, options));
        Assert.Equal("a", (await list.RemoveLastAsync(options))?.Value);
        // Some of these keys are in other partitions than the lock.
        var others = Enumerable.Range(0, 6).Select(i => _tenant.List($"other {i}")).ToList();
        foreach (var other in others)
        {
            Assert.Null(await other.RemoveFirstAsync(options));
            await other.AddLastAsync("a", options: options);
            Assert.Equal("a", (await other.RemoveFirstAsync(options))?.Value);
        }

        await held.DisposeAsync();
        foreach (var other in others)
        {
            await Assert.ThrowsAsync<StaleFencingTokenException>(async () => await other.AddLastAsync("a", options: options));
            await Assert.ThrowsAsync<StaleFencingTokenException>(
                () => _tenant.TransactAsync(async tx => await other.In(tx).AddLastAsync("a", options: options)));
        }

        async Task<long> AddAndCountAsync(TenantTransaction tx)
        {
            await list.In(tx).AddLastAsync("a");
            return await list.In(tx).CountAsync();
        }
    }

    [ApiFact]
    public async Task The_quota_concerns_the_commit_and_not_the_reads_of_own_writes()
    {
        var full = await _cluster.Api().Tenants.CreateAsync("full", new TenantSettings { Partitions = 1, MaxKeys = 1 });
        await full.List("old").AddLastAsync("a");
        Assert.Equal(1, await full.TransactAsync(async tx =>
        {
            await full.List("old").In(tx).ClearAsync();
            await full.List("new").In(tx).AddLastAsync("a");
            return await full.List("new").In(tx).CountAsync();
        }));
    }

    [ApiFact]
    public async Task A_key_has_one_kind_in_a_transaction_unless_it_is_a_deleted_value()
    {
        await _tenant.PutAsync("k", "plain");
        await Assert.ThrowsAsync<WrongValueException>(() => _tenant.TransactAsync(async tx =>
        {
            await _tenant.List("k").In(tx).AddLastAsync("a");
            await Assert.ThrowsAsync<WrongValueException>(async () => await _tenant.List("k").In(tx).CountAsync());
        }));
        await _tenant.TransactAsync(async tx =>
        {
            tx.Delete("k");
            Assert.Equal(2, await _tenant.SortedSet("k").In(tx).IncrementAsync("a", 2));
            Assert.Throws<InvalidOperationException>(() => _tenant.Stream("x").In(tx).WatchAsync());
        });
        Assert.Equal(2, (await _tenant.SortedSet("k").GetAsync("a"))?.Score);
    }
}
