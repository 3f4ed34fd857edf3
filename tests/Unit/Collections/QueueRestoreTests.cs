using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Messages with dates on their way through the backups of whole nodes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueRestoreTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    [Theory]
    [InlineData("default", false)]
    [InlineData("default", true)]
    [InlineData("shop", true)]
    public async Task Order_and_leases_survive_a_backup_whose_log_time_is_ahead_of_the_date(string tenant, bool replace)
    {
        await using var cluster = await StartAsync(1);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("shop");
        await SkipLogTimeAsync(cluster.Nodes[0], 5 * Hour);
        var (queue, now) = (node.Tenants.Open(tenant).Queue("q", new QueueOptions { LeaseTime = 20 * Hour }), cluster.Clock.GetUtcNow());
        await queue.EnqueueAsync("a");
        await queue.EnqueueAsync("b", new() { DueAt = now + (Hour / 2) });
        await cluster.Clock.AdvanceAsync(Hour);
        QueueMessage<string>[] leased = [await queue.DequeueAsync(), await queue.DequeueAsync()];
        await queue.EnqueueAsync("1");
        await queue.EnqueueAsync("2", new() { DueAt = now + (2 * Hour) });
        await cluster.Clock.AdvanceAsync(2 * Hour);
        await queue.EnqueueAsync("3");
        await queue.EnqueueAsync("4", new() { DueAt = now + (4 * Hour) });
        await queue.EnqueueAsync("6", new() { DueAt = now + (7 * Hour) });
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new() { Tenants = [tenant] });
        await cluster.Clock.AdvanceAsync(3 * Hour);
        if (!replace)
            await cluster.Tenant.DeleteAsync("{q}:due");
        backup.Position = 0;
        Assert.Empty((await node.RestoreAsync(backup, new() { Tenants = [tenant], Replace = replace })).Notices);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(1));
        await queue.EnqueueAsync("5");
        foreach (var message in leased)
            Assert.False(await message.CompleteAsync());
        Assert.Equal("12345", string.Concat(await DrainAsync(queue)));
        await cluster.Clock.AdvanceAsync(21 * Hour);
        Assert.Equal("6ab", string.Concat((await DrainAsync(queue)).Order(StringComparer.Ordinal)));
    }

    [Fact]
    public async Task The_conversion_goes_on_when_the_leader_dies_before_it_answers()
    {
        await using var cluster = await StartAsync(3);
        var (queue, due) = (cluster.Tenant.Queue("q"), cluster.Clock.GetUtcNow() + Hour);
        await queue.EnqueueAsync("0");
        await Task.WhenAll(Enumerable.Range(1, 600).Reverse().Select(i => queue.EnqueueAsync($"{i}", new() { DueAt = due.AddSeconds(i) }).AsTask()));
        using var backup = new MemoryStream();
        await cluster.Nodes[0].Node.BackupAsync(backup, new());
        await cluster.Clock.AdvanceAsync(8 * Hour);
        var leader = cluster.Leader;
        var node = cluster.Nodes.First(other => other != leader).Node;
        backup.Position = 0;
        await new ClusterRestore(new KillingExecutor(node.Executor, leader), node.Tenants.Parts, Patience)
            .RunAsync(backup, new RestoreOptions { Tenants = ["default"], As = "copy" }, default);
        Assert.False(leader.IsRunning);
        var restored = await node.Tenants.Open("copy").Queue("q").PeekAsync().Select(message => message.Value).ToListAsync();
        Assert.Equal(Enumerable.Range(0, 601).Select(i => $"{i}"), restored);
    }

    private static Task<TestCluster> StartAsync(int nodes) => TestCluster.StartAsync(nodes, o => (o.RequestTimeout, o.Groups) = (Patience, 1));

    /// <summary>Advances only the log time, and stores the lead that the leader would store some seconds later.</summary>
    private static async Task SkipLogTimeAsync(TestNode test, TimeSpan time)
    {
        var (node, skipped) = (test.Node, (long)time.TotalMilliseconds);
        await test.AdvanceAsync(new Dictionary<uint, long> { [1] = node.Executor.TimeOf(1).Now + skipped });
        await node.Tenants.Parts.Requests.SendAsync(new(1, 0), OperationKind.Write, into => SetWallLeadCommand.Encode(into, -skipped), default);
        Assert.InRange(node.Executor.TimeOf(1).WallLead + skipped, -600_000, 600_000);
    }

    private static async Task<List<string>> DrainAsync(TenantQueue<string> queue)
    {
        var values = new List<string>();
        while (await queue.TryDequeueAsync() is { } message)
        {
            Assert.Equal((1, true), (message.Attempt, await message.CompleteAsync()));
            values.Add(message.Value);
        }

        return values;
    }

    /// <summary>Kills a node after the first page of dates, and loses the answer to that page.</summary>
    private sealed class KillingExecutor(IOperationExecutor inner, TestNode victim) : RelayExecutor(inner)
    {
        protected override async Task<Operation> RelayAsync(Operation operation, long timeout)
        {
            var ended = await SendCopyAsync(operation, timeout);
            if (CommandEnvelope.Kind(operation.Command.Span) != CommandKind.RestoreDates || !victim.IsRunning)
                return ended;
            await victim.KillAsync();
            return Failed("the test has killed the leader");
        }
    }
}
