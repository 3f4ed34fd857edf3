using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;

namespace RaftKv.Consensus.Tenants;

/// <summary>A tenant's router, as a caller sees it whose token was checked once. It has no state of its own. Thread-safe.</summary>
/// <remarks>Invariant: the caller never reaches a later tenant with the same name (TenantRouterTests, TenantCommandTests).</remarks>
internal sealed class AdmittedRouter(TenantRouter router, uint id) : IKeyRouter
{
    private static readonly RouteTable Dropped = new();

    /// <summary>The <see cref="TenantRecord.Id"/> of the tenant that has admitted the caller.</summary>
    public uint Id => id;

    public int Partitions => Table.Slots.Count;

    public KeyLayout? Layout => Table.Layout;

    public (RequestMemory? Memory, string Tenant) Account => router.Account;

    private TenantRouter Router => router;

    private RouteTable Table => router.Table is var table && table.Layout?.Tenant == id ? table : Dropped;

    public bool IsSameTenant(IKeyRouter other) => other is AdmittedRouter admitted && admitted.Router == router && admitted.Id == id;

    public ulong HashOf(ReadOnlySpan<byte> key) => router.HashOf(key);

    public PartitionRoute RouteOf(ulong hash) => Table.SlotOf(hash).Route;

    public PartitionRoute RouteOfPartition(int index) => Table.RouteOfPartition(index);

    public bool TrySubmit(Operation operation) => router.TrySubmit(operation);

    public bool TryReroute(Operation operation) => router.TryReroute(operation);

    public void Refresh(long deadline, Action<(string Reason, bool HasNoTenant)?> refreshed) =>
        router.Refresh(deadline, failure => refreshed(failure is null && Table == Dropped ? ($"tenant {router.Label} was dropped", true) : failure));
}
