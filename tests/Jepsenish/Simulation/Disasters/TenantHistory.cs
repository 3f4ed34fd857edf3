using RaftKv.Hosting;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>Writes to a tenant through all lives of its cluster, and knows which writes must be stored and which may be.</summary>
internal sealed class TenantHistory(string name, Scheduler scheduler, Findings findings)
{
    private readonly List<Write> _writes = [];
    private Dictionary<Write, long> _stored = [];

    // The stored writes lie on top of one of these moments.
    private Moment[] _origins = [Moment.Empty with { ResumedAt = 0 }];
    private Warning _warning;
    private long _rolledBackAt;

    public string Name => name;

    public TenantFences Fences { get; } = new(name, findings);

    /// <summary>Writes new keys at once, and notes the outcome. Throws unless the write is acknowledged.</summary>
    public async Task WriteAsync(Tenant tenant, string caller, int keys)
    {
        var write = new Write(caller, [.. Enumerable.Range(0, keys).Select(i => $"w{_writes.Count}.{i}")], scheduler.Now);
        _writes.Add(write);
        try
        {
            await SendAsync(tenant, write.Keys);
            write.Ended = scheduler.Now;
            if (write.Began >= _rolledBackAt)
                _stored[write] = write.Ended;
        }
        catch (UnavailableException e)
        {
            (write.Ended, write.Refusal) = (scheduler.Now, e.Message);
            throw;
        }
    }

    /// <summary>Reads a key of the latest write that must be stored. Call it only while the tenant returns to no earlier moment.</summary>
    public async Task ReadAsync(Tenant tenant, string caller)
    {
        if (_writes.FindLast(_stored.ContainsKey) is { } write && await tenant.GetAsync(write.Keys[^1]) is null)
            findings.Add("stale read", $"{name}: {write} was acknowledged, and {caller} does not find it");
    }

    /// <summary>Describes data that was saved between a time and now.</summary>
    public Moment Capture(long from) => new(new(_stored), [.. Fences.Holders], from, scheduler.Now);

    /// <summary>Notes that the next cluster has one of these moments. Call it while no cluster serves.</summary>
    public void ReturnTo(IEnumerable<Moment> moments, Warning warning = Warning.None)
    {
        _origins = [.. moments.Select(moment => moment with { ResumedAt = Math.Min(moment.ResumedAt, scheduler.Now) })];
        (_stored, _warning) = ([], warning);
        Fences.Holders.Clear();
    }

    /// <summary>Notes the end of a rollback. It may have undone the writes that ran beside it.</summary>
    public void OnRolledBack(Moment backup, long began)
    {
        ReturnTo([backup with { ResumedAt = began }]);
        _rolledBackAt = scheduler.Now;
    }

    /// <summary>Judges the data while no caller writes. Later checks require the writes that this one has found.</summary>
    public async Task CheckAsync(Tenant tenant)
    {
        var keys = await tenant.TransactAsync(
            async transaction => await transaction.ScanAsync(KeyRange.Prefix("w")).Select(entry => entry.Name).ToHashSetAsync());
        var present = _writes.Where(write => !write.IsTorn && write.Keys.Any(keys.Contains)).ToHashSet();
        foreach (var write in present)
        {
            if (write.Refusal is not null)
                findings.Add("refused write", $"{name}: {write} is stored, but its answer was: {write.Refusal}");
            write.IsTorn = !write.Keys.All(keys.Contains);
            if (write.IsTorn && (_warning == Warning.None || _stored.ContainsKey(write)))
                findings.Add("torn transaction", $"{name}: of {write}, only {string.Join(' ', write.Keys.Where(keys.Contains))} is stored");
        }

        if (_stored.Keys.FirstOrDefault(write => !present.Contains(write)) is { } lost)
            findings.Add("lost write", $"{name}: {lost} was acknowledged, and is not stored");
        // With a warning, some partitions may be from before a rollback, and others from after it.
        var differences = _origins.Select(origin => origin.FindDifference(present, _warning)).ToList();
        if (!differences.Contains(null) && (_warning == Warning.None || _origins.Length == 1) && differences[0] is var (kind, detail))
            findings.Add(kind, $"{name}: {detail}");
        _stored = present.Where(write => !write.IsTorn).ToDictionary(write => write, write => Math.Min(write.Ended, scheduler.Now));
        (_origins, _warning) = ([Capture(scheduler.Now) with { ResumedAt = scheduler.Now }], Warning.None);
    }

    private static async Task SendAsync(Tenant tenant, string[] keys)
    {
        if (keys is [var single])
        {
            await tenant.PutAsync(single, "");
            return;
        }

        using var batch = tenant.CreateBatch();
        foreach (var key in keys)
            batch.Put(key, "");
        await tenant.BatchAsync(batch);
    }
}
