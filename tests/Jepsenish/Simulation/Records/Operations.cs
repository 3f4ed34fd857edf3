using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Commands;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Carries out each <see cref="LifeEvent"/>, and tells the model its effect.</summary>
internal sealed class Operations(Service service, TicketModel model, Calls calls, Troubles troubles, Writes writes, int groups)
{
    /// <summary>Each partition needs a share of a quota, also after a split.</summary>
    private const int LeastQuota = 12;

    private readonly List<Snapshot> _backups = [];
    private int _places;

    // The declared rewrite has version 1.
    private int _version = 1;

    public Task CarryOutAsync(LifeEvent happening) => happening switch
    {
        LifeEvent.Deploy => BuildAfterAsync(service.DeployAsync),
        LifeEvent.Rebuild => BuildAfterAsync(RebuildAsync),
        LifeEvent.Rewrite => RewriteAsync(),
        LifeEvent.Expire => new ExpiryWave(service, model, troubles, new Reads(calls), writes).RunAsync(),
        LifeEvent.Throttle => troubles.DuringAsync(Trouble.Throttled, ThrottleAsync),
        LifeEvent.Fill => troubles.DuringAsync(Trouble.Full, FillAsync),
        LifeEvent.Import => ImportAsync(),
        LifeEvent.Backup => BackUpAsync(),
        LifeEvent.Rollback => BuildAfterAsync(() => troubles.DuringAsync(Trouble.RollingBack, RollBackAsync)),
        LifeEvent.Flush => BuildAfterAsync(FlushAsync),
        LifeEvent.Split => troubles.DuringAsync(Trouble.BulkWrites, SplitOrMoveAsync),
        _ => service.KillAsync(),
    };

    /// <summary>Carries out work after which indexes can be missing, and ends when they are ready.</summary>
    public Task BuildAfterAsync(Func<Task> work) => troubles.DuringAsync(Trouble.MissingIndexes, async () =>
    {
        await work();
        await SleepAsync(0, 500);
        await calls.RepeatAsync(
            service.PickNewest, "build", (at, _) => service.Declares ? AwaitIndexesAsync(at) : at.Release.AddIndexesAsync(at.Tickets));
    });

    /// <summary>Gives all tickets the newest form, unless the declaration does.</summary>
    public async Task ConvertFormsAsync()
    {
        if (service.Newest.WritesText && !service.Declares)
            await calls.RepeatAsync(service.PickNewest, "conversion", (at, _) => at.Tickets.RewriteAsync(++_version, ticket => ticket));
    }

    private static async Task AwaitIndexesAsync(Instance at)
    {
        while (at.Release.Indexes.Except((await at.Tickets.ListIndexesAsync()).Where(index => index.IsReady).Select(index => index.Name)).Any())
            await SleepAsync(100, 300);
    }

    private Task RebuildAsync()
    {
        var index = Ambient.Random.Pick([.. service.Oldest.Indexes.Where(name => name != "status")]);
        return Ambient.Random.OneIn(2)
            ? calls.RepeatAsync(service.PickAny, $"drop of the index {index}", (at, _) => at.Tickets.DropIndexAsync(index))
            : calls.RepeatAsync(service.PickAny, $"rebuild of the index {index}", (at, _) => at.Tickets.RebuildIndexAsync(index));
    }

    private Task RewriteAsync()
    {
        var (version, release, began) = (++_version, service.Newest, model.Now);
        var change = new Change($"rewrite {version}", Apply) { IsOfAllKeys = true, Repeats = true };
        return ChangeAsync(change, service.PickNewest, at => Task.WhenAll(
            new[] { at, service.PickNewest() }.Distinct().Select(each => each.Tickets.RewriteAsync(version, ConvertOnce))));

        // A flush can delete the position before the tickets.
        Ticket ConvertOnce(Ticket ticket) =>
            ticket.Edition == version && !troubles.HasLasted(began, Trouble.Flushing) ? ticket with { Edition = -version } : Convert(ticket);

        Ticket Convert(Ticket ticket) => ticket.Edition == version ? ticket : ticket with { Edition = version, Price = (ticket.Price + 7) % 100 };

        // During a deployment, either release can convert a ticket.
        Row[] Apply(string _, Row old) =>
            old.Ticket is { } ticket ? [old with { Ticket = Convert(ticket) }, old with { Ticket = Convert(release.View(ticket)) }] : [old];
    }

    private async Task ThrottleAsync()
    {
        var rate = Ambient.Random.Pick([200, 1_000]);
        await AlterAsync($"quota of {rate} operations", (settings, _) => settings with { MaxOperationsPerSecond = rate });
        await SleepAsync(2_000, 10_000);
        await AlterAsync("end of the quota of operations", (settings, _) => settings with { MaxOperationsPerSecond = 0 });
    }

    private async Task FillAsync()
    {
        var (percent, isOfKeys) = (Ambient.Random.Next(70, 110), Ambient.Random.OneIn(2));
        await AlterAsync($"quota of {percent} % of the {(isOfKeys ? "keys" : "bytes")}", (settings, used) => isOfKeys
            ? settings with { MaxKeys = Math.Max(LeastQuota, used.Keys * percent / 100) }
            : settings with { MaxBytes = Math.Max(LeastQuota, used.Bytes * percent / 100) });
        await SleepAsync(1_000, 3_000);
        await AlterAsync("end of the quota of space", (settings, _) => settings with { MaxKeys = 0, MaxBytes = 0 });
    }

    private Task SplitOrMoveAsync() => Ambient.Random.OneIn(3)
        ? calls.RepeatAsync(
            service.PickNode, "move", (at, _) => at.Node!.Tenants.MoveAsync(Service.TenantName, 0, (uint)Ambient.Random.Next(groups) + 1))
        : AlterAsync("split", (settings, _) => settings with { Partitions = settings.Partitions * (settings.Partitions < 6 ? 2 : 1) });

    private Task AlterAsync(string name, Func<TenantSettings, TenantDescription, TenantSettings> change) =>
        calls.RepeatAsync(service.PickNode, name, async (at, _) =>
        {
            var tenant = await at.Node!.Tenants.DescribeAsync(Service.TenantName);
            await at.Node.Tenants.AlterAsync(Service.TenantName, settings => change(settings, tenant));
        });

    /// <summary>Imports a file of a release that all instances can read. Its first keys are those of the callers.</summary>
    private Task ImportAsync()
    {
        var (release, overwrites) = (Release.All[Ambient.Random.Next(service.Oldest.Number)], Ambient.Random.OneIn(2));
        var tickets = Enumerable.Range(Draws.Keys / 2, Ambient.Random.Pick([30, 60, 120, 600]))
            .ToDictionary(i => $"t{i}", i => Draws.Ticket(release, $"imported{i}@example.com"));
        var file = Encoding.UTF8.GetBytes(string.Join('\n', tickets.Select(line =>
            $$"""{"key":"{{Release.Prefix}}{{line.Key}}","value":{{JsonSerializer.Serialize(line.Value, release.Json)}}}""")));
        var change = new Change($"import of {tickets.Count} tickets of release {release.Number}", Apply) { Keys = tickets.Keys, Repeats = true };
        return ChangeAsync(
            change, service.PickNode, at => at.Node!.ImportAsync(new SlowFile(file), new() { Tenant = Service.TenantName, Overwrite = overwrites }));

        Row[] Apply(string key, Row old) => [overwrites || old.Ticket is null ? new(tickets[key]) : old];
    }

    private Task BackUpAsync() => calls.RepeatAsync(service.PickNode, "backup", async (at, answers) =>
    {
        var place = $"s3://bucket/backup{_places++}";
        await at.Node!.BackupAsync(place);
        _backups.Add(new(place, answers.Began, model.Now, model.RowsSince(answers.Began).ToDictionary()));
    });

    /// <summary>Times to live continue where they stood in the backup.</summary>
    private async Task RollBackAsync()
    {
        var (place, began, ended, saved) = Ambient.Random.Pick(_backups);
        var shifted = saved.Values.SelectMany(rows => rows).Select(row => row.Expiry).OfType<Expiry>().Distinct()
            .ToDictionary(old => old, old => new Expiry(old.Earliest + model.Now - ended));
        await ChangeAsync(
            new($"rollback to {place}", Apply) { Keys = saved.Keys, IsOfAllKeys = true, Repeats = true },
            service.PickNode,
            at => at.Node!.RestoreAsync(place, new() { Tenants = [Service.TenantName], Replace = true }));
        foreach (var (old, expiry) in shifted)
            expiry.Latest = old.Latest + model.Now - began;

        IEnumerable<Row> Apply(string key, Row _) =>
            saved.GetValueOrDefault(key, [default]).Select(row => row.Expiry is { } old ? row with { Expiry = shifted[old] } : row);
    }

    private Task FlushAsync() => troubles.DuringAsync(Trouble.Flushing, () =>
        ChangeAsync(new("flush", (_, _) => [default]) { IsOfAllKeys = true, Repeats = true }, service.PickNode, ClearPartitionsAsync));

    /// <summary>Takes the steps of FLUSHDB, whose port does not run here. A pause stands for a slow disk or a change of leader.</summary>
    private static async Task ClearPartitionsAsync(Instance at)
    {
        var client = at.Tenant.Client;
        var walk = new PartitionWalk(client.Keys, await client.FindLayoutAsync(default, default));
        var (steps, hasNext) = (new FlushSteps(client.Keys, walk, client.Executor.FeatureLevel), true);
        var request = new PartitionRequest<bool>(
            client, OperationKind.Write, operation => steps.Encode(operation.Command), (_, result) => hasNext = steps.MoveNext(result));
        while (hasNext)
        {
            await SleepAsync(0, Ambient.Random.Pick([1, 200]));
            var index = steps.Locate();
            await request.AskAsync(walk.Layout, index, default);
        }
    }

    private Task ChangeAsync(Change change, Func<Instance> choose, Func<Instance, Task> procedure) =>
        troubles.DuringAsync(Trouble.BulkWrites, async () =>
        {
            model.Begin(change);
            await calls.RepeatAsync(choose, $"{change}", (at, _) => procedure(at));
            model.End(change, isDone: true);
        });

    /// <summary>A backup, with the rows that the model had while it was taken.</summary>
    private sealed record Snapshot(string Place, long Began, long Ended, Dictionary<string, List<Row>> Rows);
}
