using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueuePauseTests : IAsyncLifetime, IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly List<string> _begun = [];
    private readonly List<Task> _workers = [];
    private TestCluster _cluster = null!;

    private TenantDirectory Tenants => _cluster.Api().Tenants;

    private TenantQueue<string> Queue => _cluster.Api().Tenant.Queue("q");

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(3);

    public async Task DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_workers);
        await _cluster.DisposeAsync();
    }

    public void Dispose() => _stop.Dispose();

    [ApiFact]
    public async Task Busy_workers_of_all_nodes_begin_nothing_after_the_call_and_handle_the_rest_once()
    {
        var values = Enumerable.Range(0, 300).Select(i => $"{i:000}").ToList();
        await Task.WhenAll(values.Select(value => Queue.EnqueueAsync(value).AsTask()));
        foreach (var queue in _cluster.Nodes.Skip(1).Select(node => node.Tenant.Queue("q")).Append(Queue))
            _workers.Add(queue.ProcessAsync((message, _) => HandleAsync(message, TimeSpan.FromMilliseconds(100)), 2, _stop.Token));
        // The workers go on through several reads of the pause.
        await Wait.UntilAsync(() => _begun.Count > 150);

        await Queue.PauseAsync();
        await DelayAsync(TimeSpan.FromMilliseconds(50));
        var begun = _begun.Count;
        await DelayAsync(TimeSpan.FromSeconds(10));
        Assert.InRange(begun, 150, 250);
        Assert.Equal((begun, values.Count - begun, true), (_begun.Count, await Queue.CountAsync(), await Queue.IsPausedAsync()));

        await Queue.ResumeAsync();
        await DelayAsync(TimeSpan.FromSeconds(1.1));
        Assert.True(_begun.Count > begun);
        await Wait.UntilAsync(async () => await Queue.CountAsync() == 0);
        Assert.Equal(values, _begun.Order(StringComparer.Ordinal));
        Assert.False(await Queue.IsPausedAsync());
    }

    [ApiFact]
    public async Task A_worker_with_slow_handlers_begins_nothing_after_a_pause_during_one()
    {
        await Task.WhenAll(Enumerable.Range(0, 100).Select(i => Queue.EnqueueAsync($"{i}").AsTask()));
        _workers.Add(Queue.ProcessAsync((message, _) => HandleAsync(message, TimeSpan.FromSeconds(5)), 1, _stop.Token));
        for (var round = 0; round < 8; round++)
        {
            // The second handler follows a completion that had to wait for a read of the pause.
            var expected = _begun.Count + 2;
            while (_begun.Count < expected)
                await DelayAsync(TimeSpan.FromMilliseconds(500));
            await Queue.PauseAsync();
            await DelayAsync(TimeSpan.FromSeconds(6));
            Assert.Equal(expected, _begun.Count);
            await Queue.ResumeAsync();
        }
    }

    [Fact]
    public async Task A_list_with_more_pauses_than_it_keeps_has_each_queue_once()
    {
        var tenant = await Tenants.CreateAsync("many", new TenantSettings { Partitions = 3 });
        var empty = Enumerable.Range(0, 250).Select(i => $"e{i:000}").ToList();
        await Task.WhenAll(empty.Append("z").Select(name => tenant.Queue(name).PauseAsync()));
        foreach (var name in new[] { "running", "z", "ü{7}", "eu{7}" })
            await tenant.Queue(name).EnqueueAsync("m");
        var (listed, next) = (new List<QueueDescription>(), default(byte[]));
        do
        {
            (var page, next) = await tenant.Client.ListQueuesAsync(next, 1, default, default);
            listed.AddRange(page);
        }
        while (next is not null);
        (string, bool)[] expected = [("running", false), ("z", true), .. empty.Select(name => (name, true)), ("ü{7}", false), ("eu{7}", false)];
        Assert.Equal(expected, listed.Select(q => (q.Name, q.IsPaused)));
        Assert.Equal(expected, await tenant.ListQueuesAsync().Select(q => (q.Name, q.IsPaused)).ToListAsync());
    }

    [Fact]
    public async Task A_page_of_the_list_does_not_load_all_pauses()
    {
        const int Count = 4_000, NameLength = 250;
        var tenant = _cluster.Tenant;
        foreach (var some in Enumerable.Range(0, Count).Chunk(200))
            await Task.WhenAll(some.Select(i => tenant.PutAsync("~paused/{" + $"{i}".PadLeft(NameLength, '0') + "}", "1").AsTask()));
        // The simulation has one thread.
        var before = GC.GetAllocatedBytesForCurrentThread();
        Assert.Single((await tenant.Client.ListQueuesAsync(null, 1, default, default)).Queues);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 1, 2 * Count * NameLength);
    }

    [ApiFact]
    public async Task A_new_message_reaches_neither_a_waiting_worker_nor_a_later_one()
    {
        var queue = Queue;
        await queue.EnqueueAsync("first");
        await (await queue.TryDequeueAsync())!.CompleteAsync();
        var waiting = queue.DequeueAsync(_stop.Token);
        await DelayAsync(TimeSpan.FromMilliseconds(100));
        await queue.PauseAsync();
        // Without the pause, this command would also take the message for the waiting worker.
        await queue.EnqueueAsync("second");
        Assert.Null(await queue.TryDequeueAsync());
        var later = _cluster.Nodes[1].Tenant.Queue("q").DequeueAsync(_stop.Token);
        await DelayAsync(TimeSpan.FromSeconds(5));
        Assert.False(waiting.IsCompleted || later.IsCompleted);

        await queue.ResumeAsync();
        var message = await await Task.WhenAny(waiting, later);
        Assert.Equal(("second", 1), (message.Value, message.Attempt));
    }

    [ApiFact]
    public async Task Workers_for_all_tenants_leave_out_only_the_paused_one()
    {
        var paused = (await Tenants.CreateAsync("a", new TenantSettings { Partitions = 3 })).Queue("q");
        await paused.PauseAsync();
        await paused.EnqueueAsync("a");
        _workers.Add(Tenants.ProcessAsync("q", (message, _, _) => HandleAsync(message), null, _stop.Token));
        await Queue.EnqueueAsync("default");
        await DelayAsync(TimeSpan.FromSeconds(12));
        Assert.Equal(["default"], _begun);

        await paused.ResumeAsync();
        await DelayAsync(TimeSpan.FromSeconds(5.1));
        Assert.Equal(["default", "a"], _begun);
    }

    [ApiFact]
    public async Task A_full_tenant_can_pause_only_a_queue_that_has_messages()
    {
        var tenant = await Tenants.CreateAsync("full", new TenantSettings { MaxKeys = 1 });
        await tenant.Queue("q").EnqueueAsync("m");
        await tenant.Queue("q").PauseAsync();
        Assert.True(await tenant.Queue("q").IsPausedAsync());
        await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.Queue("empty").PauseAsync());
    }

    [Fact]
    public async Task A_rollback_brings_back_the_pause_of_its_backup()
    {
        var (node, queue) = (_cluster.Nodes[0].Node, (await Tenants.CreateAsync("a")).Queue("q"));
        await queue.PauseAsync();
        await queue.EnqueueAsync("m");
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new BackupOptions { Tenants = ["a"] });
        await queue.ResumeAsync();
        backup.Position = 0;
        await node.RestoreAsync(backup, new RestoreOptions { Replace = true });
        Assert.Null(await queue.TryDequeueAsync());
        Assert.Equal([("q", 1, true)], await Tenants.Open("a").ListQueuesAsync().Select(q => (q.Name, (int)q.Ready, q.IsPaused)).ToListAsync());
    }

    private static Task DelayAsync(TimeSpan time) => Wait.SimulatedAsync(time, default);

    private Task HandleAsync(QueueMessage<string> message, TimeSpan time = default)
    {
        _begun.Add(message.Value);
        return DelayAsync(time);
    }
}
