using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class SkipCheckTests
{
    [Fact]
    public async Task An_entry_is_not_skipped_while_a_replica_runs_that_has_applied_it_and_cannot_lead()
    {
        await using var cluster = new TestCluster(3, o =>
        {
            var length = o.NodeName == "n3" ? 1 : int.MaxValue;
            o.Groups = 1;
            o.Commands.Add("allocate", context => context.Reply(new byte[context.Argument.IsEmpty ? 0 : length].Length));
        });
        await cluster.StartAllAsync();
        await cluster[0].AwaitPeersAsync();
        await cluster[0].DefaultTenant.ExecuteAsync("allocate", ["k"]);
        var views = cluster.Nodes.Select(n => n!.Runtime.Views[1]).ToArray();
        cluster[2].Runtime.Shutdown.PrepareStop();
        await Wait.UntilAsync(() => views.All(v => v.Leader is 1 or 2));
        await Assert.ThrowsAnyAsync<RaftKvException>(() => cluster[0].DefaultTenant.ExecuteAsync("allocate", ["k"], "much").AsTask());
        await Wait.UntilAsync(() => views[0].HaltedAt is > 0 and var at && views[1].HaltedAt == at && views[2].AppliedIndex >= at);

        var index = views[0].HaltedAt;
        Assert.False(await cluster[0].SkipEntryAsync(1, index));
        Assert.False(await cluster[2].SkipEntryAsync(1, index));
        await cluster.StopAsync(2);
        await Wait.UntilAsync(() => !cluster[0].Runtime.IsConnected(3));
        Assert.True(await cluster[0].SkipEntryAsync(1, index));
    }
}
