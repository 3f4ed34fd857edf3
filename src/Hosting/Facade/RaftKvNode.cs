using System.Reflection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <summary>
/// A node of a cluster, inside this process. <see cref="StartAsync"/> returns a running node.
/// <see cref="RaftKvServiceCollectionExtensions"/> registers a node that starts with the application.
/// Thread-safe.
/// </summary>
public sealed class RaftKvNode : IAsyncDisposable, IDisposable
{
    /// <summary>Creates a node that does not run yet.</summary>
    /// <param name="options">Options of the node.</param>
    /// <param name="time">The <see cref="Requests.ClientClock.Application"/> of its tenants; null for the system's clock.</param>
    /// <param name="files">File system of the node; null for the real one.</param>
    /// <param name="starter">See <see cref="NodeLifecycle.Starter"/>.</param>
    /// <exception cref="ArgumentException">An option is not allowed.</exception>
    internal RaftKvNode(
        RaftKvOptions options, TimeProvider? time = null, IFileSystem? files = null, Func<ILoggerFactory, Task<OpenNode>>? starter = null)
        : this(new NodeLifecycle(Validated(options), time, files) { Starter = starter })
    {
    }

    private RaftKvNode(NodeLifecycle lifecycle)
    {
        Lifecycle = lifecycle;
        Parts = lifecycle.Parts;
        DefaultTenant = new Tenant(Parts.DefaultClient);
        Tenants = new TenantDirectory(Parts.Tenants);
    }

    /// <summary>
    /// Creates a node for a service provider. A wrong option is reported when the host starts the node: an exception
    /// during the construction of services would leave the host unable to stop in order.
    /// </summary>
    internal static RaftKvNode ForHost(IOptions<RaftKvOptions> options)
    {
        try
        {
            return new RaftKvNode(options.Value);
        }
        catch (Exception e) when ((e is TargetInvocationException ? e.InnerException : e) is ArgumentException refusal)
        {
            // The binder of configurations wraps exceptions of setters.
            return new RaftKvNode(new NodeLifecycle(new RaftKvOptions()) { Refusal = refusal });
        }
    }

    /// <summary>Name of this node.</summary>
    public string Name => Options.NodeName;

    /// <summary>Options of this node: a copy of the options that it was created with.</summary>
    public RaftKvOptions Options => Parts.Options;

    /// <summary>The default tenant. It always exists.</summary>
    public Tenant DefaultTenant { get; }

    /// <summary>Creates, changes, lists and drops the cluster's other tenants.</summary>
    public TenantDirectory Tenants { get; }

    /// <summary>Lists, drains and removes the cluster's members.</summary>
    public MemberDirectory Members => Parts.Members;

    /// <summary>Lists, adds, weighs and removes the cluster's data groups.</summary>
    public GroupCatalogue Groups => Parts.Groups;

    /// <summary>Lists unfinished transactions over several groups, and returns the outcome of others.</summary>
    public TransactionDirectory Transactions => Parts.Transactions;

    /// <summary>The parts that exist from the node's creation on.</summary>
    internal NodeParts Parts { get; }

    /// <summary>Starts and stops the node.</summary>
    internal NodeLifecycle Lifecycle { get; }

    internal uint DefaultGroup => Parts.DefaultGroup;

    internal IKeyRouter DefaultKeys => Parts.DefaultKeys;

    internal TenantLimiters Limiters => Parts.Limiters;

    internal NodeMetrics Metrics => Parts.Metrics;

    internal LockRenewer Renewer => Parts.Renewer;

    internal AnnouncedCommands Commands => Parts.Commands;

    internal AuditTrail Audit => Parts.Audit;

    internal PortSlot Port => Parts.Port;

    internal IOperationExecutor Executor => Parts.Executor;

    internal IKeyRouter RoutesOf(string name, TenantRecord record, ulong revision) => Parts.Routers.Admit(name, record, revision);

    /// <inheritdoc cref="NodeLifecycle.Running"/>
    internal RunningNode Running => Lifecycle.Running;

    /// <inheritdoc cref="RunningNode.Runtime"/>
    internal NodeRuntime Runtime => Running.Runtime;

    /// <inheritdoc cref="NodeBackups.Cuts"/>
    internal IClusterCuts Cuts => Parts.Backups.Cuts;

    /// <inheritdoc cref="RunningNode.Failovers"/>
    internal FailoverDirectory Failovers => Running.Failovers;

    /// <inheritdoc cref="RunningNode.Encryption"/>
    internal NodeEncryption Encryption => Running.Encryption;

    /// <summary>True if this node serves linearizable reads and writes of all its groups.</summary>
    /// <remarks>
    /// The value becomes true after 250 ms without a problem, and false after 500 ms with one. A full disk, a failure and
    /// a stop count at once. A node that has replaced a member is not ready before the replicas of that member are replaced.
    /// After its start, the only member of a cluster usually needs no such delay.
    /// </remarks>
    public bool IsReady => Lifecycle.IsReady;

    /// <summary>Completes when the node is ready for the first time; never if the node stops or fails before.</summary>
    /// <remarks>A host starts its node in <c>Run</c>. Code that awaits this task before that waits for ever.</remarks>
    public Task FirstReady => Lifecycle.FirstReady;

    /// <summary>
    /// Completes with the reason if the node fails: a disk error, a broken invariant, or a refusal by its peers. The node
    /// then serves no requests.
    /// </summary>
    public Task<string> Failure => Lifecycle.Failure;

    /// <summary>
    /// Starts a node: opens and recovers its data directory, listens for its peers and connects to them. Returns when the
    /// node accepts requests. Groups can still be without a leader: await <see cref="FirstReady"/>, so that the first requests
    /// do not spend their timeout on the election.
    /// </summary>
    /// <remarks>
    /// With a DNS name or a list in <see cref="RaftKvOptions.Join"/>, the start of a new node returns when the node has a cluster. So start
    /// all nodes of a new cluster before you await one of them. The same holds with <see cref="RaftKvOptions.RestoreFrom"/>.
    /// </remarks>
    /// <exception cref="ArgumentException">An option is not allowed.</exception>
    /// <exception cref="RaftKvStartException">The data directory is damaged, in use or of another node, or the port is in
    /// use.</exception>
    public static async Task<RaftKvNode> StartAsync(
        RaftKvOptions options, ILoggerFactory? loggers = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(options);
        var node = new RaftKvNode(options);
        try
        {
            await node.Lifecycle.OpenAsync(loggers ?? NullLoggerFactory.Instance, cancellationToken).ConfigureAwait(false);
            return node;
        }
        catch when (node.Lifecycle.HasStarted)
        {
            await node.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Returns the cluster as this node sees it. Before the start, the description has the configured members only.
    /// </summary>
    public ClusterDescription Describe() => Lifecycle.Describe();

    /// <summary>
    /// Skips a log entry that a defect keeps all replicas of a group from applying, so that the group continues. The
    /// entry then has no effect on any replica.
    /// </summary>
    /// <remarks>
    /// A replica that is down cannot be asked. If it has applied the entry, it has another state, and halts when it returns.
    /// Works on any node.
    /// </remarks>
    /// <param name="group">Number of the group, from 1.</param>
    /// <param name="index">Log index of the entry: <see cref="GroupDescription.HaltedAt"/>.</param>
    /// <param name="cancellationToken">Ends the wait. The entry can still be skipped.</param>
    /// <returns>False if a running replica of the group did not halt at this entry. Nothing was changed.</returns>
    /// <exception cref="UnavailableException">The group does not exist or had no leader in time, or a replica did not answer.</exception>
    /// <exception cref="OutcomeUnknownException">The leader did not answer in time. The call can be repeated safely.</exception>
    public Task<bool> SkipEntryAsync(uint group, ulong index, CancellationToken cancellationToken = default) =>
        Parts.Skipper.SkipAsync(group, index, cancellationToken);

    /// <summary>Restores tenants from a backup, while other tenants are in use.</summary>
    /// <remarks>
    /// The tenants appear together when all of their keys are in the cluster and equal the backup. Until then, requests for a default tenant
    /// that is restored are refused. If the call fails or is cancelled, nothing is left; a node that stops meanwhile leaves the removal to the
    /// other ones. Revisions and fencing tokens are above all earlier ones. Locks, leases and keys that depend on them are not restored.
    /// </remarks>
    /// <param name="backup">A full backup. It is read once, from front to back, and stays open.</param>
    /// <param name="options">Tenants to restore; null for all.</param>
    /// <param name="cancellationToken">Cancels the restore.</param>
    /// <exception cref="RestoreException">The backup is damaged or does not fit, or a group did not answer. Nothing was restored.</exception>
    /// <exception cref="TenantExistsException">A tenant exists already. Nothing was restored.</exception>
    /// <exception cref="ArgumentException">The options have a time or a cluster, which only a directory can obey.</exception>
    public Task<RestoreReport> RestoreAsync(Stream backup, RestoreOptions? options = null, CancellationToken cancellationToken = default) =>
        Parts.Backups.RestoreAsync(backup, options, cancellationToken);

    /// <summary>Restores tenants from the newest restore point of a path, or from the one that <see cref="RestoreOptions.At"/> chooses.</summary>
    /// <remarks>
    /// If a damaged or unreadable file may have that restore point, the call takes no earlier one. See also
    /// <see cref="RestoreAsync(Stream, RestoreOptions, CancellationToken)"/>.
    /// </remarks>
    /// <param name="path">A file with a full backup, a directory with backups, or an archive.</param>
    /// <param name="options">Time and tenants to restore; null for the newest state of all tenants.</param>
    /// <param name="cancellationToken">Cancels the restore.</param>
    /// <exception cref="RestoreException">The backup is missing or damaged or does not fit, or a group did not answer. Nothing was
    /// restored.</exception>
    /// <exception cref="TenantExistsException">A tenant exists already. Nothing was restored.</exception>
    public Task<RestoreReport> RestoreAsync(string path, RestoreOptions? options = null, CancellationToken cancellationToken = default) =>
        Parts.Backups.RestoreAsync(path, options, cancellationToken);

    /// <summary>
    /// Writes a backup of the whole cluster to a stream: the data of all tenants as of one moment. Clients go on reading and writing, and the
    /// writes at this moment wait for some milliseconds.
    /// </summary>
    /// <remarks><c>raftkv restore</c> reads it. A backup that fails ends with the reason, and is never taken for a complete one.</remarks>
    /// <param name="destination">Gets the backup. It stays open.</param>
    /// <param name="options">Options; null for the defaults.</param>
    /// <param name="cancellationToken">Ends the backup.</param>
    /// <exception cref="Tenants.UnknownTenantException">A tenant of the options does not exist. Nothing was written.</exception>
    /// <exception cref="UnavailableException">The node has not started, or has stopped.</exception>
    /// <exception cref="RaftKvException">The data cannot be read, for example because a group has no leader. The message says why.</exception>
    public Task<BackupResult> BackupAsync(Stream destination, BackupOptions? options = null, CancellationToken cancellationToken = default) =>
        Parts.Backups.BackupAsync(destination, options, cancellationToken);

    /// <summary>
    /// Writes a backup of the whole cluster to a new file in a directory, see <see cref="BackupAsync(Stream, BackupOptions, CancellationToken)"/>.
    /// The file appears when it is complete and durable.
    /// </summary>
    /// <param name="directory">The directory, created if missing. It can have any number of backups.</param>
    /// <param name="options">Options; null for the defaults.</param>
    /// <param name="cancellationToken">Ends the backup.</param>
    /// <returns>The backup, with the path of its file.</returns>
    /// <exception cref="Tenants.UnknownTenantException">A tenant of the options does not exist.</exception>
    /// <exception cref="UnavailableException">The node has not started, or has stopped.</exception>
    /// <exception cref="RaftKvException">The data cannot be read, for example because a group has no leader. The message says why.</exception>
    /// <exception cref="IOException">The disk is full, or has failed.</exception>
    public Task<BackupResult> BackupAsync(string directory, BackupOptions? options = null, CancellationToken cancellationToken = default) =>
        Parts.Backups.BackupAsync(directory, options, cancellationToken);

    /// <summary>Returns whether this node is ready, and the reasons if it is not.</summary>
    public ReadinessDescription DescribeReadiness() => Lifecycle.DescribeReadiness();

    /// <summary>
    /// Transfers this node's leaderships to other nodes, within two seconds. The node still serves requests, through the
    /// new leaders. Call it before a stop, so that clients notice nothing.
    /// </summary>
    public Task TransferLeadershipsAsync() => Lifecycle.TransferLeadershipsAsync();

    /// <summary>
    /// Stops the node: transfers leaderships, refuses new requests, waits up to two seconds for requests under way, and
    /// closes the files.
    /// </summary>
    /// <remarks>
    /// A node that is starting stops after its start. Later calls wait for the first one. Operations on a stopped node
    /// end with <see cref="UnavailableException"/>, until the node is disposed.
    /// </remarks>
    /// <exception cref="OperationCanceledException">The token fired. The node still stops.</exception>
    public Task StopAsync(CancellationToken cancellationToken = default) => Lifecycle.StopAsync(cancellationToken);

    /// <summary>Stops the node, see <see cref="StopAsync"/>. Later operations end with <see cref="ObjectDisposedException"/>.</summary>
    public ValueTask DisposeAsync() => Lifecycle.DisposeAsync();

    /// <summary>Stops the node and blocks until it has stopped. See <see cref="DisposeAsync"/>.</summary>
    public void Dispose() => Lifecycle.Dispose();

    private static RaftKvOptions Validated(RaftKvOptions options)
    {
        options.Validate();
        return options;
    }
}
