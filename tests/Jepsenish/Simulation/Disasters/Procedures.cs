using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>Carries out each <see cref="Step"/> as an operator would, and tells the histories to which moment the data has returned.</summary>
internal sealed class Procedures(Simulator simulator, RunTrace trace, Site site, TenantHistory[] tenants, Random plan)
{
    private readonly List<Saved<string>> _backups = [];
    private readonly List<Saved<List<SimulatedNode>>> _copies = [];
    private readonly List<Saved<List<SimulatedNode>>> _losses = [];

    // All running replicas have the writes up to this time.
    private long _replicatedAt;

    private long Now => simulator.Scheduler.Now;

    /// <summary>Returns a step that has to come before this one; null if there is none.</summary>
    public Step? FindPrerequisite(Step step) => step switch
    {
        Step.Rollback or Step.Restore or Step.GiveUp when _backups is [] => Step.Backup,
        Step.PutBack when _copies is [] => Step.Restart,
        Step.RecoverEarlier when _losses is [] => Step.LoseNode,
        Step.LoseNode or Step.Recover or Step.GiveUp when site.Nodes.Count < 3 => Step.Grow,
        Step.LoseNode or Step.Restart or Step.RecoverAhead or Step.GiveUp when !site.IsComplete => Step.Grow,
        Step.Return when site.HasLoneFounder => Step.Grow,
        Step.Return when FindReturnable() is [] =>
            site.Nodes.Count < 4 ? Step.Grow : plan.Pick([Step.Restore, Step.Rebuild, Step.Recover, Step.PutBack]),
        _ => null,
    };

    public Task CarryOutAsync(Step step) => step switch
    {
        Step.Backup => BackUpAsync(),
        Step.Move => MoveOrSplitAsync(site.AnyNode, plan.Pick(tenants[1..])),
        Step.Rollback => RollBackAsync(),
        Step.LoseNode => LoseNodeAsync(),
        Step.Grow => site.GrowAsync(site.Nodes.Count < 3 ? 3 : 4),
        Step.Restart => RestartAsync(),
        Step.PutBack => PutBackAsync(),
        Step.Recover => LagAndRecoverAsync(),
        Step.RecoverEarlier => RecoverEarlierAsync(),
        Step.Restore => RestoreAsync(),
        Step.Rebuild => RebuildAsync(),
        Step.Abandon => AbandonAsync(),
        Step.RestoreNewest => RestoreNewestAsync(),
        Step.RecoverAhead => RecoverAheadAsync(),
        Step.GiveUp => GiveUpAsync(),
        _ => site.ReturnAsync(PickRecent(FindReturnable())),
    };

    public async Task FoundAsync()
    {
        await site.FoundAsync();
        await site.AnyNode.Tenants.CreateAsync(tenants[1].Name);
        await site.AnyNode.Tenants.CreateAsync(tenants[2].Name, new() { Partitions = plan.Next(2, 5) });
    }

    /// <summary>Adds a backup to the archive that the lives of the present cluster share. Returns that archive and the backup's time.</summary>
    public async Task<(string Place, DateTimeOffset Time)> ArchiveAsync()
    {
        var place = $"s3://bucket/archive-{(await site.AnyNode.Parts.Backups.OpenAsync(default)).Cluster}";
        return (place, (await site.AnyNode.BackupAsync(place)).Time);
    }

    /// <summary>Waits until each running replica has all writes so far. A recovery must keep these, or warn of their loss.</summary>
    public async Task AwaitReplicasAsync()
    {
        _replicatedAt = Now;
        await Wait.UntilAsync(
            async () =>
            {
                await SleepAsync(20, 50);
                return !await site.AnyNode.Tenants.ListMovesAsync().AnyAsync();
            },
            "all moves have ended");
        await Wait.UntilAsync(
            () => site.Nodes.SelectMany(node => node.Node.Runtime.Shards).SelectMany(shard => shard.Context.Replicas)
                .GroupBy(replica => replica.Group, replica => replica.Machine.Applied.Index).All(group => group.Min() == group.Max()),
            "the replicas are equal");
    }

    private T PickRecent<T>(List<T> items) => plan.OneIn(2) ? items[^1] : plan.Pick(items);

    private List<List<SimulatedNode>> FindReturnable() =>
        [.. _losses.Select(loss => loss.Item.FindAll(site.CanReturn)).Where(machines => machines.Count > 0)];

    private Saved<T> Capture<T>(T item, long from) =>
        new(item, tenants.ToDictionary(tenant => tenant, tenant => new List<Moment> { tenant.Capture(from) }));

    private async Task LoseClusterAsync() => _losses.Add(Capture(await site.EndAsync(kills: true), _replicatedAt));

    private async Task LoseNodeAsync()
    {
        var node = plan.Pick(site.Nodes);
        site.Nodes.Remove(node);
        await node.KillAsync();
        _losses.Add(Capture<List<SimulatedNode>>([node], _replicatedAt));
    }

    private async Task BackUpAsync()
    {
        var (place, began) = ($"s3://bucket/backup{_backups.Count}", Now);
        if (Ambient.Random.OneIn(2))
            await site.AnyNode.BackupAsync(place);
        else
            began = await WriteChainAsync(site.AnyNode, place);
        _backups.Add(Capture(place, began));
    }

    /// <summary>Writes a full backup and some increments, often during a move. Returns the time before the last cut.</summary>
    private async Task<long> WriteChainAsync(RaftKvNode node, string place)
    {
        var (backups, began) = (node.Parts.Backups, Now);
        var archive = new ArchiveKeeper(
            new(place, TimeSpan.FromMinutes(1), TimeSpan.FromDays(1)), backups.Places, node.Name, await backups.OpenAsync(default),
            NullLogger.Instance);
        await archive.AddMomentAsync(default);
        if (Ambient.Random.OneIn(2))
            await BeginAnyMoveAsync();
        for (var left = Ambient.Random.Next(1, 5); left > 0; left--)
        {
            await SleepAsync(0, 300);
            began = Now;
            await archive.AddMomentAsync(default);
            Assert.Null(archive.State.Problem);
            trace.Add($"operator: {place} has got an increment");
        }

        return began;
    }

    private async Task BeginAnyMoveAsync() =>
        await site.AnyNode.Tenants.BeginMoveAsync(Ambient.Random.Pick(tenants[1..]).Name, 0, (uint)Ambient.Random.Next(site.Groups) + 1);

    /// <summary>Moves the first partition of a tenant to another group, or doubles the partitions of a tenant that has a few.</summary>
    private async Task MoveOrSplitAsync(RaftKvNode node, TenantHistory tenant)
    {
        var distance = plan.Next(site.Groups - 1);
        var description = await node.Tenants.DescribeAsync(tenant.Name);
        if (description.Settings.Partitions < 4 && Ambient.Random.OneIn(4))
        {
            trace.Add($"operator: splits {tenant.Name}");
            await node.Tenants.AlterAsync(tenant.Name, settings => settings with { Partitions = 2 * settings.Partitions }).WithPatience();
            return;
        }

        var from = description.Groups[0];
        var to = (uint)((from + distance) % site.Groups) + 1;
        trace.Add($"operator: moves {tenant.Name} from group {from} to group {to}");
        await node.Tenants.MoveAsync(tenant.Name, 0, to).WithPatience();
    }

    private async Task RollBackAsync()
    {
        var (backup, tenant, began) = (PickRecent(_backups), plan.Pick(tenants), Now);
        await ReplaceAsync(site.AnyNode, backup.Item, tenant);
        tenant.OnRolledBack(backup.Moments[tenant][0], began);
    }

    private async Task ReplaceAsync(RaftKvNode node, string backup, TenantHistory tenant)
    {
        trace.Add($"operator: rolls {tenant.Name} back to {backup}");
        await node.RestoreAsync(backup, new() { Tenants = [tenant.Name], Replace = true }).WithPatience();
    }

    private async Task GiveUpAsync()
    {
        var (backup, loss) = (Ambient.Random.Pick(_backups), new GroupLoss(site, trace));
        await loss.LeaveSingleReplicasAsync();
        if (Ambient.Random.OneIn(2))
            await BeginAnyMoveAsync();
        await SleepAsync(0, 100);
        await loss.LoseNodeAsync();
        var began = Now;
        foreach (var name in await loss.RestoreAsync(backup.Item))
        {
            var tenant = tenants.Single(history => history.Name == name);
            tenant.OnRolledBack(backup.Moments[tenant][0], began);
        }
    }

    private async Task RestartAsync()
    {
        // The copies can have a move that is half done.
        await BeginAnyMoveAsync();
        await SleepAsync(0, 100);
        var nodes = await site.EndAsync(kills: plan.OneIn(2));
        _copies.Add(Capture(nodes.ConvertAll(node => site.Copy(node)), Now));
        await site.RestartAsync(nodes);
    }

    private async Task PutBackAsync()
    {
        var copies = PickRecent(_copies);
        await LoseClusterAsync();
        foreach (var (tenant, moments) in copies.Moments)
        {
            tenant.ReturnTo(moments);
            // The nodes cannot tell this start from a restart, which keeps the locks.
            tenant.Fences.Holders.AddRange(moments[0].Holders);
        }

        await site.RestartAsync(copies.Item.ConvertAll(node => site.Copy(node)));
    }

    private async Task RestoreAsync()
    {
        var (backup, isAtStart) = (PickRecent(_backups), plan.OneIn(2));
        await LoseClusterAsync();
        foreach (var (tenant, moments) in backup.Moments)
            tenant.ReturnTo(moments);
        await site.FoundAsync(isAtStart ? backup.Item : null);
        if (!isAtStart)
            await site.AnyNode.RestoreAsync(backup.Item).WithPatience();
    }

    private async Task RestoreNewestAsync()
    {
        var began = Now;
        var (place, time) = await ArchiveAsync();
        var backup = Capture(place, began);
        await LoseClusterAsync();
        foreach (var (tenant, moments) in backup.Moments)
            tenant.ReturnTo(moments);
        await site.FoundAsync();
        try
        {
            var restored = await site.AnyNode.RestoreAsync(place).WithPatience();
            Assert.True(restored.Time == time, $"the restore has silently taken the backup of {restored.Time:O}, and the last one is of {time:O}");
        }
        catch (RestoreException e) when (e.Message.Contains($"'{TimeText.Exact(time)}'", StringComparison.Ordinal))
        {
            trace.Add($"operator: chooses a branch: {e.Message}");
            await site.AnyNode.RestoreAsync(place, new() { At = time }).WithPatience();
        }
    }

    /// <summary>No caller reaches the abandoned life, so none has seen its tokens.</summary>
    private async Task AbandonAsync()
    {
        await LoseClusterAsync();
        await site.SwitchOffAsync(_ => true);
        var (loss, error) = (_losses[^1], TimeSpan.FromDays(plan.Pick([365, 2, 0, -2])));
        trace.Add($"fault: the clocks are wrong by {error.Days} days");
        simulator.JumpWallClock(error);
        var survivor = site.Copy(plan.Pick(loss.Item));
        var recovery = SurvivorRecovery.Open(survivor.Options.DataDirectory, survivor.Options, survivor.Disk);
        recovery.RevisionFloor = 0;
        await recovery.RunAsync(acceptsLoss: true).WithPatience();
        await site.StartAsync([survivor]);
        await survivor.Node.FirstReady.WithPatience();
        await ArchiveAsync();
        await site.EndAsync(kills: true);
        simulator.JumpWallClock(-error);
        await RecoverAsync(loss, plan.Pick(loss.Item));
    }

    /// <summary>The copy is older than the last tokens. The operator gives a floor only if the recovery asks for one.</summary>
    private async Task RecoverAheadAsync()
    {
        await site.SwitchOffAsync(_ => true);
        var (nodes, error) = (await site.EndAsync(kills: false), TimeSpan.FromDays(plan.Pick([1, 365, 300 * 365])));
        trace.Add($"fault: the clocks are ahead by {error.Days} days");
        simulator.JumpWallClock(error);
        await site.StartAsync(nodes);
        await Task.WhenAll(nodes.Select(node => node.Node.FirstReady)).WithPatience();
        foreach (var tenant in tenants)
            await site.AnyNode.Tenants.Open(tenant.Name).PutAsync("clock", "");
        await AwaitReplicasAsync();
        await site.EndAsync(kills: false);
        simulator.JumpWallClock(-error);
        var copies = Capture(nodes.ConvertAll(node => site.Copy(node)), _replicatedAt);
        await site.StartAsync(nodes);
        await Task.WhenAll(nodes.Select(node => node.Node.FirstReady)).WithPatience();
        site.IsOpen = true;
        await SleepAsync(500, 2_000);
        await LoseClusterAsync();
        await RecoverAsync(copies, plan.Pick(copies.Item));
    }

    private async Task RebuildAsync()
    {
        await LoseClusterAsync();
        foreach (var tenant in tenants)
            tenant.ReturnTo([Moment.Empty]);
        await FoundAsync();
    }

    /// <summary>Breaks one link, so that the survivor misses the groups of one leader. A move, split or rollback runs meanwhile.</summary>
    private async Task LagAndRecoverAsync()
    {
        var nodes = site.Nodes.ToArray();
        plan.Shuffle(nodes);
        var (survivor, far, near) = (nodes[0], nodes[1], nodes[2].Node);
        var breaksFirst = Ambient.Random.OneIn(2);
        if (breaksFirst)
        {
            BreakLink();
            await SleepAsync(0, 500);
        }

        var (backup, began) = (_backups.Count > 0 && plan.OneIn(2) ? PickRecent(_backups) : null, Now);
        var tenant = plan.Pick(backup is null ? tenants[1..] : tenants);
        var change = Record.ExceptionAsync(() => backup is null ? MoveOrSplitAsync(near, tenant) : ReplaceAsync(near, backup.Item, tenant));
        if (!breaksFirst)
        {
            await SleepAsync(0, Ambient.Random.Pick([10, 100]));
            BreakLink();
        }

        await SleepAsync(0, plan.Pick([30, 300, 2_000]));
        await LoseClusterAsync();
        trace.Add($"operator: the change has ended: {(await change)?.Message ?? "done"}");
        if (backup is not null)
            _losses[^1].Moments[tenant].Add(backup.Moments[tenant][0] with { ResumedAt = began });
        await RecoverAsync(_losses[^1], survivor);

        void BreakLink()
        {
            trace.Add($"fault: the link between {survivor.Name} and {far.Name} breaks");
            simulator.Network.CutLink(survivor.Address, far.Address);
        }
    }

    private async Task RecoverEarlierAsync()
    {
        var loss = PickRecent(_losses);
        await LoseClusterAsync();
        await RecoverAsync(loss, plan.Pick(loss.Item));
    }

    private async Task RecoverAsync(Saved<List<SimulatedNode>> loss, SimulatedNode machine)
    {
        var (survivor, directory) = (site.Copy(machine), machine.Options.DataDirectory);
        HashSet<string> incomplete = [], inconsistent = [];
        if (plan.OneIn(3))
            survivor = site.Copy(machine, await survivor.Disk.CopyDuringAsync(directory, RunCommandAsync));
        await RunCommandAsync(survivor.Disk);
        foreach (var (tenant, moments) in loss.Moments)
        {
            var warning = inconsistent.Contains(tenant.Name) ? Warning.Inconsistent : Warning.None;
            tenant.ReturnTo(moments, incomplete.Contains(tenant.Name) ? Warning.Incomplete : warning);
        }

        await site.StartAsync([survivor]);

        async Task RunCommandAsync(IFileSystem disk)
        {
            var recovery = SurvivorRecovery.Open(directory, machine.Options, disk);
            var report = await recovery.InspectAsync(default).WithPatience();
            incomplete.UnionWith(report.Incomplete);
            inconsistent.UnionWith(report.Inconsistent);
            trace.Add($"operator: recovers {machine.Name}; incomplete: {string.Join(' ', incomplete)}; "
                + $"inconsistent: {string.Join(' ', inconsistent)}");
            if (report.RevisionLead > TimeSpan.Zero)
                recovery.RevisionFloor = tenants.Max(tenant => tenant.Fences.Highest);
            await recovery.CarryOutAsync(report, acceptsLoss: true, default).WithPatience();
        }
    }

    /// <summary>A backup or some machines, with the content of each tenant. A tenant that was being rolled back has two possible moments.</summary>
    private sealed record Saved<T>(T Item, Dictionary<TenantHistory, List<Moment>> Moments);
}
