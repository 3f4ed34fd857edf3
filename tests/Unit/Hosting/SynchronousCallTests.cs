using Microsoft.Extensions.Caching.Distributed;
using RaftKv.Caching;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Requests of a web server can block all threads of the pool at once. None of them may need another thread to go on.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SynchronousCallTests : IDisposable
{
    private readonly FakeExecutor _executor = new();
    private readonly Tenant _tenant;

    public SynchronousCallTests() =>
        _tenant = new Tenant(_executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromSeconds(5));

    public void Dispose() => _executor.Dispose();

    [Fact]
    public void Calls_continue_on_the_thread_that_waits_for_them()
    {
        var threads = new List<int>();
        var text = SynchronousCall.Run(async () =>
        {
            foreach (var value in new[] { "a", "b" })
            {
                _executor.Hold = true;
                var write = _tenant.PutAsync("k", value);
                AnswerFromAnotherThread();
                await write;
                threads.Add(Environment.CurrentManagedThreadId);
            }

            return (await _tenant.GetAsync("k"))?.Text;
        });
        Assert.Equal("b", text);
        Assert.Equal([Environment.CurrentManagedThreadId, Environment.CurrentManagedThreadId], threads);
    }

    [Fact]
    public async Task Exceptions_reach_the_caller_and_later_calls_use_the_pool()
    {
        Assert.Throws<WrongValueException>(() => SynchronousCall.Run(async () =>
        {
            await _tenant.PutAsync("k", "text");
            await _tenant.IncrementAsync("k");
        }));
        _executor.Hold = true;
        var left = ValueTask.FromResult(false);
        SynchronousCall.Run(() =>
        {
            left = _tenant.DeleteAsync("k");
            return Task.CompletedTask;
        });
        AnswerFromAnotherThread();
        Assert.True(await left.AsTask().WaitAsync(TimeSpan.FromSeconds(20)));
    }

    [Fact]
    public async Task A_call_that_was_begun_before_an_exception_still_ends()
    {
        _executor.Hold = true;
        Task<bool>? left = null;
        Assert.Throws<InvalidOperationException>(() => SynchronousCall.Run(BeginAndThrow));
        AnswerFromAnotherThread();
        Assert.False(await left!.WaitAsync(TimeSpan.FromSeconds(20)));

        Task BeginAndThrow()
        {
            left = _tenant.DeleteAsync("k").AsTask();
            throw new InvalidOperationException("planted by the test");
        }
    }

    /// <summary>The second call finds the tenant full while the first one has its turn to make room.</summary>
    [Fact]
    public void Writes_to_a_full_cache_wait_for_their_turn_on_their_own_threads()
    {
        var executor = new HeldUpExecutor(_executor);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromSeconds(5));
        var cache = new RaftKvCache(tenant, "", TimeProvider.System);
        var (first, second) = (Thread.CurrentThread, new Thread(() => cache.Set("second", [2], new DistributedCacheEntryOptions())));
        var (writers, count) = (new Thread[4], 0);
        executor.Before = _ =>
        {
            var write = Interlocked.Increment(ref count);
            writers[write - 1] = Thread.CurrentThread;
            if (write is 1 or 3)
                throw new QuotaExceededException("planted by the test") { Quota = TenantQuota.Keys };
            if (write == 2)
            {
                second.Start();
                Wait.Until(() => Volatile.Read(ref count) == 3 && second.ThreadState == ThreadState.WaitSleepJoin);
            }

            return null;
        };
        cache.Set("first", [1], new DistributedCacheEntryOptions());
        second.Join();
        Assert.Equal([first, first, second, second], writers);
    }

    /// <summary>The asynchronous call has its turn to make room, and stands still as if the pool had no thread for it.</summary>
    [Fact]
    public async Task A_synchronous_write_to_a_full_cache_does_not_wait_for_an_asynchronous_one()
    {
        var executor = new HeldUpExecutor(_executor);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromSeconds(5));
        var cache = new RaftKvCache(tenant, "", TimeProvider.System);
        var (pool, count) = (new TaskCompletionSource(), 0);
        executor.Before = _ => ++count switch
        {
            1 or 3 => throw new QuotaExceededException("planted by the test") { Quota = TenantQuota.Keys },
            2 => () => pool.Task,
            _ => null,
        };
        var first = cache.SetAsync("first", [1], new DistributedCacheEntryOptions());
        var second = new Thread(() => cache.Set("second", [2], new DistributedCacheEntryOptions()));
        second.Start();
        var hasEnded = second.Join(TimeSpan.FromSeconds(20));
        pool.SetResult();
        await first;
        second.Join();
        Assert.True(hasEnded);
    }

    private void AnswerFromAnotherThread() => new Thread(_executor.CompleteHeld).Start();
}
