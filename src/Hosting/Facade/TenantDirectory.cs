using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;

namespace RaftKv.Hosting.Tenants;

/// <summary>Creates, lists, changes and drops the cluster's tenants. Works on any node, and in a client. Thread-safe.</summary>
/// <remarks>
/// <para>Names have 1 to 64 characters of A-Z a-z 0-9 _ . -. The tenant <c>default</c> always exists. It can have tokens,
/// a weight and limits for each node, but no quota of keys and bytes.</para>
/// <para>The meta group stores the catalogue of tenants. A change is written to the catalogue first, with a note that
/// lists the groups to inform. If a node stops before it has informed them, another node completes the change.</para>
/// <para>Each method can throw an <see cref="UnavailableException"/> if a group has no leader in time, and an
/// <see cref="OutcomeUnknownException"/> if it does not answer. Repeated calls are safe.</para>
/// </remarks>
public sealed partial class TenantDirectory
{
    private readonly ITenantOperations _operations;

    internal TenantDirectory(TenantParts parts)
    {
        Parts = parts;
        _operations = parts.Clients.Remote ?? new LocalTenantOperations(parts);
        Schemas?.ReadQuotas = ReadQuotasAsync;
    }

    /// <summary>Creates a directory on an executor without a node.</summary>
    internal TenantDirectory(
        IOperationExecutor executor, Func<HashRing?> ring, CommandLimits limits, TimeSpan timeout, TenantLimiters? limiters = null)
    {
        var catalogue = new Catalogue(executor, timeout);
        Parts = new TenantParts(catalogue, new TenantClients(catalogue, limits, limiters), ring, audit: null);
        _operations = new LocalTenantOperations(Parts);
    }

    internal TenantParts Parts { get; }

    internal RequestMemory Memory => Parts.Clients.Routers.Memory;

    /// <summary>True if a text can be the name of a tenant.</summary>
    public static bool IsName(string? name) => RaftKvOptions.IsName(name);

    /// <summary>
    /// Returns a tenant to read and write its keys. Sends no request. If the tenant does not exist, its operations end
    /// with <see cref="UnavailableException"/>.
    /// </summary>
    /// <remarks>Each call goes to the tenant that has the name then. A running transaction, scan or lock stays with its tenant.</remarks>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    public Tenant Open(string name) => new(Parts.Clients.Open(name));

    /// <summary>Creates a tenant with the declared indexes. After the call, every node accepts requests for it.</summary>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    /// <exception cref="TenantExistsException">The tenant exists.</exception>
    /// <exception cref="UnavailableException">The tenant is being restored from a backup, or a group has no leader.</exception>
    public async Task<Tenant> CreateAsync(string name, TenantSettings? settings = null, CancellationToken cancellationToken = default)
    {
        await _operations.CreateAsync(name, settings, cancellationToken).ConfigureAwait(false);
        var tenant = Open(name);
        await Task.WhenAll((Schemas?.Declared ?? []).Select(set => set.TryApplyAsync(tenant.Client, cancellationToken))).ConfigureAwait(false);
        return tenant;
    }

    /// <summary>Lists the tenants in the order of their names, the default one first.</summary>
    public IAsyncEnumerable<TenantDescription> ListAsync(CancellationToken cancellationToken = default) =>
        _operations.ListAsync(cancellationToken);

    /// <summary>Returns the settings and the usage of a tenant.</summary>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    public Task<TenantDescription> DescribeAsync(string name, CancellationToken cancellationToken = default) =>
        _operations.DescribeAsync(name, cancellationToken);

    /// <summary>Changes the settings of a tenant.</summary>
    /// <remarks>
    /// A tenant above a lowered quota keeps its keys, but cannot grow. More partitions come from the split of existing
    /// ones, one after the other, while clients use them. <see cref="ListMovesAsync"/> returns the progress,
    /// <see cref="DescribeAsync"/> the present number. With several partitions, the keys of a custom command need the same {tag}, and so
    /// do a key and its lease. The number can never be reduced again.
    /// </remarks>
    /// <param name="name">Name of the tenant.</param>
    /// <param name="change">Returns the new settings for the present ones. It is called again if the settings change concurrently.</param>
    /// <param name="cancellationToken">Ends the wait. The change can still be made.</param>
    /// <exception cref="ArgumentException">The name is not allowed, <see cref="TenantSettings.Partitions"/> is lower than
    /// before, or the change gives the default tenant a quota or several partitions.</exception>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    public Task AlterAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken = default) =>
        _operations.AlterAsync(name, change, cancellationToken);

    /// <summary>
    /// Drops a tenant with all its keys. The time does not depend on the number of keys. Their space is freed in the
    /// background. Returns false if the tenant does not exist.
    /// </summary>
    /// <exception cref="ArgumentException">The name is not allowed, or is that of the default tenant.</exception>
    public Task<bool> DropAsync(string name, CancellationToken cancellationToken = default)
    {
        Schemas?.ForgetTenant(name);
        return _operations.DropAsync(name, cancellationToken);
    }

    /// <summary>
    /// Creates another token that gives access to a tenant over the network, and returns it. The cluster stores its hash
    /// only.
    /// </summary>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    /// <exception cref="ArgumentException">The tenant has 100 tokens.</exception>
    public Task<string> CreateTokenAsync(string name, CancellationToken cancellationToken = default) =>
        _operations.CreateTokenAsync(name, cancellationToken);

    /// <summary>Revokes all tokens of a tenant, also those with a name. Servers disconnect their clients.</summary>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    public Task RevokeTokensAsync(string name, CancellationToken cancellationToken = default) =>
        _operations.RevokeTokensAsync(name, cancellationToken);

    /// <summary>
    /// Moves a partition of a tenant to another group while clients use it, and pins it there. Without a group, the
    /// partition moves to the group that the ring names. Returns when the move is complete.
    /// </summary>
    /// <remarks>
    /// Requests for the partition wait at the end, while its last changes and up to 4 MiB of history for watches are
    /// sent. On a slow network that can take seconds. A partition that moves can be sent to another
    /// group. Name its present group to take back a move or a split that waits for a group without a leader. While a
    /// partition of a tenant is pinned, the tenant's Redis databases stay in their groups too.
    /// </remarks>
    /// <inheritdoc cref="BeginMoveAsync"/>
    public Task MoveAsync(string name, int partition, uint? group, CancellationToken cancellationToken = default) =>
        _operations.MoveAsync(name, partition, group, cancellationToken);

    /// <summary>Starts to move a partition. <see cref="ListMovesAsync"/> returns the progress. See <see cref="MoveAsync"/>.</summary>
    /// <param name="name">Name of the tenant, or of one of its Redis databases as <see cref="ListMovesAsync"/> returns it.</param>
    /// <param name="partition">Index of the partition in the tenant, from 0.</param>
    /// <param name="group">Number of the new group; null for the group that the ring names.</param>
    /// <param name="dryRun">True to return the move without starting it.</param>
    /// <param name="cancellationToken">Ends the wait. The partition can still move.</param>
    /// <returns>The move. If both groups are the same, the partition is there already. See also
    /// <see cref="PartitionMoveDescription.IsTakenBack"/>.</returns>
    /// <exception cref="ArgumentException">The name is not allowed or is that of the default tenant, or the partition or
    /// the group does not exist.</exception>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    /// <exception cref="GroupChangeException">The partition is being split and cannot move, or its group has given it
    /// up already. <see cref="MoveAsync"/> also throws it if the group does not answer, or if the partition went to
    /// another group.</exception>
    public Task<PartitionMoveDescription> BeginMoveAsync(
        string name, int partition, uint? group, bool dryRun = false, CancellationToken cancellationToken = default) =>
        _operations.BeginMoveAsync(name, partition, group, dryRun, cancellationToken);

    /// <summary>Lists the partitions that are on their way to another group.</summary>
    public IAsyncEnumerable<PartitionMoveDescription> ListMovesAsync(CancellationToken cancellationToken = default) =>
        _operations.ListMovesAsync(cancellationToken);

    internal Task<TenantOrigins> ReadOriginsAsync(CancellationToken cancellationToken) => TenantOrigins.ReadAsync(Parts.Catalogue, cancellationToken);

    /// <inheritdoc cref="TenantAdministration.OpenOrCreate"/>
    internal Tenant OpenOrCreate(string name, TenantSettings? settings) => new(Parts.Administration.OpenOrCreate(name, settings));

    /// <inheritdoc cref="TenantClients.OpenWithoutQuota"/>
    internal Tenant OpenWithoutQuota(string name, TimeSpan leastTimeout) => new(Parts.Clients.OpenWithoutQuota(name, leastTimeout));

    /// <inheritdoc cref="TenantDatabases.RoutesOfDatabase"/>
    internal IKeyRouter RoutesOfDatabase(string tenant, uint id, int database) => Parts.Databases.RoutesOfDatabase(tenant, id, database);

    /// <inheritdoc cref="TenantReads.ReadLocalRecordAsync"/>
    internal Task<TenantRecord?> ReadLocalRecordAsync(string name, CancellationToken cancellationToken) =>
        Parts.Catalogue.ReadLocalRecordAsync(name, cancellationToken);
}
