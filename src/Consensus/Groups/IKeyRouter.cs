using RaftKv.Engine.Budgets;

namespace RaftKv.Consensus.Groups;

/// <summary>
/// Finds the partitions and groups of a tenant's keys. Embedded and Redis requests use the same router. Thread-safe.
/// </summary>
/// <remarks>Invariant: a look-up never allocates (TenantTests) and never blocks, because every request needs one.</remarks>
public interface IKeyRouter
{
    /// <summary>
    /// Number of the tenant's partitions. A request without a key concerns all of them. 1 until the tenant is known.
    /// </summary>
    int Partitions { get; }

    /// <summary>
    /// Division of the keys among the partitions. Scans use it to notice that a partition was divided. Null until the
    /// tenant is known.
    /// </summary>
    KeyLayout? Layout { get; }

    /// <summary>True if the router leads to a later tenant of the same name. Keys that are apart now can be in one partition of that one.</summary>
    bool FollowsName => false;

    /// <summary>True if the router has no routes, and a successful <see cref="Refresh"/> can leave it so: a reader creates no database.</summary>
    bool MayBeMissing => false;

    /// <summary>The router that all callers of the tenant's name share.</summary>
    IKeyRouter ByName => this;

    /// <summary>The memory that counts the router's operations, and the name of their tenant; default if they have no limit.</summary>
    (RequestMemory? Memory, string Tenant) Account => default;

    /// <summary>
    /// True if another router belongs to the same name on the same node. Operations of one can then use the other.
    /// </summary>
    bool IsSameTenant(IKeyRouter other) => ReferenceEquals(ByName, other?.ByName);

    /// <summary>Called with the id of a tenant that has answered an operation of this router, or may have applied it.</summary>
    void OnReached(uint tenant)
    {
    }

    /// <summary>Returns the hash of a key. It decides the key's partition.</summary>
    ulong HashOf(ReadOnlySpan<byte> key);

    /// <summary>Returns the current route of a hash; <see cref="PartitionRoute.Unknown"/> until the tenant is known.</summary>
    PartitionRoute RouteOf(ulong hash);

    /// <summary>Returns the route of a partition by its index, 0 to <see cref="Partitions"/> - 1.</summary>
    PartitionRoute RouteOfPartition(int index);

    /// <summary>
    /// Takes over a new operation, and submits it behind the earlier ones for its partition. False if the executor can run it as addressed.
    /// </summary>
    bool TrySubmit(Operation operation) => false;

    /// <summary>Like <see cref="TrySubmit"/>, for a transaction that has other routers too.</summary>
    bool TrySubmitWithOthers(Operation operation) => false;

    /// <summary>
    /// Takes over an operation whose group does not hold its partition. Finds the partition and submits the operation
    /// again, or ends it with the reason. False if the partition cannot be anywhere else: the caller then gets the
    /// result as it is. Called on a shard's thread.
    /// </summary>
    bool TryReroute(Operation operation);

    /// <summary>
    /// Looks up the routes again, then calls <paramref name="refreshed"/> once, on any thread: with null after a
    /// success, else with the refusal. Routes that never change need no look-up.
    /// </summary>
    /// <param name="deadline">Monotonic nanoseconds after which the look-up is not repeated.</param>
    void Refresh(long deadline, Action<Refusal?> refreshed)
    {
        ArgumentNullException.ThrowIfNull(refreshed);
        refreshed(null);
    }
}
