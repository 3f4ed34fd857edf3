using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Export;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness.Scheduling;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A condition under which a call may fail.</summary>
internal enum Trouble
{
    Outage,
    Throttled,
    Full,

    /// <summary>The tenant of the users has a quota of bytes.</summary>
    FullAccounts,
    MissingIndexes,

    /// <summary>A procedure writes or moves many records.</summary>
    BulkWrites,

    /// <summary>Some partitions are empty and others not.</summary>
    Flushing,
    RollingBack,
}

/// <summary>Knows when each <see cref="Trouble"/> has lasted, and thus whether a failure has a cause.</summary>
internal sealed class Troubles(Scheduler scheduler)
{
    private readonly List<Trouble> _present = [];
    private readonly Dictionary<Trouble, long> _endedAt = [];

    /// <summary>True once a release writes the status as text. Its index can then refuse a reader until the records have one form.</summary>
    public bool HasTwoForms { get; set; }

    public async Task DuringAsync(Trouble trouble, Func<Task> work)
    {
        _present.Add(trouble);
        await work();
        _present.Remove(trouble);
        // Clients reconnect with a delay, and a quota changes within about a second.
        _endedAt[trouble] = scheduler.Now + (trouble is Trouble.Outage or Trouble.Throttled or Trouble.Full or Trouble.FullAccounts ? 2 * Second : 0);
    }

    public bool HasLasted(long since, params Trouble[] anyOf) =>
        anyOf.Any(trouble => _present.Contains(trouble) || _endedAt.GetValueOrDefault(trouble, -1) >= since);

    public bool Explain(Exception failure, long since) => failure switch
    {
        ImportException import => Explain(import.Cause, since),
        QuotaExceededException quota => HasLasted(since, quota.Quota == TenantQuota.Operations ? Trouble.Throttled : Trouble.Full),
        // After a write of another release or an import, the library compares the records with the converter of release 2 again.
        IndexNotReadyException { Index: "status" } when HasTwoForms || HasLasted(since, Trouble.Throttled) => true,
        IndexNotReadyException => HasLasted(since, Trouble.MissingIndexes),
        // A continuation ends with its index.
        ArgumentException when failure.Message.StartsWith("Continuation", StringComparison.Ordinal) => HasLasted(since, Trouble.MissingIndexes),
        TransactionConflictException => HasLasted(since, Trouble.Outage, Trouble.Throttled, Trouble.BulkWrites),
        // A restore holds its tenant, also for a while after its node has died.
        RestoreException when failure.Message.StartsWith("Another restore", StringComparison.Ordinal) =>
            HasLasted(Math.Max(0, since - (30 * Second)), Trouble.Outage),
        UnavailableException when failure.Message.Contains("is being restored from a backup; try", StringComparison.Ordinal) =>
            HasLasted(since, Trouble.RollingBack),
        UnavailableException or OutcomeUnknownException or CutException => HasLasted(since, Trouble.Outage),
        _ => false,
    };
}
