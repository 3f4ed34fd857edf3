using System.Diagnostics;
using System.Reflection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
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
    private readonly ArgumentException? _refusal;
    private readonly StartingExecutor _starting = new();

    // Holds the requests of the tenants until the start has ended, with its initial restore.
    private readonly StartingExecutor _restoring;
    private readonly TaskCompletionSource _restored = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly NodeLink _link = new();
    private readonly TaskCompletionSource<string> _failure = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _firstReady = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _searching = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _gate = new();
    private readonly Lazy<Task> _stopped;
    private Task? _opening;
    private volatile string _notStarted = "this node has not started yet";

    // Null before the start and after a failed one. It stays after a stop, for descriptions of the node.
    private volatile RunningNode? _running;

    /// <summary>Creates a node that does not run yet.</summary>
    /// <param name="options">Options of the node.</param>
    /// <param name="time">The <see cref="ClientClock.Application"/> of its tenants; null for the system's clock.</param>
    /// <exception cref="ArgumentException">An option is not allowed.</exception>
    internal RaftKvNode(RaftKvOptions options, TimeProvider? time = null)
        : this(Validated(options), time ?? TimeProvider.System, refusal: null)
    {
    }

    private RaftKvNode(RaftKvOptions options, TimeProvider time, ArgumentException? refusal)
    {
        _refusal = refusal;
        // The caller can change its options, or use them for another node.
        Options = options.Copy();
        _stopped = new Lazy<Task>(() => Task.Run(StopOnceAsync));
        var limits = new CommandLimits { MaxKeyBytes = Options.MaxKeyBytes, MaxValueBytes = Options.MaxValueBytes };
        Renewer = new LockRenewer(_starting);
        Commands = new AnnouncedCommands(Options.Commands, _link.Level);
        Metrics = new NodeMetrics(Options.NodeName);
        _restoring = Options.RestoreFrom is null ? _starting : new StartingExecutor("the cluster was restored", _starting);
        var context = new ClientContext(new ClientClock(time))
        {
            Metrics = Metrics.Requests,
            Commands = Commands,
            Level = _link.Level,
            Stopping = _stopping.Token,
        };
        DefaultTenant = new Tenant(_restoring, DefaultKeys, limits, Options.RequestTimeout, Limiters.Acquire(TenantRecord.Default), Renewer, context);
        Audit = NodeQueues.Of(context).Audit = new AuditTrail(_starting, Options.NodeName, Options.RequestTimeout, _stopping.Token);
        Tenants = new TenantDirectory(_starting, _link.FindRing, limits, Options.RequestTimeout, Limiters)
        {
            Audit = Audit,
            Context = context,
            Stopping = _stopping.Token,
            Restored = Options.RestoreFrom is null ? Task.CompletedTask : _restored.Task,
            AfterRestore = _restoring,
        };
        Members = new MemberDirectory(_starting, _link, Options, Audit);
        Groups = new GroupCatalogue(_starting, _link, Members, Tenants, Options.ReplicationFactor, Options.RequestTimeout, Audit);
        Transactions = new TransactionDirectory(_starting, Groups, Options.RequestTimeout);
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
            return new RaftKvNode(new RaftKvOptions(), TimeProvider.System, refusal);
        }
    }

    /// <summary>Name of this node.</summary>
    public string Name => Options.NodeName;

    /// <summary>Options of this node: a copy of the options that it was created with.</summary>
    public RaftKvOptions Options { get; }

    /// <summary>Group that holds the keys of the default tenant.</summary>
    internal uint DefaultGroup => DefaultKeys.RouteOfPartition(0).Group;

    /// <summary>Routes to the keys of the default tenant.</summary>
    internal IKeyRouter DefaultKeys { get; } = new FixedRoute(PartitionRoute.Default);

    /// <summary>The default tenant. It always exists.</summary>
    public Tenant DefaultTenant { get; }

    /// <summary>Creates, changes, lists and drops the cluster's other tenants.</summary>
    public TenantDirectory Tenants { get; }

    /// <summary>Lists, drains and removes the cluster's members.</summary>
    public MemberDirectory Members { get; }

    /// <summary>File system of the node. Tests replace it.</summary>
    internal IFileSystem Files { get; init; } = new PhysicalFileSystem();

    /// <summary>Opens and starts the parts of a node in memory; null for <see cref="NodeStarter.StartAsync"/>.</summary>
    internal Func<ILoggerFactory, Task<OpenNode>>? Starter { get; init; }

    /// <summary>Quotas of the tenants' operations and connections on this node.</summary>
    internal TenantLimiters Limiters { get; } = new(MonotonicClock.Instance);

    /// <summary>Instruments of the node.</summary>
    internal NodeMetrics Metrics { get; }

    /// <summary>Lists, adds, weighs and removes the cluster's data groups.</summary>
    public GroupCatalogue Groups { get; }

    /// <summary>Lists unfinished transactions over several groups, and returns the outcome of others.</summary>
    public TransactionDirectory Transactions { get; }

    /// <summary>Renews the locks of this node's callers.</summary>
    internal LockRenewer Renewer { get; }

    /// <summary>Custom commands of the cluster's members.</summary>
    internal AnnouncedCommands Commands { get; }

    /// <summary>Replicated log of administrative actions.</summary>
    internal AuditTrail Audit { get; }

    /// <summary>The Redis port that an application has opened.</summary>
    internal PortSlot Port { get; } = new();

    /// <summary>Returns the routes to the keys of a tenant.</summary>
    internal IKeyRouter RoutesOf(string name, TenantRecord record) => new TenantRoutes(Executor, name, record);

    /// <summary>Returns an object that makes backups of the cluster.</summary>
    /// <exception cref="UnavailableException">The node has not started, or has stopped, or the meta group has no leader.</exception>
    internal async Task<ClusterBackup> OpenBackupsAsync(CancellationToken cancellationToken)
    {
        ThrowIfDisposed();
        if (_stopping.IsCancellationRequested || _running is not { } running)
            throw new UnavailableException(_stopping.IsCancellationRequested ? "This node has stopped." : "This node has not started yet.");
        return await running.OpenBackupsAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Executes encoded commands. Before the start, it keeps them until the node has started.</summary>
    internal IOperationExecutor Executor => _running is { } running && !_starting.IsDisposed ? running.Runtime : _starting;

    /// <summary>The parts that exist only after the start.</summary>
    /// <exception cref="InvalidOperationException">The node has not started.</exception>
    internal RunningNode Running => _running ?? throw new InvalidOperationException("The node has not started.");

    /// <inheritdoc cref="RunningNode.Runtime"/>
    internal NodeRuntime Runtime => Running.Runtime;

    /// <inheritdoc cref="RunningNode.Cuts"/>
    internal IClusterCuts Cuts => Running.Cuts;

    /// <inheritdoc cref="RunningNode.Failovers"/>
    internal FailoverDirectory Failovers => Running.Failovers;

    /// <inheritdoc cref="RunningNode.Encryption"/>
    internal NodeEncryption Encryption => Running.Encryption;

    /// <summary>True if this node serves linearizable reads and writes of all its groups.</summary>
    /// <remarks>
    /// The value becomes true after 250 ms without a problem, and false after 500 ms with one. A full disk, a failure and
    /// a stop count at once. A node that has replaced a member is not ready before the replicas of that member are replaced.
    /// </remarks>
    public bool IsReady => _running is { IsReady: true };

    /// <summary>Completes when the node is ready for the first time; never if the node stops or fails before.</summary>
    public Task FirstReady => _firstReady.Task;

    /// <summary>
    /// Completes with the reason if the node fails: a disk error, a broken invariant, or a refusal by its peers. The node
    /// then serves no requests.
    /// </summary>
    public Task<string> Failure => _failure.Task;

    /// <summary>True if the node has failed because of a damaged store. It recovers when it is started again.</summary>
    internal bool RecoversByRestart => _running is { RecoversByRestart: true };

    /// <summary>
    /// True if the node has failed because it was removed while it ran, and would join again at its next start. Its process must not exit:
    /// Kubernetes would restart it before the operator has lowered the number of replicas.
    /// </summary>
    internal bool AwaitsStop => _running is { AwaitsStop: true };

    /// <summary>Completes when the start begins to wait for other nodes, which can take any time; never if it does not.</summary>
    internal Task Searching => _searching.Task;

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
            await node.OpenAsync(loggers ?? NullLoggerFactory.Instance, cancellationToken).ConfigureAwait(false);
            return node;
        }
        catch when (node._running is not null)
        {
            await node.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Starts the node once. Later calls wait for the first one. Operations that wait for the start continue, or fail
    /// with the reason why the node cannot start.
    /// </summary>
    /// <exception cref="RaftKvStartException">See <see cref="StartAsync"/>.</exception>
    /// <exception cref="OperationCanceledException">The token fired, or the node is stopping.</exception>
    internal Task OpenAsync(ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        lock (_gate)
        {
            // Recovery can take long. On the thread pool, a stop can wait for this task.
            return _opening ??= Task.Run(() => OpenOnceAsync(loggers, cancellationToken), CancellationToken.None);
        }
    }

    /// <summary>
    /// Returns the cluster as this node sees it. Before the start, the description has the configured members only.
    /// </summary>
    public ClusterDescription Describe() => _running?.Describe() ?? new(
        [.. Options.Members.OrderBy(m => m.Name, StringComparer.Ordinal).Select(m => new NodeDescription(m.Name, m.Address, false))],
        DefaultGroup,
        []);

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
        AuditTrail.RecordAsync(Audit, "skipEntry", $"entry {index} of group {group}", () => SkipUnrecordedAsync(group, index, cancellationToken));

    private async Task<bool> SkipUnrecordedAsync(uint group, ulong index, CancellationToken cancellationToken)
    {
        if (_running is { } running && !Executor.IsDisposed
            && !await SkipCheck.IsAllowedByAllAsync(running.Open, new(group, index), Options.ElectionTimeout, cancellationToken)
                .ConfigureAwait(false))
            return false;
        return await PendingOperation<bool>.SendAsync(
            Executor,
            new PartitionRoute(group, 0),
            OperationKind.Write,
            Options.RequestTimeout,
            command => SkipEntryCommand.Encode(command, index),
            IsSkipped,
            cancellationToken).ConfigureAwait(false);
    }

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
    public Task<RestoreReport> RestoreAsync(Stream backup, RestoreOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(backup);
        options ??= new();
        if (options.At is not null || options.FromCluster is not null)
            throw new ArgumentException("At and FromCluster choose a backup of a directory; a stream has a single one.", nameof(options));
        return RunRestoreAsync(options, (restore, token) => restore.RunAsync(backup, options, token), cancellationToken);
    }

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
    public Task<RestoreReport> RestoreAsync(string path, RestoreOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(path);
        options ??= new();
        return RunRestoreAsync(options, async (restore, token) =>
        {
            try
            {
                var directory = await BackupDirectory.OpenAsync(Files, path, token).ConfigureAwait(false);
                using var backup = await new BackupChoice(directory, options, "RestoreOptions.At", "RestoreOptions.FromCluster")
                    .OpenAsync(restore.Master, token).ConfigureAwait(false);
                return await backup.RestoreAsync(options.Tenants, stream => restore.RunAsync(stream, options, token)).ConfigureAwait(false);
            }
            catch (Exception e) when (ChosenBackup.IsUnreadable(e))
            {
                throw new RestoreException($"Nothing was restored: {e.Message.TrimEnd('.')}.");
            }
        }, cancellationToken);
    }

    private Task<RestoreReport> RunRestoreAsync(
        RestoreOptions options, Func<ClusterRestore, CancellationToken, Task<RestoreReport>> run, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(Audit, "restore", NamesOf(options.Tenants) + (options.Replace ? " (replace)" : ""), async () =>
        {
            ThrowIfDisposed();
            using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _stopping.Token);
            try
            {
                var restore = new ClusterRestore(Executor, Tenants, Options.RequestTimeout) { Master = options.ReadMasterKey() ?? _running?.Master };
                return await run(restore, either.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                throw new UnavailableException("This node stops. The cluster removes what it has restored.");
            }
        });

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
    public async Task<BackupResult> BackupAsync(Stream destination, BackupOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(destination);
        options ??= new();
        var backups = await OpenBackupsAsync(cancellationToken).ConfigureAwait(false);
        return await AuditTrail.RecordAsync(Audit, "createBackup", NamesOf(options.Tenants),
            () => backups.WriteAsync(destination, options, null, _stopping.Token, cancellationToken)).ConfigureAwait(false);
    }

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
    public async Task<BackupResult> BackupAsync(string directory, BackupOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(directory);
        options ??= new();
        var backups = await OpenBackupsAsync(cancellationToken).ConfigureAwait(false);
        BackupFile.CreateDirectory(Files, directory);
        var (header, result) = (default(BackupHeader), default(BackupResult));
        var (path, _) = await AuditTrail.RecordAsync(Audit, "createBackup", NamesOf(options.Tenants), () => BackupFile.CreateAsync(
            Files, directory, Guid.NewGuid().ToString("N"), minFreeBytes: 0, async stream =>
            {
                result = await backups.WriteAsync(stream, options, h => header = h, _stopping.Token, cancellationToken).ConfigureAwait(false);
                return header!;
            })).ConfigureAwait(false);
        return result!.With(path);
    }

    /// <summary>Returns whether this node is ready, and the reasons if it is not.</summary>
    public ReadinessDescription DescribeReadiness() => _running?.DescribeReadiness()
        ?? new(Name, false, _stopping.IsCancellationRequested ? "this node has stopped" : _notStarted, []);

    /// <summary>
    /// Transfers this node's leaderships to other nodes, within two seconds. The node still serves requests, through the
    /// new leaders. Call it before a stop, so that clients notice nothing.
    /// </summary>
    public Task TransferLeadershipsAsync() => _running?.TransferLeadershipsAsync() ?? Task.CompletedTask;

    /// <summary>
    /// Reports that the node is not ready, transfers its leaderships, and serves requests until
    /// <see cref="RaftKvOptions.DrainTime"/> is over. Returns at once if the node fails.
    /// </summary>
    internal async Task DrainAsync(CancellationToken cancellationToken = default)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var drained = Task.Delay(Options.DrainTime, ended.Token);
        await TransferLeadershipsAsync().WaitAsync(cancellationToken).ConfigureAwait(false);
        if (_running is not null)
            await Task.WhenAny(drained, Failure).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
    }

    /// <summary>
    /// Stops the node: transfers leaderships, refuses new requests, waits up to two seconds for requests under way, and
    /// closes the files.
    /// </summary>
    /// <remarks>
    /// A node that is starting stops after its start. Later calls wait for the first one. Operations on a stopped node
    /// end with <see cref="UnavailableException"/>, until the node is disposed.
    /// </remarks>
    /// <exception cref="OperationCanceledException">The token fired. The node still stops.</exception>
    public Task StopAsync(CancellationToken cancellationToken = default) => _stopped.Value.WaitAsync(cancellationToken);

    /// <summary>Stops the node, see <see cref="StopAsync"/>. Later operations end with <see cref="ObjectDisposedException"/>.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopped.Value.ConfigureAwait(false);
        MarkDisposed();
    }

    private static bool IsSkipped(PendingOperation<bool> operation)
    {
        if (operation.Status == OperationStatus.OutcomeUnknown)
            throw new OutcomeUnknownException(
                $"It is not known whether group {operation.Group} has skipped the entry: {operation.Reason}. Repeat the call.", default);
        TenantChecks.ThrowUnlessCompleted(operation);
        return new CommandResult(operation.Result.Span).Status == ResultStatus.Ok;
    }

    /// <summary>Stops the node and blocks until it has stopped. See <see cref="DisposeAsync"/>.</summary>
    public void Dispose()
    {
        _stopped.Value.GetAwaiter().GetResult();
        MarkDisposed();
    }

    /// <summary>Call it after the stop: requests during the stop get an answer that allows to repeat them at another node.</summary>
    private void MarkDisposed()
    {
        _starting.MarkDisposed();
        DefaultTenant.Client.SetExecutor(_starting);
        _link.Level.Signal();
    }

    private void ThrowIfDisposed()
    {
        if (_starting.IsDisposed)
            throw TenantChecks.NodeDisposed();
    }

    private static string NamesOf(IReadOnlyCollection<string> tenants) => tenants.Count == 0 ? "all tenants" : string.Join(", ", tenants);

    private static RaftKvOptions Validated(RaftKvOptions options)
    {
        options.Validate();
        return options;
    }

    private async Task OpenOnceAsync(ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _stopping.Token);
        try
        {
            either.Token.ThrowIfCancellationRequested();
            if (_refusal is not null)
                throw _refusal;
            loggers = new ForgivingLoggerFactory(loggers);
            var open = await OpenPartsAsync(loggers, either.Token).ConfigureAwait(false);
            var running = new RunningNode(this, open, loggers, _firstReady, _stopping.Token);
            _link.Connect(open);
            _running = running;
            _ = open.Runtime.Failure.ContinueWith(
                (failed, failure) => ((TaskCompletionSource<string>)failure!).TrySetResult(failed.Result), _failure, TaskScheduler.Default);
            running.Start();
            _starting.ForwardTo(open.Runtime);
            if (Options.RestoreFrom is { } path)
                await RestoreInitiallyAsync(path, loggers, either.Token).ConfigureAwait(false);
            DefaultTenant.Client.SetExecutor(open.Runtime);
        }
        catch (Exception e) when (e is DataDirectoryException or InvalidDataException or IOException or UnauthorizedAccessException
            or Engine.Wal.WalDamagedException or Engine.Wal.WalForeignDataException or StoreDamagedException or StoreFailedException)
        {
            // Messages of the operating system name an inner path, or none.
            var message = e is (IOException and not MasterKeyException) or UnauthorizedAccessException
                ? $"data directory {Options.DataDirectory} cannot be used: {e.Message}"
                : e.Message;
            _starting.Fail($"the node could not start: {message}");
            throw new RaftKvStartException(message, e);
        }
        catch (Exception e)
        {
            _starting.Fail($"the node could not start: {e.Message.TrimEnd('.')}");
            throw;
        }
    }

    private async Task<OpenNode> OpenPartsAsync(ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        var logger = loggers.CreateLogger<RaftKvNode>();
        Renewer.Logger = DefaultTenant.Client.Context.Logger = logger;
        var choosesAddress = Options.Members.Count == 0;
        if (choosesAddress)
            Options.Members = [new RaftKvMember(Name, NodeStarter.LastAddress(Files, Options.DataDirectory, Name))];
        NodeLog.Starting(logger, Options);
        var began = Stopwatch.GetTimestamp();
        var discovery = Starter is null && Options.SearchesCluster ? new NodeDiscovery(Options, loggers, OnSearch) : null;
        Task<OpenNode> Start() => Starter?.Invoke(loggers) ?? NodeStarter.StartAsync(
            Options, Files, loggers, isAlone: false, canMove: choosesAddress, Metrics.Instruments, discovery, cancellationToken);
        var open = await (discovery?.StartAsync(Start, cancellationToken) ?? Start()).ConfigureAwait(false);
        NodeLog.Started(logger, Name, (long)Stopwatch.GetElapsedTime(began).TotalMilliseconds, open.Recovered);
        if (choosesAddress && open.Directory.Members.Current.Members is [var single])
            NodeLog.SingleNode(logger, Name, open.Directory.FullPath, single.Address);
        NodeLog.WarnOfLowMemory(logger, Name, Options, open.Directory.Stores);
        if (Starter is null)
            NodeLog.WarnOfOpenAccess(logger, open.Directory, Options.KeyFile);
        if (open.Directory.Keys is { } keys)
            NodeLog.MasterKeyInUse(logger, keys.MasterKeyId);
        return open;
    }

    private async Task RestoreInitiallyAsync(string path, ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        try
        {
            await new InitialRestore(this, path, loggers.CreateLogger<RaftKvNode>()).RunAsync(cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            // The node must not serve an empty cluster. The stop waits for this call, so it is not awaited.
            _ = StopAsync(CancellationToken.None);
            throw;
        }

        _restoring.ForwardTo(Runtime);
        _restored.SetResult();
    }

    private void OnSearch(string state)
    {
        _notStarted = $"this node looks for its cluster: {state}";
        // The application must not start before the restore.
        if (Options.RestoreFrom is null)
            _searching.TrySetResult();
    }

    private async Task StopOnceAsync()
    {
        await Port.CloseAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _stopping.CancelAsync().ConfigureAwait(false);
        Task? opening;
        lock (_gate)
        {
            // OpenAsync then finds a canceled task.
            opening = _opening ??= Task.FromCanceled(_stopping.Token);
        }

        await opening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _starting.Fail("this node has stopped");
        _restoring.Fail("this node has stopped");
        if (_running is { } running)
            await running.DisposeAsync().ConfigureAwait(false);
        else
            Metrics.Dispose();
    }
}
