using RaftKv.Engine;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The life of a service with records, from one seed: rounds of overlapping events, during which callers read and write.</summary>
internal sealed class RecordsRun : IWholeRun
{
    private const int Rounds = 6, CallerCount = 3;

    // Each release takes two deployments, and kills and imports matter most beside other events.
    private static readonly LifeEvent[] Choices =
        [.. Enum.GetValues<LifeEvent>(), LifeEvent.Deploy, LifeEvent.Deploy, LifeEvent.Kill, LifeEvent.Import];

    private readonly ulong _seed;
    private readonly Simulator _simulator;
    private readonly Findings _findings;
    private readonly TicketModel _model;
    private readonly Troubles _troubles;

    // The product does not draw from it, so a seed keeps its events when the product changes.
    private readonly Random _plan;

    public RecordsRun(ulong seed)
    {
        _seed = seed;
        _simulator = new Simulator(seed);
        _plan = Fork("plan");
        Trace = new RunTrace(_simulator.Scheduler) { IsExpected = static failure => failure is HttpRequestException };
        _findings = new Findings(Trace);
        _model = new TicketModel(_simulator.Scheduler, _findings);
        _troubles = new Troubles(_simulator.Scheduler);
        Calls = new Calls(_model, _troubles, _findings, Trace);
    }

    public RunTrace Trace { get; }

    public ulong Hash => _simulator.Scheduler.Hash;

    public Calls Calls { get; }

    /// <summary>The events that have begun.</summary>
    public HashSet<LifeEvent> Events { get; } = [];

    /// <summary>The situations that the run has reached.</summary>
    public HashSet<Situation> Situations { get; } = [];

    public Task RunAsync() => _findings.JudgeAsync(_simulator.RunAsync(LiveAsync));

    private Random Fork(string purpose) => new((int)Randomness.Fork(_seed, purpose).Next());

    private async Task LiveAsync()
    {
        var site = new Site(_simulator, Trace, founders: _plan.OneIn(3) ? 1 : 3, groups: _plan.Next(1, 4));
        using var service = new Service(site, _model, _troubles, Trace, Release.All[_plan.OneIn(3) ? 1 : 0])
        {
            Declares = !_plan.OneIn(3),
            Guards = _seed % 2 == 0,
        };
        var receiver = new Receiver(_simulator.Scheduler, Trace, Fork("receiver"), Situations);
        using var subscribers = new Subscribers(receiver, _findings);
        using var accounts = new Accounts(service, Calls, _troubles, _findings, Fork("accounts"), Situations);
        service.OnStart = instance =>
        {
            subscribers.Start(instance);
            accounts.Start(instance);
        };
        var branch = new Branch(service, Calls, Fork("branch"));
        var bypasses = new Bypasses(service, Calls, _findings, Fork("bypasses"), Situations);
        var (copies, checks) = (new CopyCheck(service, branch, subscribers, receiver, Calls, _findings), Fork("checks"));
        // Without a declaration, an instance that has restarted can write before a unique index is back.
        var writes = new Writes(Calls, _model, _troubles, _findings, sharesEmails: service.Declares);
        var operations = new Operations(service, _model, Calls, _troubles, writes, site.Groups);
        await service.FoundAsync(partitions: _plan.Pick([1, 1, 2, 3]));
        await accounts.FoundAsync();
        // A new customer often brings its data.
        List<LifeEvent> opening = _plan.OneIn(2) ? [LifeEvent.Backup, LifeEvent.Import] : [LifeEvent.Backup];
        await RunRoundAsync(opening, operations.BuildAfterAsync(() => Task.CompletedTask));
        for (var i = 0; i < Rounds; i++)
            await RunRoundAsync([.. _plan.GetItems(Choices, _plan.Next(1, 5)).Distinct()], SleepAsync(300, 600));
        await EndAsync();
        await site.EndAsync(kills: true);

        async Task RunRoundAsync(List<LifeEvent> events, Task other)
        {
            _findings.Begin(string.Join('+', events));
            Events.UnionWith(events);
            var spread = _plan.Pick([20, 300, 1_000]);
            var round = Task.WhenAll(events.Select(async happening =>
            {
                await SleepAsync(0, spread);
                await operations.CarryOutAsync(happening);
            }).Append(other));
            receiver.DrawFault();
            List<Task> work = [round, accounts.RunAsync(), branch.RunAsync(), service.Guards ? bypasses.RunAsync(round) : Task.CompletedTask];
            await Task.WhenAll(Enumerable.Range(0, CallerCount).Select(_ => CallAsync(service, writes, round)).Concat(work));
            await operations.ConvertFormsAsync();
            await CheckAsync(service);
            // Without this check, the next round can meet a backlog and refused records.
            if (checks.OneIn(2))
                await copies.RunAsync(awaitsExpiry: false);
        }

        async Task EndAsync()
        {
            _findings.Begin("Expiry of the last tickets");
            await branch.WriteAsync();
            await copies.RunAsync(awaitsExpiry: true);
            _findings.Begin("Drop without a subscriber");
            await subscribers.StopAsync();
            await branch.DropAsync();
            // The watches of the other instances have seen the drop. A new client can learn it only from the catalogue.
            service.RestartClient();
            await copies.RunAsync(awaitsExpiry: true);
        }
    }

    /// <summary>The pauses grow, so that a long round costs little more than a short one.</summary>
    private async Task CallAsync(Service service, Writes writes, Task round)
    {
        var reads = new Reads(Calls);
        for (var began = _model.Now; !round.IsCompleted; await SleepAsync(1, 30 + (int)((_model.Now - began) / Millisecond / 8)))
            await (Ambient.Random.OneIn(2) ? reads.DrawAsync(service.PickAny()) : writes.DrawAsync(service.PickAny()));
    }

    /// <summary>Compares all records and all indexes with the model while nothing is written.</summary>
    private async Task CheckAsync(Service service)
    {
        await Calls.RepeatAsync(service.PickNewest, "check of all keys", async (at, answers) =>
        {
            var stored = await Queries.ByKey.Scan(at.Tickets, default).ToListAsync();
            answers.CheckList(Queries.ByKey, stored);
            _model.Settle(stored.ToDictionary(record => record.Key, record => record.Value), answers.Began);
        });
        foreach (var query in Queries.Covering(service.Newest))
        {
            await Calls.RepeatAsync(service.PickNewest, $"check of {query}", async (at, answers) =>
            {
                answers.CheckCount(query, await query.CountAsync(at.Tickets));
                answers.CheckList(query, await query.Scan(at.Tickets, default).ToListAsync());
            });
        }

        await Calls.RepeatAsync(service.PickNewest, "verification", async (at, _) =>
        {
            if (await at.Tickets.VerifyIndexesAsync() is { IsConsistent: false } report)
                _findings.Add("inconsistent", $"{report.MissingEntries} missing, {report.StaleEntries} stale, "
                    + $"{report.MismatchedRecords} mismatched, {report.Duplicates.Count} duplicates");
        });
    }
}
