using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Transactions of a tenant whose keys are in several partitions and groups.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TenantTransactionTests : IDisposable
{
    private static readonly HashRing Ring = new([new(1), new(2), new(3)], virtualNodes: 16);

    private readonly MemoryExecutor _executor = new();
    private readonly TenantDirectory _tenants;

    public TenantTransactionTests() =>
        _tenants = ClientRun.Current?.StartNode().Tenants ?? new TenantDirectory(_executor, () => Ring, new(), TimeSpan.FromMinutes(1));

    public void Dispose() => _executor.Dispose();

    [ApiFact]
    public async Task The_writes_take_effect_together_and_the_result_of_the_delegate_is_returned()
    {
        var tenant = await CreateAsync();
        await tenant.PutAsync("a", "5");
        await tenant.PutAsync("gone", "x");
        var result = await tenant.TransactAsync(async tx =>
        {
            var a = int.Parse((await tx.GetAsync("a"))!.Value.Text, CultureInfo.InvariantCulture);
            Assert.Null(await tx.GetAsync("b"));
            tx.Put("b", $"{a + 1}");
            tx.Put("c", "never");
            tx.Put("c", "7");
            tx.Delete("gone");
            Assert.Equal(("6", "7", null), ((await tx.GetAsync("b"))?.Text, (await tx.GetAsync("c"))?.Text, await tx.GetAsync("gone")));
            Assert.Null(await tenant.GetAsync("b"));
            return a;
        });
        Assert.Equal(5, result);
        Assert.Equal(("6", "7", null), ((await tenant.GetAsync("b"))?.Text, (await tenant.GetAsync("c"))?.Text, await tenant.GetAsync("gone")));
    }

    [ApiTheory]
    [InlineData("there")]
    [InlineData("absent")]
    public async Task The_delegate_runs_again_when_a_key_that_it_read_has_changed(string key)
    {
        var tenant = await CreateAsync();
        await tenant.PutAsync("there", "1");
        var runs = 0;
        await tenant.TransactAsync(async tx =>
        {
            var read = (await tx.GetAsync(key))?.Text;
            if (++runs == 1)
                await tenant.PutAsync(key, "changed");
            tx.Put("seen", read ?? "nothing");
        });
        Assert.Equal((2, "changed"), (runs, (await tenant.GetAsync("seen"))?.Text));
    }

    /// <summary>Each transaction reads the key that the other one writes.</summary>
    [ApiFact]
    [Trait(Timing.Name, Timing.Real)]
    public async Task Write_skew_is_prevented()
    {
        var tenant = await CreateAsync();
        await tenant.PutAsync("on call: ada", "yes");
        await tenant.PutAsync("on call: bob", "yes");
        using var bothHaveRead = new Barrier(2);
        await Task.WhenAll(LeaveAsync("ada", "bob"), LeaveAsync("bob", "ada"));
        Assert.Single(
            new[] { "ada", "bob" }, name => tenant.GetAsync($"on call: {name}").AsTask().ForBlocking().GetAwaiter().GetResult()?.Text == "yes");

        Task LeaveAsync(string me, string other) => Task.Run(async () =>
        {
            var isFirst = true;
            await tenant.TransactAsync(async tx =>
            {
                var another = (await tx.GetAsync($"on call: {other}"))?.Text == "yes";
                if (isFirst)
                    bothHaveRead.SignalAndWait();
                isFirst = false;
                if (another)
                    tx.Put($"on call: {me}", "no");
            });
        });
    }

    [ApiFact]
    public async Task A_read_only_transaction_sees_one_consistent_state()
    {
        var tenant = await CreateAsync();
        await BothAsync("1");
        var runs = 0;
        var (a, b) = await tenant.TransactAsync(async tx =>
        {
            var first = (await tx.GetAsync("a"))?.Text;
            if (++runs == 1)
                await BothAsync("2");
            return (first, (await tx.GetAsync("b"))?.Text);
        });
        Assert.Equal(("2", "2", 2), (a, b, runs));

        async Task BothAsync(string value)
        {
            using var batch = tenant.CreateBatch().Put("a", value).Put("b", value);
            Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        }
    }

    [ApiFact]
    public async Task An_exception_of_the_delegate_reaches_the_caller_and_cancels_the_transaction()
    {
        var tenant = await CreateAsync();
        var thrown = await Assert.ThrowsAsync<InvalidDataException>(() => tenant.TransactAsync(tx =>
        {
            tx.Put("a", "1");
            throw new InvalidDataException("no");
        }));
        Assert.Equal("no", thrown.Message);
        Assert.Null(await tenant.GetAsync("a"));
    }

    [Fact]
    public async Task A_transaction_that_times_out_names_the_conflicting_key()
    {
        var tenant = await CreateAsync();
        var runs = 0;
        var thrown = await Assert.ThrowsAsync<TransactionConflictException>(() => tenant.TransactAsync(
            async tx =>
            {
                await tx.GetAsync("busy");
                await tenant.IncrementAsync("busy");
                runs++;
                tx.Put("never", "x");
            },
            new RequestOptions { Timeout = TimeSpan.FromMilliseconds(50) }));
        Assert.Equal((runs, "busy"), (thrown.Attempts, System.Text.Encoding.UTF8.GetString(thrown.Key.Span)));
        Assert.Contains("the last time key 'busy'. Nothing was changed.", thrown.Message, StringComparison.Ordinal);
        Assert.Null(await tenant.GetAsync("never"));
    }

    [ApiFact]
    public async Task A_transaction_cannot_be_nested_or_used_after_its_end()
    {
        var tenant = await CreateAsync();
        TenantTransaction? kept = null;
        await tenant.TransactAsync(tx =>
        {
            kept = tx;
            return Task.CompletedTask;
        });
        Assert.Contains(
            "has ended with its delegate", Assert.Throws<InvalidOperationException>(() => kept!.Put("a", "1")).Message, StringComparison.Ordinal);
        Assert.Contains(
            "Transactions cannot be nested",
            (await Assert.ThrowsAsync<InvalidOperationException>(() => tenant.TransactAsync(tx => tenant.UpdateAsync("a", a => "1")))).Message,
            StringComparison.Ordinal);
        // A task that a delegate has started may use transactions once the delegate has ended.
        var started = new TaskCompletionSource();
        var later = Task.CompletedTask;
        await tenant.TransactAsync(tx =>
        {
            later = Task.Run(async () =>
            {
                await started.Task;
                await tenant.UpdateAsync("a", _ => "later");
            });
            return Task.CompletedTask;
        });
        started.SetResult();
        await later;
        Assert.Equal("later", (await tenant.GetAsync("a"))?.Text);
    }

    [Fact]
    public async Task A_read_that_is_not_awaited_is_refused()
    {
        using var executor = new MemoryExecutor(MemoryExecutorMode.Manual) { HasLease = false };
        var tenant = new Tenant(executor, new FixedRoute(new(1, 0)), new(), TimeSpan.FromMinutes(1));
        var inUse = await Assert.ThrowsAsync<InvalidOperationException>(() =>
            tenant.TransactAsync(async tx => await Task.WhenAll(tx.GetAsync("a").AsTask(), tx.GetAsync("b").AsTask())));
        Assert.Contains("is in use already: await each of its reads", inUse.Message, StringComparison.Ordinal);
        var unfinished = await Assert.ThrowsAsync<InvalidOperationException>(() => tenant.TransactAsync(tx =>
        {
            _ = tx.GetAsync("a").AsTask();
            return Task.CompletedTask;
        }));
        Assert.Contains("still reading", unfinished.Message, StringComparison.Ordinal);
        executor.Turn();
    }

    /// <summary>Each writer makes 10 updates, or 1,000 with RAFTKV_LONG.</summary>
    [ApiFact]
    [Trait(Timing.Name, Timing.Real)]
    public async Task No_update_of_a_hundred_concurrent_writers_is_lost()
    {
        var tenant = await CreateAsync();
        var updates = Environment.GetEnvironmentVariable("RAFTKV_LONG") is null ? 10 : 1_000;
        await Task.WhenAll(Enumerable.Range(0, 100).Select(_ => Task.Run(async () =>
        {
            for (var i = 0; i < updates; i++)
                await tenant.UpdateAsync("n", n => $"{int.Parse(n ?? "0", CultureInfo.InvariantCulture) + 1}");
        })));
        Assert.Equal($"{100 * updates}", (await tenant.GetAsync("n"))?.Text);
    }

    [ApiFact]
    public async Task An_update_keeps_the_expiry_and_null_removes_the_key()
    {
        var tenant = await CreateAsync();
        await tenant.PutAsync("a", "1", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        Assert.Equal("12", await tenant.UpdateAsync("a", a => a + "2"));
        Assert.NotNull((await tenant.GetAsync("a"))?.ExpiresAt);
        Assert.Null(await tenant.UpdateAsync("a", a => null));
        Assert.Null(await tenant.GetAsync("a"));
    }

    [ApiFact]
    public async Task An_update_that_returns_the_same_text_keeps_bytes_that_are_not_UTF8()
    {
        var tenant = await CreateAsync();
        byte[] value = [0x61, 0xFF, 0xC3];
        await tenant.PutAsync("a"u8.ToArray(), value);
        Assert.Equal("a\uFFFD\uFFFD", await tenant.UpdateAsync("a", a => new string(a.AsSpan())));
        Assert.Equal(value, (await tenant.GetAsync("a"))?.Value.ToArray());
        await tenant.UpdateAsync("a", _ => "text");
        Assert.Equal("text"u8.ToArray(), (await tenant.GetAsync("a"))?.Value.ToArray());
    }

    [ApiFact]
    public async Task A_batch_returns_the_result_of_each_operation()
    {
        var tenant = await CreateAsync();
        await tenant.PutAsync("a", "1");
        using var batch = tenant.CreateBatch().RequirePresent("a").RequireValue("a", "1").Require("b", 0)
            .Put("b", "x").Get("b").Increment("n", 7).Delete("a").Delete("none").Get("a");
        var result = await tenant.TransactAsync(batch);
        Assert.Equal((true, -1), (result.Succeeded, result.FailedCondition));
        Assert.Equal([0, 0, 7, 1, 0, 0], result.Items.Select(i => i.Number));
        Assert.Equal([null, "x", null, null, null, null], result.Items.Select(i => i.Entry?.Text));
        Assert.Equal((await tenant.GetAsync("b"))?.Revision, result.Items[0].Revision);
    }

    [ApiFact]
    public async Task A_batch_can_set_an_expiry_and_keep_the_value()
    {
        var tenant = await CreateAsync();
        await tenant.PutAsync("a", "1");
        using var batch = tenant.CreateBatch().Expire("a", TimeSpan.FromHours(1)).Expire("none", TimeSpan.FromHours(1)).Get("a");
        var items = (await tenant.TransactAsync(batch)).Items;
        Assert.Equal(("1", 1L, 0L), (items[2].Entry?.Text, items[0].Number, items[1].Number));
        Assert.NotNull(items[2].Entry?.ExpiresAt);
        Assert.Throws<ArgumentOutOfRangeException>(() => tenant.CreateBatch().Expire("a", TimeSpan.Zero));
    }

    [ApiTheory]
    [InlineData(0, "x")]
    [InlineData(1, "a")]
    [InlineData(2, "a")]
    [InlineData(3, "a")]
    public async Task The_alternative_batch_runs_when_a_condition_fails(int condition, string key)
    {
        var tenant = await CreateAsync();
        var revision = (await tenant.PutAsync("a", "1")).Revision;
        using var batch = tenant.CreateBatch();
        _ = condition switch
        {
            0 => batch.RequirePresent(key),
            1 => batch.RequireValue(key, "2"),
            2 => batch.Require(key, 0),
            _ => batch.Require(key, revision + 1),
        };
        using var otherwise = tenant.CreateBatch().Get("a").Put("other", "done");
        var result = await tenant.TransactAsync(batch.Put("b", "x"), otherwise);
        Assert.Equal((false, 0), (result.Succeeded, result.FailedCondition));
        Assert.Equal("1", result.Items[0].Entry?.Text);
        Assert.Equal((null, "done"), (await tenant.GetAsync("b"), (await tenant.GetAsync("other"))?.Text));
    }

    /// <summary>Another caller makes the condition true before the alternative batch is sent.</summary>
    [Fact]
    public async Task The_alternative_batch_does_not_run_once_the_condition_holds()
    {
        var tenant = await CreateAsync();
        await tenant.PutAsync("stock", "0");
        var (operations, isOurs) = (0, false);
        _executor.Fault = _ =>
        {
            if (isOurs || ++operations != 2)
                return null;
            isOurs = true;
            Assert.True(tenant.PutAsync("stock", "1").AsTask().ForBlocking().GetAwaiter().GetResult().Written);
            isOurs = false;
            return null;
        };
        // With a common tag, each batch is a single operation.
        using var batch = tenant.CreateBatch().RequireValue("stock", "1").Put("{stock}sold", "yes");
        using var otherwise = tenant.CreateBatch().Put("{stock}sold", "no");
        var result = await tenant.TransactAsync(batch, otherwise);
        Assert.Equal((true, "yes"), (result.Succeeded, (await tenant.GetAsync("{stock}sold"))?.Text));
    }

    [ApiFact]
    public async Task The_alternative_batch_runs_when_a_required_lock_was_lost()
    {
        var tenant = await CreateAsync();
        using var batch = tenant.CreateBatch().RequireLock("job", 5).Put("a", "1");
        using var otherwise = tenant.CreateBatch().Put("late", "yes");
        Assert.False((await tenant.TransactAsync(batch, otherwise)).Succeeded);
        Assert.Equal((null, "yes"), (await tenant.GetAsync("a"), (await tenant.GetAsync("late"))?.Text));
        await Assert.ThrowsAsync<ArgumentException>(() => tenant.TransactAsync(otherwise, batch));
        Assert.Throws<ArgumentOutOfRangeException>(() => batch.Require("a", ulong.MaxValue));
    }

    /// <summary>The timeout is longer than the longest timer of .NET.</summary>
    [ApiFact]
    public async Task A_transaction_can_write_keys_that_live_as_long_as_a_lease()
    {
        var tenant = await CreateAsync();
        var lease = new LockToken("{a}lease",
            (await tenant.AcquireLockAsync("{a}lease", "me", new() { TimeToLive = TimeSpan.FromHours(1) })).FencingToken);
        await tenant.TransactAsync(
            tx =>
            {
                tx.Put("{a}leased", "1", new WriteOptions { Lease = lease });
                tx.Put("b", "stays");
                return Task.CompletedTask;
            },
            new RequestOptions { Timeout = TimeSpan.FromDays(60) });
        Assert.Equal("1", (await tenant.GetAsync("{a}leased"))?.Text);
        Assert.True(await tenant.RevokeLeaseAsync(lease));
        Assert.Equal((null, "stays"), ((await tenant.GetAsync("{a}leased"))?.Text, (await tenant.GetAsync("b"))?.Text));
    }

    /// <summary>
    /// A group forgets the outcomes of the votes that its session acknowledges. A coordinator that has lost an answer does not know whether
    /// all groups have learned the outcome, so its next transactions must not acknowledge the vote.
    /// </summary>
    /// <param name="lost">Kind of the command whose answer is lost once.</param>
    [Theory]
    [InlineData(CommandKind.PrepareTransaction)]
    [InlineData(CommandKind.EndTransactions)]
    public async Task A_vote_whose_outcome_a_group_may_not_know_is_not_acknowledged(CommandKind lost)
    {
        var tenant = await CreateAsync();
        var votes = new List<(uint Group, ulong Session, ulong Sequence, ulong AcknowledgedBelow)>();
        var hasLost = false;
        _executor.Fault = operation =>
        {
            var command = operation.Command.Span;
            var kind = CommandEnvelope.Kind(command);
            if (kind == CommandKind.PrepareTransaction)
                votes.Add((operation.Group, CommandEnvelope.Session(command), CommandEnvelope.Sequence(command),
                    CommandEnvelope.AcknowledgedBelow(command)));
            if (hasLost || kind != lost)
                return null;
            hasLost = true;
            return (OperationStatus.OutcomeUnknown, "the answer is lost");
        };
        if (lost == CommandKind.PrepareTransaction)
            await Assert.ThrowsAsync<OutcomeUnknownException>(() => WriteAsync("first"));
        else
            await WriteAsync("first");
        var unknown = votes.ToList();
        Assert.True(unknown.Count > 1);
        for (var i = 0; i < 3; i++)
            await WriteAsync($"next {i}");
        Assert.True(hasLost && votes.Count > 2 * unknown.Count);
        Assert.All(votes.Skip(unknown.Count), next => Assert.DoesNotContain(unknown,
            vote => (vote.Group, vote.Session) == (next.Group, next.Session) && vote.Sequence < next.AcknowledgedBelow));

        async Task WriteAsync(string name)
        {
            using var batch = tenant.CreateBatch();
            for (var i = 0; i < 20; i++)
                batch.Put($"{name} {i}", "1");
            await tenant.BatchAsync(batch);
        }
    }

    private Task<Tenant> CreateAsync() => _tenants.CreateAsync("wide", new TenantSettings { Partitions = 5 });
}
