using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers.Ranges;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Jepsenish.Simulation.Ranges.RangeKeys;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Ranges;

/// <summary>One call of the .NET API in a node or a client, which it adds to a history. In a run without faults, the call must succeed.</summary>
internal sealed class RangeCall(IProcess process, Tenant tenant, SeededRandom random, List<RangeTransaction> history)
{
    private readonly Cluster _cluster = process.Cluster;

    // The steps that take effect if the call does. Empty while a delegate runs.
    private IReadOnlyList<RangeStep> _steps = [];
    private long _answered;

    /// <summary>Number of runs of the delegate.</summary>
    public int Attempts { get; private set; }

    private bool HasFaults => _cluster.Options.Faults.Count > 0;

    private TimeSpan Timeout => TimeSpan.FromMilliseconds(HasFaults ? random.Pick([200, 2_000, 2_000]) : 30_000);

    public Task<bool> TransactAsync(int setPerMille) => TransactAsync(attempt => attempt.RunAsync(setPerMille, PauseAsync), Timeout);

    public Task<bool> ReplaceAllAsync() => TransactAsync(attempt => attempt.ReplaceAllAsync(), TimeSpan.FromSeconds(30));

    /// <summary>Runs one side of a <see cref="RangeDuel"/>. Its commit waits up to 200 ms for the scan of the other side.</summary>
    public Task<bool> CrossAsync(int scanned, int written, Action onScanned, Func<bool> mayCommit) => TransactAsync(async attempt =>
    {
        await attempt.CrossAsync(scanned, written);
        onScanned();
        for (var left = 200; left > 0 && !mayCommit(); left--)
            await SleepAsync(Millisecond);
    }, Timeout);

    public Task<bool> DeleteAsync(int slot) => RunAsync("write", async () =>
    {
        _steps = [new RangeStep.Delete(Selection.Of(slot))];
        await tenant.DeleteAsync(NameOf(slot), new() { Timeout = Timeout });
    });

    public Task<bool> PutAsync(int slot) => RunAsync("write", async () =>
    {
        var content = DrawContent(random, slot);
        _steps = [new RangeStep.Put(slot, content)];
        await tenant.PutAsync(NameOf(slot), TextOf(content), DrawExpiry(random, content) with { Timeout = Timeout });
    });

    /// <summary>Reads several keys of one moment without a transaction.</summary>
    public Task<bool> GetManyAsync() => RunAsync("read", async () =>
    {
        int[] slots = [.. Enumerable.Range(0, random.Between(1, 8)).Select(_ => random.Below(Keys))];
        string[] names = [.. slots.Select(NameOf)];
        _steps = [.. slots.Zip(await tenant.GetManyAsync(names, new() { Timeout = Timeout }), ReadOf)];
    });

    private Task<bool> TransactAsync(Func<RangeAttempt, Task> run, TimeSpan timeout)
    {
        var seed = random.Next();
        return RunAsync("transaction", () => tenant.TransactAsync(AttemptAsync, new() { Timeout = timeout }));

        async Task AttemptAsync(TenantTransaction transaction)
        {
            _steps = [];
            // A real delegate can read other ranges when it runs again.
            if (++Attempts > 1 && random.Chance(200))
                seed = random.Next();
            var attempt = new RangeAttempt(tenant, transaction, new SeededRandom(seed));
            await run(attempt);
            _steps = attempt.Steps;
        }
    }

    /// <summary>A few pauses are long enough for a whole move or restore.</summary>
    private Task PauseAsync() => random.Chance(100) ? SleepAsync(random.Time(1, random.Pick([5, 5, 100]) * Millisecond)) : Task.CompletedTask;

    private Task SleepAsync(long time)
    {
        var over = new TaskCompletionSource();
        process.After(time, over.SetResult);
        return over.Task;
    }

    private async Task<bool> RunAsync(string kind, Func<Task> call)
    {
        var invoked = _cluster.History.Position();
        _cluster.Story.Tell($"ranges: {process.Name} begins a {kind} at event {invoked}");
        Task<EventType>? running = null;
        process.Run(() => running = JudgeAsync(call));
        while (running is not { IsCompleted: true } && process.IsAlive)
            await _cluster.Scheduler.SleepAsync(Millisecond);
        var outcome = process.IsAlive ? await running! : EventType.Info;
        var transaction = new RangeTransaction(_steps, invoked, outcome == EventType.Ok ? _answered : null);
        if (outcome == EventType.Ok || (outcome == EventType.Info && transaction.HasWrites))
            history.Add(transaction);
        _cluster.History.Count($"range {kind}", outcome);
        _cluster.Story.Tell($"ranges: {process.Name} {outcome} after {Attempts} attempts, {transaction}");
        return outcome == EventType.Ok;
    }

    private async Task<EventType> JudgeAsync(Func<Task> call)
    {
        var outcome = EventType.Ok;
        try
        {
            await call();
        }
        catch (RaftKvException e) when (HasFaults && e is not (WrongValueException or LimitExceededException or ClientAccessException))
        {
            _cluster.Story.Tell($"ranges: {process.Name}: {e.Message}");
            outcome = e is OutcomeUnknownException unknown ? await FindOutcomeAsync(unknown) : EventType.Fail;
        }

        _answered = _cluster.History.Position();
        return outcome;
    }

    private async Task<EventType> FindOutcomeAsync(OutcomeUnknownException unknown)
    {
        try
        {
            // The question cancels the write, and some writes are to arrive late.
            var outcome = random.Chance(800) ? await tenant.GetOutcomeAsync(unknown.Request) : default;
            return outcome.Kind == OutcomeKind.Unknown ? EventType.Info : outcome.TookEffect ? EventType.Ok : EventType.Fail;
        }
        catch (RaftKvException e) when (e is UnavailableException or OutcomeUnknownException)
        {
            return EventType.Info;
        }
    }
}
