using System.Collections.Concurrent;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

/// <summary>A client does not know whether its cluster can withdraw claims.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClientWithdrawalTests
{
    [Theory]
    [InlineData(WithdrawClaimCommand.Level - 1, true)]
    [InlineData(WithdrawClaimCommand.Level, false)]
    public async Task A_client_that_gives_up_withdraws_its_claim_or_else_releases_it(int level, bool releases)
    {
        await using var cluster = await TestCluster.StartAsync(1, options =>
        {
            options.KeepsFirstLevel = true;
            options.RequestTimeout = TimeSpan.FromMinutes(1);
        });
        var node = cluster.Nodes[0].Node;
        node.Runtime.SetFeatureLevel(level);
        await Wait.UntilAsync(() => node.Runtime.Views.All(view => view.FeatureLevel == level));
        var sent = new ConcurrentBag<CommandKind>();
        var network = new FaultyDialler(cluster)
        {
            Drops = request =>
            {
                sent.Add(CommandEnvelope.Kind(request.Command));
                return false;
            },
        };
        await using var held = await node.DefaultTenant.LockAsync("lock", TimeSpan.FromHours(1));
        using var caller = new CancellationTokenSource();
        var waiting = cluster.CreateClient(network, null).Tenant.LockAsync("lock", TimeSpan.FromHours(1), caller.Token);
        await Wait.UntilAsync(() => sent.Contains(CommandKind.AwaitLock));

        await caller.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        await Wait.UntilAsync(async () => (await node.DefaultTenant.ListLocksAsync("lock").SingleAsync()).Waiting.Count == 0);
        await Wait.UntilAsync(() => sent.Contains(CommandKind.WithdrawClaim) && sent.Contains(CommandKind.ReleaseLock) == releases);
    }
}
