using System.Collections.Concurrent;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Hosting.NodeWaits;
using ClusterOnDisk = RaftKv.Tests.Unit.Hosting.TestCluster;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>One pool of workers for a queue in all tenants.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class WorkerPoolTests : IAsyncLifetime, IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly ConcurrentQueue<string> _begun = new();
    private readonly TaskCompletionSource _released = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TestCluster _cluster = null!;
    private RaftKvNode _node = null!;
    private Task _pool = Task.CompletedTask;

    private TenantDirectory Tenants => ClientRun.Current is null ? _node.Tenants : _cluster.Api().Tenants;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => (o.Groups, o.RequestTimeout) = (2, TimeSpan.FromMinutes(1)));
        _node = _cluster.Nodes[0].Node;
    }

    public async Task DisposeAsync()
    {
        await StopAsync();
        await _cluster.DisposeAsync();
    }

    public void Dispose() => _stop.Dispose();

    [ApiFact]
    public async Task Present_future_and_returning_tenants_get_each_message_handled_once()
    {
        await CreateAsync("a", "1");
        Start();
        await SendAndAwaitAsync("default", "2");
        await Tenants.CreateAsync("b", new TenantSettings { Partitions = 3 });
        await SendAndAwaitAsync("b", "3");
        await SendAndAwaitAsync("a", "4");
        await Tenants.DropAsync("a");
        await SendAndAwaitAsync("b", "5");
        await CreateAsync("a");
        await SendAndAwaitAsync("a", "6");
        Assert.Equal(["a 1", "a 4", "a 6", "b 3", "b 5", "default 2"], _begun.Order(StringComparer.Ordinal));
    }

    [ApiTheory]
    [InlineData("a", false)]
    [InlineData("a", true)]
    [InlineData("default", true)]
    public async Task Restored_messages_are_found_without_a_write(string tenant, bool replace)
    {
        await CreateAsync("a");
        await Queue(tenant).EnqueueAsync("1");
        using var backup = new MemoryStream();
        await _node.BackupAsync(backup, new BackupOptions { Tenants = [tenant] });
        Start();
        await AwaitEmptyAsync(tenant);
        if (!replace)
            await Tenants.DropAsync(tenant);
        backup.Position = 0;
        await _node.RestoreAsync(backup, new RestoreOptions { Tenants = [tenant], Replace = replace });
        await AwaitEmptyAsync(tenant);
        await SendAndAwaitAsync(tenant, "2");
        Assert.Equal([$"{tenant} 1", $"{tenant} 1", $"{tenant} 2"], _begun);
    }

    [ApiFact]
    public async Task A_copy_that_the_filter_leaves_out_keeps_its_messages_until_it_is_allowed()
    {
        await CreateAsync("a", "1");
        using var backup = new MemoryStream();
        await _node.BackupAsync(backup, new BackupOptions { Tenants = ["a"] });
        var asked = new ConcurrentQueue<string>();
        Start(filter: name =>
        {
            asked.Enqueue(name);
            return name != "copy" || _released.Task.IsCompleted;
        });
        backup.Position = 0;
        var report = await _node.RestoreAsync(backup, new RestoreOptions { Tenants = ["a"], As = "copy" });
        Assert.StartsWith("Tenant copy has a copy of the queues of a.", Assert.Single(report.Notices), StringComparison.Ordinal);
        await Wait.UntilAsync(() => asked.Contains("copy"));
        await SendAndAwaitAsync("a", "2");
        Assert.Equal(0, (await Queue("copy").PeekAsync().SingleAsync()).Attempts);
        _released.SetResult();
        await SendAndAwaitAsync("copy", "3");
        Assert.Equal(["a 1", "a 2", "copy 1", "copy 3"], _begun.Order(StringComparer.Ordinal));
    }

    [ApiFact]
    public async Task A_filter_stops_a_backlog_and_its_exception_delays_only_that_tenant()
    {
        await CreateAsync("a", "1", "2");
        await CreateAsync("b", "1");
        Start(concurrency: 1, name => name switch
        {
            "a" => !_begun.Contains("a 1"),
            "b" when !_released.Task.IsCompleted => throw new InvalidOperationException("no plan"),
            _ => true,
        });
        await Wait.UntilAsync(() => Tenants.Context.Problems.List().Any(p => p.Reason == "tenant b: no plan"));
        await Wait.UntilAsync(() => _begun.Contains("a 1"));
        await SendAndAwaitAsync("default", "1");
        _released.SetResult();
        await AwaitEmptyAsync("b");
        Assert.Equal(["a 1", "default 1", "b 1"], _begun);
    }

    [ApiFact]
    public async Task A_tenant_that_is_left_out_while_it_waits_for_a_worker_keeps_its_message()
    {
        await CreateAsync("a", "hold");
        await CreateAsync("b", "1");
        var (allowed, refused) = (0, 0);
        Start(concurrency: 1, name =>
        {
            if (name != "b" || !_begun.Contains("a hold"))
                return name != "b";
            var isAllowed = !_released.Task.IsCompleted;
            Interlocked.Increment(ref isAllowed ? ref allowed : ref refused);
            return isAllowed;
        });
        await Wait.UntilAsync(() => _begun.Contains("a hold"));
        await Queue("b").EnqueueAsync("2");
        // The first answer allows the read of the queue, and the second the wait for a worker.
        await Wait.UntilAsync(() => Volatile.Read(ref allowed) >= 2);
        _released.SetResult();
        await Wait.UntilAsync(() => Volatile.Read(ref refused) > 0);
        await SendAndAwaitAsync("a", "2");
        Assert.Equal(["a hold", "a 2"], _begun);
    }

    [ApiFact]
    public async Task The_pool_follows_a_tenant_into_a_new_group_and_through_a_split()
    {
        await CreateAsync("a");
        Start();
        await SendAndAwaitAsync("a", "1");
        var group = await _node.Groups.AddAsync();
        await Tenants.MoveAsync("a", 0, group);
        await SendAndAwaitAsync("a", "2");
        await Tenants.AlterAsync("a", s => s with { Partitions = 2 });
        await Wait.UntilAsync(async () => (await Tenants.ReadLocalRecordAsync("a", default))!.Partitions.Count == 2);
        await SendAndAwaitAsync("a", "3");
        await _node.Groups.RemoveAsync(group);
        await SendAndAwaitAsync("a", "4");
    }

    [ApiFact]
    public async Task Hanging_handlers_of_one_tenant_leave_workers_and_a_stop_returns_their_messages()
    {
        await CreateAsync("a", "hold", "hold", "hold");
        Start(concurrency: 3);
        await Wait.UntilAsync(() => _begun.Count == 2);
        await CreateAsync("b");
        await SendAndAwaitAsync("b", "1");
        await CreateAsync("c", "hold", "hold");
        await Wait.UntilAsync(() => _begun.Contains("c hold"));
        await CreateAsync("d", "waits");
        await StopAsync();
        Assert.Equal(["a hold", "a hold", "b 1", "c hold"], _begun);
        for (var i = 0; i < 3; i++)
            Assert.Equal(1, (await Queue("a").TryDequeueAsync())?.Attempt);
    }

    [ApiTheory]
    [InlineData(10)]
    [InlineData(60 * 24 * 40)]
    public async Task A_delayed_message_comes_at_its_time(int minutes)
    {
        await CreateAsync("a");
        await Queue("a").EnqueueAsync("late", new EnqueueOptions { Delay = TimeSpan.FromMinutes(minutes) });
        Start();
        await Queue("a").EnqueueAsync("now");
        await Wait.UntilAsync(async () => await Queue("a").CountAsync() == 1);
        Assert.Equal(["a now"], _begun);
        await _cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(minutes));
        await Wait.UntilAsync(() => _begun.Contains("a late"));
    }

    [ApiFact]
    public async Task Throttled_and_broken_tenants_wait_alone_and_lose_no_message()
    {
        await CreateAsync("slow", "read");
        await CreateAsync("broken");
        await Tenants.Open("broken").PutAsync("{work}:due", "text");
        await Tenants.AlterAsync("slow", s => s with { MaxOperationsPerSecond = 5 });
        var slow = Tenants.Open("slow");
        await Wait.UntilAsync(async () => await Record.ExceptionAsync(async () => await slow.GetAsync("key")) is QuotaExceededException);
        Start(concurrency: 1);
        await Wait.UntilAsync(() => slow.Client.Context.Problems.List() is
            [("handlers of queue {work} of tenant slow", _), ("queue {work} of all tenants", _)]);
        await SendAndAwaitAsync("default", "throw");
        Assert.Equal(1, await Queue("default").DeadLetters.CountAsync());
        await Tenants.Open("broken").DeleteAsync("{work}:due");
        await Tenants.AlterAsync("slow", _ => new TenantSettings());
        await SendAndAwaitAsync("broken", "1");
        await AwaitEmptyAsync("slow");
        Assert.Equal(0, await Queue("slow").DeadLetters.CountAsync());
    }

    [Fact]
    public async Task A_tenant_whose_group_is_down_holds_no_worker_and_is_served_when_it_returns()
    {
        await using var cluster = new ClusterOnDisk(3);
        var holders = await UseNodeWithoutReplicasAsync(cluster);
        await CreateAsync("a", "hold", "next");
        await Tenants.MoveAsync("a", 0, 2);
        Start(concurrency: 1);
        await Wait.UntilAsync(() => _begun.Contains("a hold"));
        // The outage meets the completion of one tenant, and the take of another.
        await CreateAsync("b", "waits");
        await Tenants.MoveAsync("b", 0, 2);
        await cluster.StopAsync(holders[1]);
        _released.SetResult();
        await SendAndAwaitAsync("default", "1");
        await cluster.StartAsync(holders[1]);
        await AwaitEmptyAsync("a");
        await AwaitEmptyAsync("b");
        await SendAndAwaitAsync("a", "last");
        await StopAsync();
        Assert.Equal(["a hold", "a last", "a next", "b waits", "default 1"], _begun.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task After_a_stalled_take_the_other_tenants_of_its_group_send_none()
    {
        await using var cluster = new ClusterOnDisk(3, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        var holders = await UseNodeWithoutReplicasAsync(cluster);
        await Queue("default").EnqueueAsync("hold");
        Start(concurrency: 1);
        await Wait.UntilAsync(() => _begun.Contains("default hold"));
        string[] waiting = ["a", "b", "c", "d", "e"];
        foreach (var tenant in waiting)
        {
            await CreateAsync(tenant, "waits");
            await Tenants.MoveAsync(tenant, 0, 2);
        }

        await cluster.StopAsync(holders[1]);
        _released.SetResult();
        await Queue("default").EnqueueAsync("hang");
        await Wait.UntilAsync(() => _begun.Contains("default hang"));
        await cluster.StartAsync(holders[1]);
        // The pool has no free worker, so other instances should get the messages.
        var free = 0;
        foreach (var tenant in waiting)
            free += await Queue(tenant).TryDequeueAsync() is null ? 0 : 1;
        await StopAsync();
        Assert.InRange(free, waiting.Length - 1, waiting.Length);
    }

    [Fact]
    public async Task The_pool_names_the_missing_feature_level_and_begins_after_the_upgrade()
    {
        await using var cluster = new ClusterOnDisk(1, o => o.KeepsFirstLevel = true);
        await cluster.StartAllAsync();
        _node = cluster[0];
        await CreateAsync("a");
        Start();
        await Wait.UntilAsync(() =>
            Tenants.Open("a").Client.Context.Problems.List().Any(p => p.Reason.Contains("level 4", StringComparison.Ordinal)));
        await _node.Members.UpgradeAsync();
        await Wait.UntilAsync(() => _node.Executor.FeatureLevel >= 4);
        await SendAndAwaitAsync("a", "1");
        await StopAsync();
    }

    [Fact]
    public async Task The_feed_lists_all_tenants_in_pages_and_then_only_those_whose_key_has_changed()
    {
        await Task.WhenAll(Enumerable.Range(0, 300).Select(i => CreateAsync($"t{i}")));
        var (names, position) = (new List<string>(), long.MaxValue);
        await ReadUntilAsync(() => names.Count == 301);
        Assert.Distinct(names);
        names.Clear();
        for (var i = 0; i < 20; i++)
            await Tenants.Open($"t{i}").PutAsync("other", "");
        await Tenants.Open("t7").PutAsync("key", "");
        await ReadUntilAsync(() => names.Contains("t7"));
        Assert.Equal(["t7"], names);

        Task ReadUntilAsync(Func<bool> condition) => Wait.UntilAsync(async () =>
        {
            (var page, position, _) = await Tenants.ReadChangedAsync("key"u8.ToArray(), position, default);
            names.AddRange(page);
            return condition();
        });
    }

    [Fact]
    public async Task The_pool_ends_with_its_node()
    {
        var pool = Tenants.ProcessAsync("work", HandleAsync);
        await SendAndAwaitAsync("default", "1");
        await _node.StopAsync();
        await Assert.ThrowsAsync<UnavailableException>(() => pool);
    }

    /// <summary>Returns the only node of each group.</summary>
    private async Task<List<int>> UseNodeWithoutReplicasAsync(ClusterOnDisk cluster)
    {
        await cluster.StartAllAsync();
        await cluster[0].Groups.SetReplicationFactorAsync(1);
        await cluster.AwaitSingleReplicasAsync();
        var holders = cluster[0].Runtime.Groups.Groups.Select(group => (int)group.Replicas[0] - 1).ToList();
        _node = cluster[Enumerable.Range(0, 3).Except(holders).Single()];
        return holders;
    }

    private void Start(int concurrency = 4, Func<string, bool>? filter = null) => _pool = Tenants.ProcessAsync(
        "work",
        HandleAsync,
        new() { Concurrency = concurrency, TenantFilter = filter, Queue = new() { MaxAttempts = 1, LeaseTime = TimeSpan.FromHours(1) } },
        _stop.Token);

    private async Task HandleAsync(QueueMessage<string> message, CurrentTenant current, CancellationToken stop)
    {
        _begun.Enqueue($"{current.Name} {message.Value}");
        if (message.Value == "throw")
            throw new InvalidOperationException("injected by the test");
        if (message.Value == "hold")
            await _released.Task.WaitAsync(stop);
        if (message.Value == "hang")
            await new TaskCompletionSource().Task.WaitAsync(stop);
        for (var i = 0; message.Value == "read" && i < 100; i++)
            await current.Tenant.GetAsync("key", cancellationToken: stop);
    }

    private async Task StopAsync()
    {
        await _stop.CancelAsync();
        await _pool;
    }

    private TenantQueue<string> Queue(string tenant) => Tenants.OpenWithoutQuota(tenant, TimeSpan.FromMinutes(1)).Queue("work");

    private async Task CreateAsync(string tenant, params string[] messages)
    {
        await Tenants.CreateAsync(tenant);
        foreach (var message in messages)
            await Queue(tenant).EnqueueAsync(message);
    }

    private async Task SendAndAwaitAsync(string tenant, string message)
    {
        await Queue(tenant).EnqueueAsync(message);
        await Wait.UntilAsync(() => _begun.Contains($"{tenant} {message}"));
        await AwaitEmptyAsync(tenant);
    }

    private Task AwaitEmptyAsync(string tenant) => Wait.UntilAsync(async () => await Queue(tenant).CountAsync() == 0);
}
