using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Work queues while nodes fail and partitions move. Only the clock of the test ends a lease.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueFailureTests : IDisposable
{
    private static readonly QueueOptions Options = new() { MaxAttempts = 99, RetryDelay = TimeSpan.Zero, LeaseTime = TimeSpan.FromHours(1) };

    private readonly TimeLimit _patience = new(TimeSpan.FromMinutes(3));

    private CancellationToken Patience => _patience.Token;

    public void Dispose() => _patience.Dispose();

    [Fact]
    public async Task A_worker_that_is_paused_past_its_lease_changes_nothing()
    {
        await using var cluster = await StartAsync(3);
        await cluster.Tenant.Queue("q").EnqueueAsync("a");
        var paused = cluster.Nodes.First(node => node != cluster.Leader);
        var late = await paused.Tenant.Queue("q", Options).DequeueAsync(Patience);
        var other = cluster.Nodes.First(node => node != paused).Tenant;
        var waiting = other.Queue("q", Options).DequeueAsync(Patience);
        paused.Pause();
        await cluster.Clock.AdvanceAsync(Options.LeaseTime);
        Assert.True(late.Lost.IsCancellationRequested);
        var next = await waiting;
        paused.Resume();
        await Assert.ThrowsAsync<MessageLostException>(() => BookAsync(paused.Tenant, late));
        Assert.False(await late.CompleteAsync());
        Assert.Equal((late.Id, 2, "The worker did not answer within the lease time."), (next.Id, next.Attempt, next.Error));
        await BookAsync(other, next);
        Assert.Equal([new("a", "1")], await other.Hash("ledger").ScanAsync().ToListAsync());
    }

    [Fact]
    public async Task The_ledger_is_exact_after_a_killed_leader_and_a_restart_of_all_nodes()
    {
        await using var cluster = await StartAsync(3);
        await EnqueueAsync(cluster.Tenant, 0, 60);
        var (stuck, count) = (new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously), 0);
        var workers = cluster.Nodes.Select(node => node.Tenant).Select(tenant => tenant.Queue("q", Options).ProcessAsync(
            async (message, stop) =>
            {
                // Some handlers end only with their node.
                if (Interlocked.Increment(ref count) is 10 or 20)
                {
                    stuck.TrySetResult();
                    await new TaskCompletionSource().Task.WaitAsync(stop);
                }

                await BookAsync(tenant, message);
            },
            3,
            Patience)).ToList();
        await stuck.Task.WaitAsync(Patience);
        await cluster.Leader.KillAsync();
        await EnqueueAsync(cluster.Nodes.First(node => node.IsRunning).Tenant, 60, 20);
        await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
        foreach (var worker in workers)
            await Assert.ThrowsAsync<UnavailableException>(() => worker);
        await Task.WhenAll(cluster.Nodes.Select(node => node.RestartAsync()));
        await DrainAsync(cluster, cluster.Tenant, 80);
    }

    [Fact]
    public async Task The_ledger_is_exact_after_a_move_and_a_division()
    {
        await using var cluster = await StartAsync(1);
        var tenants = cluster.Nodes[0].Node.Tenants;
        var shop = await tenants.CreateAsync("shop", new TenantSettings());
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Patience);
        var processing = shop.Queue("q", Options).ProcessAsync((message, _) => BookAsync(shop, message), 2, stop.Token);
        var (changing, count) = (ChangeAsync(), 0);
        for (; !changing.IsCompleted && count < 200; count += 2)
            await EnqueueAsync(shop, count, 2);
        await changing;
        // The workers that began before the move get a message after it.
        await shop.Queue("q").EnqueueAsync($"{count}");
        await foreach (var _ in shop.WatchAsync("ledger", default, Patience))
        {
            if (await shop.Hash("ledger").GetAsync($"{count}") is not null)
                break;
        }

        await stop.CancelAsync();
        await processing;
        await DrainAsync(cluster, shop, count + 1);

        async Task ChangeAsync()
        {
            await tenants.MoveAsync("shop", 0, shop.Client.RouteOf("{q}"u8).Group == 1 ? 2u : 1u, Patience);
            await tenants.AlterAsync("shop", settings => settings with { Partitions = 2 }, Patience);
            while ((await tenants.DescribeAsync("shop", Patience)).Groups.Count < 2)
                await shop.PutAsync("other", "");
        }
    }

    [Fact]
    public async Task Workers_outlast_an_outage_and_a_take_whose_outcome_is_unknown()
    {
        await using var cluster = await StartAsync(1);
        var (taken, handled) = (new TaskCompletionSource(), new TaskCompletionSource<int>());
        var executor = new FailingExecutor(cluster.Nodes[0].Node.Executor) { Failures = 2 };
        var queue = Through(executor, cluster).Queue("q", Options);
        await cluster.Tenant.Queue("q").EnqueueAsync("a");
        await Assert.ThrowsAsync<UnavailableException>(() => queue.DequeueAsync(Patience));
        executor.InPlaceOfTake = async () =>
        {
            await cluster.Tenant.Queue("q", Options).TryDequeueAsync(Patience);
            taken.SetResult();
        };
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Patience);
        var processing = queue.ProcessAsync(
            async (message, token) => handled.TrySetResult(await message.CompleteAsync(token) ? message.Attempt : 0), 1, stop.Token);
        await taken.Task.WaitAsync(Patience);
        await cluster.Clock.AdvanceAsync(Options.LeaseTime);
        Assert.Equal(2, await handled.Task.WaitAsync(Patience));
        await stop.CancelAsync();
        await processing;
        Assert.Equal(0, await queue.CountAsync());
    }

    [Fact]
    public async Task A_message_that_is_taken_during_a_stop_is_back_before_the_workers_end()
    {
        await using var cluster = await StartAsync(1);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Patience);
        var executor = new HeldUpExecutor(cluster.Nodes[0].Node.Executor) { Before = o => IsTake(o) ? stop.CancelAsync : null };
        await cluster.Tenant.Queue("q").EnqueueAsync("a");
        await Through(executor, cluster).Queue("q", Options).ProcessAsync((_, _) => Task.CompletedTask, 1, stop.Token);
        Assert.Equal(1, (await cluster.Tenant.Queue("q", Options).TryDequeueAsync())?.Attempt);
    }

    private static bool IsTake(Operation operation) => CommandEnvelope.Kind(operation.Command.Span) == CommandKind.QueueTake;

    /// <summary>Returns the default tenant behind another executor.</summary>
    private static Tenant Through(IOperationExecutor executor, TestCluster cluster) =>
        new(executor, new FixedRoute(PartitionRoute.Default), CommandLimits.Default, TimeSpan.FromMinutes(1), context: cluster.Tenant.Client.Context);

    private static Task<TestCluster> StartAsync(int nodes) => TestCluster.StartAsync(nodes, o => o.RequestTimeout = TimeSpan.FromMinutes(1));

    private static Task EnqueueAsync(Tenant tenant, int first, int count) => tenant.TransactAsync(async tx =>
    {
        foreach (var i in Enumerable.Range(first, count))
            await tenant.Queue("q").In(tx).EnqueueAsync($"{i}");
    });

    private static Task BookAsync(Tenant tenant, QueueMessage<string> message) => tenant.TransactAsync(async tx =>
    {
        await tenant.Hash("ledger").In(tx).IncrementAsync(message.Value);
        message.Complete(tx);
    });

    /// <summary>Handles the rest, and checks that each message was booked once.</summary>
    private async Task DrainAsync(TestCluster cluster, Tenant tenant, int count)
    {
        var queue = tenant.Queue("q", Options);
        while (await queue.CountAsync(Patience) > 0)
        {
            await cluster.Clock.AdvanceAsync(Options.LeaseTime);
            while (await queue.TryDequeueAsync(Patience) is { } message)
                await BookAsync(tenant, message);
        }

        Assert.Equal(
            Enumerable.Range(0, count).Select(i => $"{i}=1").Order(),
            (await tenant.Hash("ledger").ScanAsync().ToListAsync()).Select(field => $"{field.Key}={field.Value}").Order());
    }

    /// <summary>Refuses the first operations, and ends the first take as unknown.</summary>
    private sealed class FailingExecutor(IOperationExecutor inner) : IOperationExecutor
    {
        public int Failures { get; set; }

        public Func<Task>? InPlaceOfTake { get; set; }

        public long Now => inner.Now;

        public int FeatureLevel => inner.FeatureLevel;

        public void Submit(Operation operation)
        {
            if (Failures > 0)
            {
                Failures--;
                operation.Begin();
                operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "no leader"));
            }
            else if (IsTake(operation) && InPlaceOfTake is { } take)
            {
                InPlaceOfTake = null;
                operation.Begin();
                _ = Task.Run(async () =>
                {
                    await take();
                    operation.Complete(OperationStatus.OutcomeUnknown, new(RefusalKind.Other, "no answer"));
                });
            }
            else
            {
                inner.Submit(operation);
            }
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            inner.TryReadLocal(route, key, value, out found, out header);

        public bool IsLeaderReachable(uint group) => inner.IsLeaderReachable(group);

        public GroupTime TimeOf(uint group) => inner.TimeOf(group);
    }
}
