using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>The parts of <see cref="Step.GiveUp"/>. The operator takes the steps of <c>raftkv group restore</c>.</summary>
internal sealed class GroupLoss(Site site, RunTrace trace)
{
    public async Task LeaveSingleReplicasAsync()
    {
        await site.SwitchOffAsync(_ => true);
        await RepeatAsync("the upgrade", () => site.AnyNode.Members.UpgradeAsync());
        await site.AnyNode.Groups.SetReplicationFactorAsync(1);
        await UntilAsync("each group has one replica", async node => node.Runtime.FeatureLevel == FeatureLevel.Current
            && await node.Groups.ListAsync() is var groups && groups.All(group => group is { IsMoving: false, Voters.Count: 1 })
            && groups.DistinctBy(group => group.Voters[0]).Count() == groups.Count);
    }

    public async Task LoseNodeAsync()
    {
        var name = Ambient.Random.Pick((await site.AnyNode.Groups.ListAsync()).ToList()).Voters[0];
        var lost = site.Nodes.Single(node => node.Name == name);
        trace.Add($"fault: {name} is lost with its groups");
        site.Nodes.Remove(lost);
        await lost.KillAsync();
        await UntilAsync("the node is missed", async node => (await node.Members.ListAsync()).All(member => member.Alive == (member.Name != name)));
        await RepeatAsync("giving up the node", () => site.AnyNode.Members.GiveUpAsync(name));
        await UntilAsync("the moves of the lost groups have ended", async node =>
            (await node.Groups.ListAsync()).Any(group => group.IsGivenUp) && !await node.Tenants.ListMovesAsync().AnyAsync());
    }

    /// <summary>Rolls the tenants with lost partitions back, and removes the lost groups, often across a kill. Returns these tenants.</summary>
    public async Task<List<string>> RestoreAsync(string backup)
    {
        var names = await ListLostAsync(site.AnyNode);
        var first = Record.ExceptionAsync(() => RunCommandAsync(site.AnyNode, backup));
        if (Ambient.Random.OneIn(3))
            Assert.Null(await first);
        await SleepAsync(0, Ambient.Random.Pick([20, 100, 500]));
        var killed = Ambient.Random.Pick(site.Nodes);
        trace.Add($"fault: {killed.Name} is killed, and starts again");
        site.Nodes.Remove(killed);
        await killed.KillAsync();
        await SleepAsync(0, 2_000);
        await killed.StartAsync().WithPatience();
        site.Nodes.Add(killed);
        if (await first is not { } interruption)
            return names;
        trace.Add($"operator: repeats the command in half a minute: {interruption.Message}");
        await SleepAsync(30_000, 31_000);
        await RunCommandAsync(site.AnyNode, backup);
        return names;
    }

    private static ValueTask<List<string>> ListLostAsync(RaftKvNode node) =>
        node.Tenants.ListAsync().Where(tenant => tenant.LostPartitions > 0).Select(tenant => tenant.Name).ToListAsync();

    private async Task RunCommandAsync(RaftKvNode node, string backup)
    {
        var names = await ListLostAsync(node);
        trace.Add($"operator: rolls {string.Join(' ', names)} back to {backup}");
        if (names.Count > 0)
            await node.RestoreAsync(backup, new() { Tenants = names, Replace = true }).WithPatience();
        foreach (var group in (await node.Groups.ListAsync()).Where(group => group.IsGivenUp))
            await node.Groups.RemoveAsync(group.Id).WithPatience();
    }

    /// <summary>Waits until a condition holds for all nodes.</summary>
    private Task UntilAsync(string text, Func<RaftKvNode, Task<bool>> condition) => Wait.UntilAsync(
        async () =>
        {
            await SleepAsync(200, 300);
            return !(await Task.WhenAll(site.Nodes.Select(node => condition(node.Node)))).Contains(false);
        },
        text);
}
