using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Work queues whose keys are restored or removed.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueStorageTests : IAsyncLifetime
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private static readonly QueueOptions Options = new() { MaxAttempts = 2, LeaseTime = 12 * Hour };

    private TestCluster _cluster = null!;

    private Tenant Tenant => _cluster.Tenant;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task Delays_and_leases_resume_after_a_restore()
    {
        var node = _cluster.Nodes[0].Node;
        var queue = (await node.Tenants.CreateAsync("shop")).Queue("q", Options);
        await queue.EnqueueAsync("leased");
        await queue.EnqueueAsync("delayed", new EnqueueOptions { Delay = 4 * Hour });
        await queue.EnqueueAsync("ready");
        using var backup = new MemoryStream();
        await using (await queue.DequeueAsync())
            await node.BackupAsync(backup, new BackupOptions { Tenants = ["shop"] });
        await _cluster.Clock.AdvanceAsync(100 * Hour);
        backup.Position = 0;
        await node.RestoreAsync(backup, new RestoreOptions { Tenants = ["shop"], As = "copy" });
        var copy = node.Tenants.Open("copy").Queue("q", Options);
        foreach (var (hours, value) in new[] { (3, "ready"), (8, "delayed"), (2, "leased") })
        {
            await _cluster.Clock.AdvanceAsync(hours * Hour);
            var message = await copy.TryDequeueAsync();
            Assert.Equal(value, message?.Value);
            Assert.Null(await copy.TryDequeueAsync());
            await message!.CompleteAsync();
        }
    }

    [Theory]
    [InlineData("shop", true)]
    [InlineData("default", true)]
    [InlineData("shop", false)]
    public async Task A_restore_ends_the_deliveries_in_its_backup_and_costs_them_no_attempt(string name, bool replaces)
    {
        var node = _cluster.Nodes[0].Node;
        if (name != "default")
            await node.Tenants.CreateAsync(name);
        var tenant = name == "default" ? Tenant : node.Tenants.Open(name);
        var queue = tenant.Queue("q", new QueueOptions { MaxAttempts = 1, LeaseTime = 12 * Hour });
        for (var i = 0; i < 3; i++)
            await queue.EnqueueAsync($"{i}");
        var (completed, transacted, renewed) = (await queue.DequeueAsync(), await queue.DequeueAsync(), await queue.DequeueAsync());
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new BackupOptions { Tenants = [name] });
        if (!replaces)
            await node.Tenants.DropAsync(name);
        backup.Position = 0;
        await node.RestoreAsync(backup, new RestoreOptions { Tenants = [name], Replace = replaces });

        Assert.False(await completed.CompleteAsync());
        await Assert.ThrowsAsync<MessageLostException>(() => tenant.TransactAsync(tx =>
        {
            transacted.Complete(tx);
            return Task.CompletedTask;
        }));
        await _cluster.Clock.AdvanceAsync(5 * Hour);
        await Wait.UntilAsync(() => renewed.Lost.IsCancellationRequested);
        await _cluster.Clock.AdvanceAsync(8 * Hour);
        for (var i = 0; i < 3; i++)
        {
            var again = await queue.TryDequeueAsync();
            Assert.Equal(($"{i}", 1, null), (again?.Value, again?.Attempt, again?.Error));
            Assert.True(await again!.CompleteAsync());
        }
    }

    [Fact]
    public async Task A_split_keeps_messages_leases_and_ids()
    {
        var tenants = _cluster.Nodes[0].Node.Tenants;
        var shop = await tenants.CreateAsync("shop");
        var queues = Enumerable.Range(0, 4).Select(i => shop.Queue($"q{i}", Options)).ToList();
        string[] values = [.. Enumerable.Range(0, 200).Select(i => $"{i}")];
        await Task.WhenAll(queues.SelectMany(queue => values.Select(value => queue.EnqueueAsync(value, new() { Id = value }).AsTask())));
        var taken = await Task.WhenAll(queues.Select(queue => queue.DequeueAsync()));
        await tenants.AlterAsync("shop", settings => settings with { Partitions = 2 });
        await Wait.UntilAsync(() => shop.Client.Keys.Layout?.Partitions.Count == 2);
        foreach (var (queue, message) in queues.Zip(taken))
        {
            Assert.True(await message.CompleteAsync());
            Assert.False(await queue.EnqueueAsync("twin", new() { Id = "7" }));
            Assert.Equal(values[1..], await queue.PeekAsync().Select(m => m.Value).ToListAsync());
        }
    }

    [Fact]
    public async Task Clearing_removes_all_messages_and_ids_but_no_dead_letters()
    {
        var queue = Tenant.Queue("q", Options);
        await queue.DeadLetters.EnqueueAsync("dead");
        await queue.EnqueueAsync("taken");
        await queue.EnqueueAsync("waiting", new EnqueueOptions { Id = "id" });
        var taken = await queue.DequeueAsync();
        await queue.ClearAsync();
        Assert.Equal(
            (0, 0, 0, 1),
            (await queue.CountAsync(), await Tenant.Hash("{q}:messages").CountAsync(), await Tenant.Hash("{q}:ids").CountAsync(),
                await queue.DeadLetters.CountAsync()));
        Assert.False(await taken.CompleteAsync());
    }

    [Fact]
    public async Task A_transaction_knows_that_the_id_of_a_removed_message_is_free()
    {
        var (queue, options) = (Tenant.Queue("q", Options), new EnqueueOptions { Id = "id" });
        await queue.EnqueueAsync("old", options);
        await Tenant.DeleteAsync("{q}:due");
        Assert.True(await Tenant.TransactAsync(tx => queue.In(tx).EnqueueAsync("new", options).AsTask()));
        Assert.False(await Tenant.TransactAsync(tx => queue.In(tx).EnqueueAsync("twin", options).AsTask()));
        Assert.Equal((1, "new"), (await queue.CountAsync(), (await queue.TryDequeueAsync())?.Value));
    }
}
