using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Simulation.Remote;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>
/// A thread of an application that increments its own keys without waiting for the answers. It goes on in the next process of its machine.
/// </summary>
internal sealed class OrderCaller(Cluster cluster, Machine machine, string tenant, int number)
{
    private readonly SeededRandom _random = Randomness.Fork(cluster.Options.Seed, "ordered caller", (ulong)number);
    private readonly List<Increment> _writes = [];
    private readonly bool _hasFaults = cluster.Options.Faults.Count + cluster.Options.BrokenForGood > 0;
    private (IProcess Process, IKeyRouter Router)? _opened;

    public Machine Machine => machine;

    /// <summary>If set, the caller runs in a client without data, whose home is <see cref="Machine"/>.</summary>
    public ClientMachine? Remote { get; init; }

    public string Tenant => tenant;

    public IReadOnlyList<string> Keys { get; } = [.. "abc".Select(letter => $"ordered{number}{letter}")];

    /// <summary>False while requests may be refused, because the tenant does not exist or a restore creates it.</summary>
    public bool IsTenantReady { get; set; }

    /// <summary>Number of the latest restore that has succeeded.</summary>
    public int Restore { get; set; }

    public IEnumerable<Increment> Pending => _writes.Where(w => w.IsPending);

    public bool HasAnswer => _writes.Exists(w => w.Outcome == EventType.Ok);

    /// <summary>Checks the answers of all callers, and then that no write has failed without an excuse.</summary>
    /// <exception cref="SimulationViolationException">The property does not hold.</exception>
    public static void Check(IReadOnlyCollection<OrderCaller> callers)
    {
        foreach (var caller in callers)
        {
            foreach (var key in caller.Keys)
                caller.CheckAnswers(key);
        }

        if (callers.SelectMany(c => c._writes).FirstOrDefault(w => w.MustSucceed && w.Outcome != EventType.Ok) is { } failed)
            throw new SimulationViolationException($"order: a write fails without a fault: {failed}");
    }

    /// <summary>True if a write that was submitted after a time waits or has failed.</summary>
    public bool HasUnacknowledgedSince(long time) => _writes.Exists(w => w.SubmittedAt > time && w.Outcome != EventType.Ok);

    /// <summary>Submits the next few writes, unless the process is stopped or suspended.</summary>
    public void Send()
    {
        for (var left = _random.Pick([1, 1, 2, 3]); left > 0; left--)
        {
            // With faults, some writes reach their deadline between others that go on waiting.
            var timeout = _hasFaults ? _random.Pick([200 * Millisecond, 2 * Second, 2 * Second]) : 10 * Second;
            Submit(_random.Pick(Keys), _random.Chance(200) ? _random.Pick(Keys) : null, timeout);
        }
    }

    /// <summary>Waits for all writes, and increments each key once more. That answer shows a refused write that took effect.</summary>
    public async Task FinishAsync(long patience)
    {
        var until = cluster.Scheduler.Now + patience;
        await AwaitAnswersAsync(until);
        for (var left = Keys.ToList(); left.Count > 0 && !machine.IsGivenUp;)
        {
            var first = _writes.Count;
            left.ForEach(key => Submit(key, null, 10 * Second));
            await AwaitAnswersAsync(until);
            // A restore that has failed leaves no tenant.
            foreach (var write in _writes.Skip(first).Where(w => w.Outcome == EventType.Ok || (w.IsTenantMissing && !IsTenantReady && !HasAnswer)))
                left.Remove(write.Keys[0]);
            if (left.Count > 0)
                await cluster.Scheduler.SleepAsync(500 * Millisecond);
        }
    }

    private async Task AwaitAnswersAsync(long until)
    {
        do
        {
            if (cluster.Scheduler.Now > until)
                throw new SimulationViolationException($"order: no answer when all is mended: {Pending.FirstOrDefault() ?? _writes.LastOrDefault()}");
            await cluster.Scheduler.SleepAsync(10 * Millisecond);
        }
        while (Pending.Any());
    }

    /// <summary>Increments a key, together with a second one if the router has both in one partition.</summary>
    private void Submit(string key, string? second, long timeout)
    {
        if (((IProcess?)Remote?.Process ?? machine.Process) is not { IsPaused: false } process)
            return;
        process.Run(() =>
        {
            if (_opened?.Process != process)
                _opened = (process, process.RouterOf(tenant));
            var router = _opened!.Value.Router;
            var both = new RequestKeys(router);
            IReadOnlyList<string> keys =
                second is not null && second != key && both.TryAdd(Encoding.UTF8.GetBytes(key)) && both.TryAdd(Encoding.UTF8.GetBytes(second))
                    ? [key, second] : [key];
            var write = new Increment(process, _writes.Count + 1, keys) { MustSucceed = IsTenantReady && !_hasFaults, Restore = Restore };
            if (keys.Count > 1)
                write.Address(in both);
            else
                write.Address(router, router.HashOf(Encoding.UTF8.GetBytes(key)));
            _writes.Add(write);
            write.Submit(timeout);
        });
    }

    private void CheckAnswers(string key)
    {
        var model = new CounterModel();
        var writes = _writes.FindAll(w => w.Keys.Contains(key));
        var wrong = writes.FindIndex(w => !model.TryAdd(w.Outcome, AnswerOf(w), w.Restore));
        if (wrong < 0)
            return;
        var answers = writes.Where(w => w.Outcome == EventType.Ok).Select(AnswerOf).ToList();
        var problem = answers.SequenceEqual(answers.Order()) ? "the answers do not fit the number of writes" : "the answers do not ascend";
        var overtaking = writes.Skip(wrong + 3).Where(w => w.Outcome == EventType.Ok && AnswerOf(w) < AnswerOf(writes[wrong])).Take(3);
        var shown = writes.Take(Math.Max(0, wrong - 2)..(wrong + 3)).Concat(overtaking).Select(w => $"{(w == writes[wrong] ? '>' : ' ')} {w}");
        var where = _opened?.Process.Name;
        throw new SimulationViolationException($"order: {problem}: {key} of tenant {tenant} at {where}\n{string.Join('\n', shown)}");

        long AnswerOf(Increment write) => write.Outcome == EventType.Ok ? write.AnswerFor(key) : 0;
    }
}
