using System.Buffers;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

#pragma warning disable CA2012 // these tests misuse tasks on purpose

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Misuse of a tenant: the caller gets an exception, from the call itself if possible, and other callers are not affected.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class TenantMisuseTests : IDisposable
{
    // A result that went to the wrong caller would never arrive.

    private readonly FakeExecutor _executor = new();
    private readonly Tenant _tenant;

    public TenantMisuseTests() =>
        _tenant = ClientRun.Current?.StartNode(o => o.MaxKeyBytes = 100).Tenant ?? new Tenant(
            _executor,
            new FixedRoute(new PartitionRoute(1, 0)),
            new CommandLimits { MaxKeyBytes = 100, MaxValueBytes = 1_000 },
            TimeSpan.FromSeconds(5));

    public void Dispose() => _executor.Dispose();

    [Fact]
    public async Task A_batch_that_cannot_be_sent_is_refused_at_the_call()
    {
        var batch = _tenant.CreateBatch();
        Assert.True((await _tenant.BatchAsync(batch)).Succeeded);
        Assert.True((await _tenant.BatchAsync(batch.Require("k", 0))).Succeeded);
        batch.Put("k", "v").Clear();
        Assert.True((await _tenant.TransactAsync(batch)).Succeeded);
        Assert.Null(await _tenant.GetAsync("k"));
        batch.Put("k", "v").Dispose();
        batch.Dispose();
        Assert.Throws<ObjectDisposedException>(() => _tenant.BatchAsync(batch));
        Assert.Throws<ObjectDisposedException>(() => batch.Put("k", "v"));
        Assert.Throws<ObjectDisposedException>(() => batch.Delete("k"));
        Assert.Throws<ObjectDisposedException>(() => batch.Increment("k"));
        Assert.Throws<ObjectDisposedException>(() => batch.Require("k", 1));
        Assert.Throws<ObjectDisposedException>(batch.Clear);
        Assert.Throws<ArgumentNullException>(() => _tenant.BatchAsync(null!));
    }

    [Fact]
    public void A_batch_is_limited_to_the_size_of_a_command()
    {
        var tenant = new Tenant(_executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5));
        using var batch = tenant.CreateBatch();
        var value = new byte[8 << 20];
        batch.Put("a"u8.ToArray(), value).Put("b"u8.ToArray(), value).Put("c"u8.ToArray(), value);
        Assert.Contains("33554432", Assert.Throws<LimitExceededException>(() => batch.Put("d"u8.ToArray(), value)).Message, StringComparison.Ordinal);
        Assert.Equal(3, batch.Count);
        var large = new byte[16 << 20];
        Assert.Throws<LimitExceededException>(() => tenant.CompareAndSetAsync("k"u8.ToArray(), large, large));
        Assert.Equal(0, _executor.Submitted);
    }

    [ApiFact]
    public async Task Concurrent_use_of_a_batch_is_refused()
    {
        using var batch = _tenant.CreateBatch();
        var refused = 0;
        // The batch reads this memory in the middle of a call. Another thread uses the batch at that moment.
        using var value = new MemoryWithCallback(() =>
        {
            var other = new Thread(() =>
            {
                foreach (var use in new Action[] { () => batch.Put("b", "2"), batch.Clear, batch.Dispose, () => _tenant.BatchAsync(batch) })
                {
                    Assert.Contains("another thread", Assert.Throws<InvalidOperationException>(use).Message, StringComparison.Ordinal);
                    refused++;
                }
            });
            other.Start();
            other.Join();
        });
        batch.Put("a"u8.ToArray(), value.Memory);
        Assert.Equal(4, refused);
        Assert.True((await _tenant.BatchAsync(batch)).Succeeded);
        Assert.Equal((1, "of the manager"), (batch.Count, (await _tenant.GetAsync("a"))?.Text));
    }

    [Fact]
    public async Task A_batch_is_copied_when_it_is_sent()
    {
        _executor.Hold = true;
        var batch = _tenant.CreateBatch().Put("a", "1");
        var sent = _tenant.BatchAsync(batch);
        var again = _tenant.BatchAsync(batch.Put("b", "2"));
        batch.Clear();
        batch.Put("c", "3").Dispose();
        _executor.CompleteHeld();
        Assert.True((await sent).Succeeded && (await again).Succeeded);
        Assert.Equal(
            ("1", "2", null), ((await _tenant.GetAsync("a"))?.Text, (await _tenant.GetAsync("b"))?.Text, (await _tenant.GetAsync("c"))?.Text));
    }

    [Fact]
    public async Task Awaiting_a_task_twice_does_not_affect_other_callers()
    {
        for (var i = 0; i < 20; i++)
        {
            var first = _tenant.IncrementAsync("mine", 1);
            await first;
            _executor.Hold = true;
            // More than the pool holds, so that one of them reuses the operation that was awaited.
            var others = Enumerable.Range(0, 500).Select(n => _tenant.IncrementAsync($"n{i}-{n}", n).AsTask()).ToList();
            Assert.Throws<InvalidOperationException>(() => first.GetAwaiter().GetResult());
            await Assert.ThrowsAsync<InvalidOperationException>(() => first.AsTask().WaitAsync(Patience));
            await Assert.ThrowsAsync<InvalidOperationException>(async () => await first);
            others.AddRange(Enumerable.Range(500, 500).Select(n => _tenant.IncrementAsync($"n{i}-{n}", n).AsTask()));
            _executor.CompleteHeld();
            Assert.Equal(Enumerable.Range(0, 1000).Select(n => (long)n), await Task.WhenAll(others).WaitAsync(Patience));
        }
    }

    /// <summary>A reference from a pooled operation to its tenant would keep the node and all its memory.</summary>
    [Fact]
    public async Task Pooled_operations_do_not_keep_a_tenant_in_memory()
    {
        var tenant = await UseAnotherTenantAsync();
        // The method that used the tenant may still be on a stack.
        for (var i = 0; i < 100 && tenant.IsAlive; i++)
        {
            await Task.Yield();
            GC.Collect();
        }

        Assert.False(tenant.IsAlive);

        [System.Runtime.CompilerServices.MethodImpl(System.Runtime.CompilerServices.MethodImplOptions.NoInlining)]
        static async Task<WeakReference> UseAnotherTenantAsync()
        {
            var executor = new FakeExecutor();
            var other = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5));
            await other.PutAsync("k", "v");
            await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => other.GetAsync("k").AsTask()));
            await foreach (var entry in other.ScanAsync(""))
                Assert.Equal(1, entry.Key.Length);
            return new WeakReference(executor);
        }
    }

    /// <summary>The tokens that distinguish the uses of a pooled operation have 16 bits.</summary>
    [Fact]
    public async Task A_second_await_after_65_536_other_operations_does_not_affect_other_callers()
    {
        var stale = ReadAsync(1);
        await stale;
        for (var i = 0; i < (1 << 16) - 1; i++)
            await ReadAsync(2);
        var other = ReadAsync(3);
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await stale);
        Assert.Equal(new Answer(3), await other);

        // No other test uses this result type, and there is one call at a time, so all calls reuse one operation.
        ValueTask<Answer> ReadAsync(int number)
        {
            var operation = PendingOperation<Answer>.Rent();
            operation.Route = new PartitionRoute(1, 0);
            operation.Kind = OperationKind.Read;
            GetCommand.Encode(operation.Command, "k"u8);
            return operation.RunAsync(_executor, _ => new Answer(number), CancellationToken.None);
        }
    }

    private sealed record Answer(int Number);

    [Fact]
    public async Task Only_one_of_several_threads_gets_the_result()
    {
        for (var i = 0; i < 200; i++)
        {
            var put = _tenant.IncrementAsync("k" + i, 7);
            var took = 0;
            await Wait.UntilAsync(() => put.IsCompleted);
            var start = new Barrier(3);
            await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => Task.Run(() =>
            {
                start.SignalAndWait();
                try
                {
                    Assert.Equal(7, put.GetAwaiter().GetResult());
                    Interlocked.Increment(ref took);
                }
                catch (InvalidOperationException)
                {
                    // Another thread has the result.
                }
            })));
            Assert.Equal(1, took);
        }
    }

    [Fact]
    public async Task Only_one_of_two_awaits_before_the_end_gets_the_result()
    {
        for (var i = 0; i < 50; i++)
        {
            _executor.Hold = true;
            var put = _tenant.IncrementAsync("k" + i, 7);
            var first = AwaitAsync(put);
            var second = i % 2 == 0 ? AwaitAsync(put) : put.AsTask();
            await Assert.ThrowsAsync<InvalidOperationException>(() => second.WaitAsync(Patience));
            _executor.CompleteHeld();
            Assert.Equal(7, await first.WaitAsync(Patience));
        }

        static async Task<long> AwaitAsync(ValueTask<long> task) => await task;
    }

    [Fact]
    public async Task A_result_that_is_read_too_early_can_still_be_awaited()
    {
        _executor.Hold = true;
        var put = _tenant.PutAsync("k", "v");
        Assert.Contains("AsTask()", Assert.Throws<InvalidOperationException>(() => put.GetAwaiter().GetResult()).Message, StringComparison.Ordinal);
        _executor.CompleteHeld();
        Assert.True((await put).Written);
    }

    [Fact]
    public async Task The_caller_can_reuse_its_memory_when_the_call_returns()
    {
        _executor.Hold = true;
        byte[] key = [.. "key"u8], value = [.. "value"u8];
        var put = _tenant.PutAsync(key, value);
        key.AsSpan().Clear();
        value.AsSpan().Clear();
        _executor.CompleteHeld();
        await put;
        Assert.Equal("value", (await _tenant.GetAsync("key"))?.Text);
        byte[] prefix = [.. "k"u8];
        var scan = _tenant.ScanAsync(prefix);
        prefix[0] = (byte)'x';
        var found = 0;
        await foreach (var pair in scan)
            found += pair.Name == "key" ? 1 : 0;
        Assert.Equal(1, found);
    }

    [ApiFact]
    public async Task An_exception_of_a_callers_buffer_goes_to_that_caller()
    {
        await _tenant.PutAsync("k", "v");
        foreach (var lease in new[] { true, false })
        {
            _executor.HasLease = lease;
            await Assert.ThrowsAsync<NotSupportedException>(async () => await _tenant.GetAsync("k"u8.ToArray(), new BrokenWriter()));
            Assert.Equal("v", (await _tenant.GetAsync("k"))?.Text);
        }
    }

    [ApiFact]
    public void Text_that_is_not_valid_UTF_16_is_refused()
    {
        var before = _executor.Submitted;
        using var batch = _tenant.CreateBatch();
        foreach (var use in new Action<string>[]
        {
            t => _tenant.GetAsync(t), t => _tenant.PutAsync(t, "v"), t => _tenant.PutAsync("k", t),
            t => _tenant.DeleteAsync(t), t => _tenant.IncrementAsync(t),
            t => _tenant.CompareAndSetAsync(t, 0, "v"), t => _tenant.CompareAndSetAsync("k", 0, t),
            t => _tenant.CompareAndSetAsync("k", t, "v"), t => _tenant.CompareAndSetAsync("k", "v", t),
            t => _tenant.CompareAndDeleteAsync(t, 1),
            t => _tenant.ScanAsync(t), t => _tenant.ScanRangeAsync(t, ""), t => _tenant.ScanRangeAsync("", t),
            t => batch.Put(t, "v"), t => batch.Put("k", t), t => batch.Delete(t), t => batch.Increment(t), t => batch.Require(t, 0),
        })
        {
            foreach (var text in new[] { "ab\uD800", "ab\uD800c", "ab\uDC00d" })
                Assert.Contains("position 2", Assert.Throws<ArgumentException>(() => use(text)).Message, StringComparison.Ordinal);
            Assert.Throws<ArgumentNullException>(() => use(null!));
        }

        Assert.Equal((before, 0), (_executor.Submitted, batch.Count));
    }

    [Fact]
    public async Task An_increment_applies_its_expiry_alone_and_in_a_batch()
    {
        var inASecond = new WriteOptions { ExpiresAfter = TimeSpan.FromSeconds(1) };
        await _tenant.IncrementAsync("n", 5, inASecond);
        Assert.Equal(2_000, (await _tenant.GetAsync("n"))?.ExpiresAt?.ToUnixTimeMilliseconds());
        _executor.Time = 1_500;
        await _tenant.IncrementAsync("n");
        Assert.Equal(2_000, (await _tenant.GetAsync("n"))?.ExpiresAt?.ToUnixTimeMilliseconds());
        using var batch = _tenant.CreateBatch().Increment("n", 1, inASecond).Increment("m", 1, inASecond).Put("p", "v", inASecond);
        await _tenant.BatchAsync(batch);
        foreach (var key in new[] { "n", "m", "p" })
            Assert.Equal(2_500, (await _tenant.GetAsync(key))?.ExpiresAt?.ToUnixTimeMilliseconds());
        _executor.Time = 2_501;
        await _tenant.PutAsync("else", "v");
        Assert.Null(await _tenant.GetAsync("n"));
    }

    [ApiFact]
    public void Invalid_options_are_refused()
    {
        var ifAbsent = new WriteOptions { Condition = WriteCondition.IfAbsent };
        using var batch = _tenant.CreateBatch();
        foreach (var use in new Action[]
        {
            () => _tenant.IncrementAsync("n", 1, ifAbsent),
            () => _tenant.CompareAndSetAsync("k", 0, "v", ifAbsent),
            () => batch.Increment("n", 1, ifAbsent),
            () => batch.Put("k", "v", new WriteOptions { Timeout = TimeSpan.FromSeconds(1) }),
            () => batch.Increment("n", 1, new WriteOptions { Timeout = TimeSpan.FromSeconds(1) }),
            () => _tenant.IncrementAsync("n", 1, new WriteOptions { KeepExpiry = true, ExpiresAfter = TimeSpan.FromSeconds(1) }),
        })
            Assert.Throws<ArgumentException>(use);
        Assert.Throws<ArgumentOutOfRangeException>(() => _tenant.GetAsync("k", new ReadOptions { Consistency = (ReadConsistency)7 }));
        Assert.Throws<ArgumentOutOfRangeException>(() => _tenant.ScanAsync("k", new ScanOptions { Consistency = (ReadConsistency)7 }));
        Assert.Throws<ArgumentOutOfRangeException>(() => _tenant.ScanAsync("k", new ScanOptions { PageSize = -1 }));
        Assert.Throws<ArgumentOutOfRangeException>(() => _tenant.PutAsync("k", "v", new WriteOptions { Condition = (WriteCondition)9 }));
        Assert.Equal((0, 0), (_executor.Submitted, batch.Count));
    }

    /// <summary>For a lock, zero means the default time to live.</summary>
    [ApiFact]
    public async Task A_lease_with_a_time_to_live_of_zero_is_refused()
    {
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => _tenant.CreateLeaseAsync(TimeSpan.Zero));
        Assert.Equal(0, _executor.Submitted);
    }

    [ApiTheory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_cancelled_token_prevents_the_operation_with_and_without_a_leader_lease(bool lease)
    {
        await _tenant.PutAsync("k", "v");
        _executor.HasLease = lease;
        var before = _executor.Submitted;
        var fired = new CancellationToken(true);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await _tenant.GetAsync("k", default, fired));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () =>
            await _tenant.GetAsync("k"u8.ToArray(), new ArrayBufferWriter<byte>(), default, fired));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await _tenant.DeleteAsync("k", default, fired));
        Assert.Equal(before, _executor.Submitted);
    }

    private sealed class MemoryWithCallback(Action onFirstRead) : MemoryManager<byte>
    {
        private readonly byte[] _bytes = [.. "of the manager"u8];
        private bool _isRead;

        public override Span<byte> GetSpan()
        {
            if (!_isRead)
            {
                _isRead = true;
                onFirstRead();
            }

            return _bytes;
        }

        public override MemoryHandle Pin(int elementIndex = 0) => throw new NotSupportedException();

        public override void Unpin()
        {
        }

        // With a length, CreateMemory does not read the bytes.
        public override Memory<byte> Memory => CreateMemory(_bytes.Length);

        protected override void Dispose(bool disposing)
        {
        }
    }

    private sealed class BrokenWriter : IBufferWriter<byte>
    {
        public void Advance(int count) => throw new NotSupportedException();

        public Memory<byte> GetMemory(int sizeHint = 0) => throw new NotSupportedException();

        public Span<byte> GetSpan(int sizeHint = 0) => throw new NotSupportedException();
    }
}
