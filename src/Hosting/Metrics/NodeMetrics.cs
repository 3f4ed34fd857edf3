using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Callbacks;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Metrics;

/// <summary>
/// The meter <c>RaftKv</c> of a node. Several nodes of a process have a meter each, with the node's name as its attribute. Thread-safe.
/// </summary>
internal sealed class NodeMetrics : IDisposable
{
    private volatile UsageReader? _usage;

    public NodeMetrics(string node)
    {
        Meter = new Meter(new MeterOptions("RaftKv") { Version = PeerVersions.Program, Tags = [new("raftkv.node", node)] });
        (Instruments, Requests) = (new NodeInstruments(Meter), new RequestMetrics(Meter));
        Load = new LoadExchange(node, Requests, Ambient.Time);
    }

    public Meter Meter { get; }

    /// <summary>The load of all nodes. Each node takes part, also one that serves no console.</summary>
    public LoadExchange Load { get; }

    /// <summary>Instruments of the shards and the log.</summary>
    public NodeInstruments Instruments { get; }

    /// <summary>Instruments for calls and requests.</summary>
    public RequestMetrics Requests { get; }

    /// <summary>
    /// Ends of the validity of certificates, by their use: "peers" between nodes, "clients" for clients. Without a certificate, the
    /// function returns null.
    /// </summary>
    public ConcurrentDictionary<string, Func<DateTimeOffset?>> Certificates { get; } = new();

    /// <summary>Adds the instruments that read the state of a running node. They cost nothing until a listener reads them.</summary>
    public void Observe(NodeRuntime runtime, ulong self, UsageReader usage, IFileSystem files, string directory)
    {
        _usage = usage;
        Meter.CreateObservableCounter(
            "raftkv.telemetry.dropped", static () => ListenerQueue.Dropped, "{item}",
            "Measurements and spans of this process that were dropped, because a listener was too slow.");
        Load.Broadcast = runtime.Messages.Broadcast;
        Load.MeasureDisk = () => new Capacity(files.FreeBytes(directory), SizeOfDisk(directory)) is ( < long.MaxValue, < long.MaxValue) disk
            ? disk : null;
        runtime.Messages.BroadcastReceived = message => Load.TryReceive(message);
        Instruments.Groups = () => runtime.Views.Where(v => v.HasReplica).Select(v => v.Group);
        ObserveGroups("raftkv.group.has_leader", null, "1 if this node knows the leader of the group, otherwise 0.", v => v.Leader != 0 ? 1 : 0);
        ObserveGroups(
            "raftkv.apply.lag", "{entry}", "Entries that are committed and not yet applied on this node.",
            v => Math.Max(0, (long)v.CommitIndex - (long)v.AppliedIndex));
        Observe(
            "raftkv.replica.lag", "{entry}", "Committed entries that another voter lacks, as the group's leader knows.",
            () => runtime.Views.SelectMany(v => v.Lags.Select(l =>
                new Measurement<long>(l.Entries, NodeInstruments.TagOf(v.Group), Tag("raftkv.replica", runtime.Members.NameOf(l.Node))))));
        Observe(
            "raftkv.replica.halted", null, "1 if this node's replica of the group has halted, otherwise 0.",
            () => runtime.Views.Where(v => v.HasReplica).Select(v => v.HaltCause is { } cause
                ? new Measurement<long>(1, NodeInstruments.TagOf(v.Group), Tag("raftkv.cause", cause))
                : new Measurement<long>(0, NodeInstruments.TagOf(v.Group))));
        ObserveGroups("raftkv.store.bytes", "By", "Bytes of keys and values in this node's replica of the group.", v => v.Bytes);
        Observe(
            "raftkv.peer.connected", null, "1 while the connection to the other node stands, otherwise 0.",
            () => runtime.Members.Members.Where(m => m.Number != self)
                .Select(m => new Measurement<long>(runtime.IsConnected(m.Number) ? 1 : 0, Tag("raftkv.peer", m.Name))));
        Observe(
            "raftkv.certificate.expiry", "s", "Time until a certificate of this node expires; negative afterwards.",
            () => Certificates.Where(c => c.Value() is not null).Select(c =>
                new Measurement<long>((long)(c.Value()!.Value - Ambient.Time.GetUtcNow()).TotalSeconds, Tag("raftkv.certificate", c.Key))));
        Observe("raftkv.disk.free", "By", "Free space on the disk of the data directory.", () => Known(files.FreeBytes(directory)));
        Observe("raftkv.disk.size", "By", "Size of the disk of the data directory.", () => Known(SizeOfDisk(directory)));
        Observe(
            "raftkv.transactions.in_doubt", "{transaction}",
            "Transactions over several groups whose outcome a group that this node leads has not known for a second.",
            () => [new(usage.Latest.InDoubt)]);
        Observe(
            "raftkv.keys", "{key}", "Keys of this kind in the groups that this node leads.",
            () => usage.Latest.Counts.Keys.Select(k => new Measurement<long>(k.Count, Tag("raftkv.kind", k.Kind))));
        Observe(
            "raftkv.elements", "{element}",
            "Elements of large collections in the groups that this node leads. A member of a sorted set counts twice, and a "
            + "stream also counts its head, groups, consumers and pending entries. Those of a deleted key count until they are removed.",
            () => [new(usage.Latest.Counts.Elements)]);
        ObserveTenants("raftkv.tenant.keys", "{key}", "Keys of the tenant in the groups that this node leads.", t => [new(t.Keys, NameOf(t))]);
        ObserveTenants("raftkv.tenant.bytes", "By", "Bytes of its keys and values in these groups.", t => [new(t.Bytes, NameOf(t))]);
        ObserveTenants("raftkv.tenant.elements", "{element}", "Its elements that count against the quota.", t => [new(t.Elements, NameOf(t))]);
        ObserveTenants(
            "raftkv.tenant.limit", null, "Part of the tenant's quotas that belongs to these groups.",
            t => new (long Limit, string Of)[] { (t.MaxKeys, "keys"), (t.MaxBytes, "bytes"), (t.MaxElements, "elements") }
                .Where(quota => quota.Limit > 0)
                .Select(quota => new Measurement<long>(quota.Limit, NameOf(t), Tag("raftkv.quota", quota.Of))));

        void ObserveGroups(string name, string? unit, string description, Func<GroupView, long> read) =>
            Observe(
                name, unit, description,
                () => runtime.Views.Where(v => v.HasReplica).Select(v => new Measurement<long>(read(v), NodeInstruments.TagOf(v.Group))));

        void ObserveTenants(string name, string? unit, string description, Func<TenantUsage, IEnumerable<Measurement<long>>> read) =>
            Observe(name, unit, description, () => usage.Latest.Tenants.SelectMany(read));
    }

    /// <summary>Adds the instruments of backups.</summary>
    /// <param name="cluster">Returns the backups of the cluster; null if they are not known.</param>
    /// <param name="own">Returns age in seconds, length in bytes and failures of the node's archive; null without one.</param>
    public void ObserveBackups(Func<BackupDescription?> cluster, Func<(long Age, long Bytes, long Failures)?> own)
    {
        // A node that cannot read its archive counts from its own start, so a restart would end the alert.
        Observe("raftkv.backup.age", "s", "Time since the newest restore point of the node's archive, or of the cluster's if the node has none.",
            () => ValueOf(new[] { own()?.Age, cluster()?.ArchiveAgeSeconds }.Max()));
        Observe("raftkv.backup.newest.age", "s", "Time since the cluster's newest restore point, in an archive or outside.",
            () => ValueOf(cluster()?.AgeSeconds));
        Observe("raftkv.backup.bytes", "By", "Length of the backups in the node's archive.", () => ValueOf(own()?.Bytes));
        Meter.CreateObservableCounter(
            "raftkv.backup.failures", () => ValueOf(own()?.Failures), "{backup}", "Backups that could not be added to the node's archive.");

        static IEnumerable<Measurement<long>> ValueOf(long? value) => value is { } known ? [new(known)] : [];
    }

    /// <summary>Adds the instruments of the memory budget.</summary>
    public void Observe(MemoryBudget budget)
    {
        Observe("raftkv.memory.budget", "By", "Size of the node's memory budget.", () => [new(budget.Limit)]);
        Observe(
            "raftkv.memory.used", "By", "Memory that this part of the node takes from the budget.",
            () => MemoryDescription.Of(budget).Parts.Select(part => new Measurement<long>(part.Value, Tag("raftkv.part", part.Key))));
        Observe(
            "raftkv.memory.headroom", "By", "Memory for further keys and elements, before the writes of the largest tenant are refused.",
            () => [new(MemoryDescription.Of(budget).HeadroomBytes)]);
    }

    /// <summary>Adds the instruments for the check of the stored data.</summary>
    public void Observe(Scrubber scrubber)
    {
        if (scrubber.BytesPerSecond == 0)
            return;
        Observe("raftkv.scrub.read", "By", "Bytes that the current pass over the stored data has read again.", () => [new(scrubber.Bytes)]);
        Observe(
            "raftkv.scrub.completed", "s", "End of the last complete pass, in seconds since 1970.",
            () => scrubber.CompletedAt == 0 ? [] : [new(scrubber.CompletedAt)]);
        Observe(
            "raftkv.scrub.damaged", "{part}", "Damaged parts that the last pass has found.",
            () => [new(scrubber.DamagedLog, Tag("raftkv.part", "log")), new(scrubber.DamagedStores, Tag("raftkv.part", "store"))]);
    }

    /// <summary>Adds an instrument whose values are read when a listener asks.</summary>
    public void Observe(string name, string? unit, string description, Func<IEnumerable<Measurement<long>>> read) =>
        Meter.CreateObservableGauge(name, read, unit, description);

    /// <summary>
    /// Reads the values that need operations, within a time limit. Without this call, a report has the values of the report before.
    /// </summary>
    public async Task RefreshAsync(TimeSpan atMost)
    {
        if (_usage is { } usage)
            await usage.RefreshAsync().WaitAsync(atMost, Ambient.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public void Dispose()
    {
        ListenerQueue.Flush();
        Load.Stop();
        Meter.Dispose();
    }

    private static KeyValuePair<string, object?> NameOf(TenantUsage tenant) => Tag("db.namespace", tenant.Name);

    private static KeyValuePair<string, object?> Tag(string name, string value) => new(name, value);

    private static IEnumerable<Measurement<long>> Known(long bytes) => bytes == long.MaxValue ? [] : [new(bytes)];

    private static long SizeOfDisk(string directory)
    {
        try
        {
            return new DriveInfo(Path.GetFullPath(directory)).TotalSize;
        }
        catch (Exception e) when (e is IOException or ArgumentException or UnauthorizedAccessException)
        {
            return long.MaxValue;
        }
    }
}
