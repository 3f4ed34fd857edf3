using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Another system with copies of the tickets. It follows docs/guide/subscriptions.md, and gets late and repeated requests.</summary>
internal sealed class Receiver(Scheduler scheduler, RunTrace trace, Random random, HashSet<Situation> met)
{
    private const int MaxLateRequests = 40;

    private readonly Dictionary<(string Tenant, string Prefix, string Subscription), Copy> _copies = [];
    private readonly List<RecordBatch<Ticket>> _late = [];
    private Fault _fault;
    private long _faultEnds;

    private enum Fault
    {
        None,
        Away,

        /// <summary>Some requests fail, before or after they are stored.</summary>
        Unreliable,

        /// <summary>A request fails if it has one of certain tickets.</summary>
        Refusing,
    }

    private Fault PresentFault => scheduler.Now < _faultEnds ? _fault : Fault.None;

    /// <summary>Draws the fault of the next seconds. Some draws have none, because a failure ends a turn, and long turns matter too.</summary>
    public void DrawFault()
    {
        _fault = random.Pick([Fault.None, Fault.None, Fault.Away, Fault.Unreliable, Fault.Refusing, Fault.Refusing]);
        _faultEnds = scheduler.Now + (random.Next(300, _fault == Fault.Away ? 1_000 : 3_000) * Millisecond);
        trace.Add($"fault: the receiver has the fault {_fault} until {Show(_faultEnds)}");
    }

    public void Mend() => _fault = Fault.None;

    /// <summary>Loses the tickets of a subscription in all tenants. The versions stay.</summary>
    public void Lose(string subscription)
    {
        trace.Add($"fault: the receiver loses the tickets of {subscription}");
        foreach (var (_, copy) in _copies.Where(each => each.Key.Subscription == subscription))
            copy.Tickets.Clear();
    }

    /// <summary>The handler of all subscriptions. A request that is on its way arrives even if its instance stops.</summary>
    public async Task HandleAsync(RecordBatch<Ticket> batch)
    {
        await random.SleepAsync(1, 20);
        // An attempt has timed out, and is still on its way. The outcome below is that of its repetition.
        if (random.OneIn(2))
            _late.Add(batch);
        if (_late.Count > MaxLateRequests || (_late.Count > 0 && random.OneIn(5)))
            StoreLateRequest();
        var fails = PresentFault == Fault.Unreliable && random.OneIn(4);
        if (fails && random.OneIn(2))
            TryStore(batch, "request without an answer");
        if (!fails && !Rejects(batch))
        {
            TryStore(batch, "request");
            return;
        }

        met.Add(PresentFault == Fault.Refusing ? Situation.RefusedRecord : Situation.FailedRequest);
        trace.Add($"receiver: fails {Describe(batch)}");
        throw new HttpRequestException($"The receiver has the fault {PresentFault}.");
    }

    /// <summary>Lets all requests arrive that are on their way. Returns true if one of them was stored.</summary>
    public bool StoreLateRequests()
    {
        var hasStored = false;
        while (_late.Count > 0)
            hasStored |= StoreLateRequest();
        return hasStored;
    }

    public Dictionary<string, Ticket> TicketsOf(string tenant, string subscription) =>
        CopyOf(tenant, Release.Prefix, subscription).Tickets.ToDictionary(pair => pair.Key, pair => pair.Value.Ticket);

    private static string Describe(RecordBatch<Ticket> batch)
    {
        var keys = batch.Records.Select(record => record.Key).Concat(batch.DeletedKeys.Select(key => $"no {key}"));
        var drop = batch.DropBelowVersion is { } version ? $", drop below {version}" : "";
        return $"{batch.Subscription} of {batch.Tenant}, version {batch.Version}{drop} [ {string.Join(' ', keys)} ]";
    }

    private bool Rejects(RecordBatch<Ticket> batch) =>
        PresentFault == Fault.Away || (PresentFault == Fault.Refusing && batch.Records.Any(record => record.Value.Serial % 16 == 0));

    private bool StoreLateRequest()
    {
        var place = random.Next(_late.Count);
        var batch = _late[place];
        _late.RemoveAt(place);
        return !Rejects(batch) && TryStore(batch, "late request");
    }

    /// <summary>Returns false if the batch is below the highest version of its copy.</summary>
    private bool TryStore(RecordBatch<Ticket> batch, string kind)
    {
        var copy = CopyOf(batch.Tenant, batch.Prefix, batch.Subscription);
        var isIgnored = batch.Version < copy.HighestVersion;
        trace.Add($"receiver: {(isIgnored ? "ignores" : "stores")} the {kind} {Describe(batch)}");
        if (isIgnored)
        {
            met.Add(Situation.IgnoredRequest);
            return false;
        }

        copy.HighestVersion = batch.Version;
        foreach (var record in batch.Records)
            copy.Tickets[record.Key] = (record.Value, batch.Version);
        foreach (var key in batch.DeletedKeys)
            copy.Tickets.Remove(key);
        if (batch.DropBelowVersion is { } version)
            copy.Tickets = copy.Tickets.Where(pair => pair.Value.Version >= version).ToDictionary();
        return true;
    }

    private Copy CopyOf(string tenant, string prefix, string subscription)
    {
        var name = (tenant, prefix, subscription);
        return _copies.TryGetValue(name, out var copy) ? copy : _copies[name] = new Copy();
    }

    private sealed class Copy
    {
        public long HighestVersion { get; set; }

        public Dictionary<string, (Ticket Ticket, long Version)> Tickets { get; set; } = [];
    }
}
