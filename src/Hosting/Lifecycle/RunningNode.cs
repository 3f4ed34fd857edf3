using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Cluster.Balancing;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>
/// The parts of a <see cref="RaftKvNode"/> that exist only after its start: the <see cref="OpenNode"/>, and the jobs that run beside it.
/// Thread-safe.
/// </summary>
internal sealed class RunningNode : INodeOwner, IAsyncDisposable
{
    private static readonly TimeSpan TransferTime = TimeSpan.FromSeconds(2);

    /// <summary>Maximum time for which a stop waits for requests under way.</summary>
    /// <remarks>
    /// Invariant: a stop refuses new requests first. With a leader to answer them, no request under way ends with an
    /// unknown outcome: <c>EmbeddingTests</c>.
    /// </remarks>
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan CheckpointTime = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan ShortenTime = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan ArchiveRetryInterval = TimeSpan.FromSeconds(1);

    private readonly NodeParts _node;
    private readonly Task _firstReady;
    private readonly ILoggerFactory _loggers;
    private readonly ILogger _logger;
    private readonly CancellationToken _stopping;
    private readonly RoundTimer _timer;
    private readonly MembershipKeeper _membership;
    private readonly LoneFounderKeeper _founder;
    private readonly AbsenceKeeper _absences;
    private readonly RevisionKeeper _revisions;
    private readonly RefusedTenants _refusedTenants;
    private readonly LoadReports _loadReports;
    private readonly BalanceStatus _balancing;
    private readonly DeclarationsKeeper _declarations;
    private readonly ReadinessKeeper _readiness;
    private readonly SingleNodeStart? _singleStart;
    private readonly KeeperLoop _keepers;
    private readonly Scrubber _scrubber;
    private Task _archiving = Task.CompletedTask;
    private bool _hasLoggedStop;

    // Null without an archive directory, and until the node is ready.
    private volatile ArchiveKeeper? _archive;

    /// <param name="node">The parts that exist before the start.</param>
    /// <param name="open">The open parts. This object closes them.</param>
    /// <param name="loggers">Creates the loggers.</param>
    /// <param name="isInMemory">True for a node of a test cluster, which has no real disk to scrub, and needs no warm-up.</param>
    /// <param name="firstReady">Completed when the node is ready for the first time.</param>
    /// <param name="stopping">Ends the keepers and the archive. It must have fired before <see cref="DisposeAsync"/>.</param>
    public RunningNode(
        NodeParts node, OpenNode open, ILoggerFactory loggers, bool isInMemory, TaskCompletionSource firstReady, CancellationToken stopping)
    {
        _node = node;
        Open = open;
        _loggers = loggers;
        _logger = NodeLog.Create(loggers);
        _firstReady = firstReady.Task;
        _stopping = stopping;
        node.Backups.ReadMasterKey();
        node.Tenants.Partitions.ShouldLeaveGap =
            !open.Directory.IsNew || open.Directory.Identity.Number > (ulong)open.Directory.Identity.FounderCount;
        Failovers = new FailoverDirectory(node.Catalogue, number => Runtime.Members.PastNameOf(number));
        _scrubber = new Scrubber(new ScrubbedNode(open), node.Clock, isInMemory ? 0 : node.Options.ScrubRate, _logger);
        _timer = new RoundTimer(node.Clock, RunKeepers);
        _membership = new MembershipKeeper(node.Members, open, node.Options, _logger);
        Runtime.Refusals.HasServed = _membership.HasServed;
        _founder = new LoneFounderKeeper(open);
        _absences = new AbsenceKeeper(Runtime);
        _revisions = new RevisionKeeper(Runtime, node.Options, open.Directory.IsNew, _logger);
        _refusedTenants = new RefusedTenants(node.Catalogue, Runtime);
        (_loadReports, _balancing) = (new LoadReports(Runtime, node.Options), new BalanceStatus(node.Catalogue));
        node.Backups.MeasureRoom = new RoomSurvey(Runtime, _loadReports, node.Options.ReplicationFactor, node.Clock).RunAsync;
        _declarations = new DeclarationsKeeper(RecordSchemas.Of(node.DefaultClient.Context).Undeclared, open, node.Catalogue);
        _readiness = new ReadinessKeeper(Open, () => DescribeReadiness().Explain(Describe()), _timer, firstReady, _logger)
        {
            Restored = node.Tenants.Clients.Restored,
        };
        _singleStart = isInMemory ? null : new SingleNodeStart(node, open, _logger);
        _keepers = new KeeperLoop(CreateKeepers(isInMemory), CreateLeaderKeepers, Task.Run, LogDefect, stopping);
        var (portLog, admissionLog) = (new PortLog(_logger, Runtime, node.Audit), loggers.CreateLogger(LogCategories.Clients));
        var tokens = new AdministratorToken(node.Options.ClientTokenFile, admissionLog, portLog.OnFileUnusable);
        Clients = new ClientPort(Runtime, node.Tenants, node.Audit)
        {
            Identity = () => open.Own.Current,
            Limiters = node.Limiters,
            Limits = node.DefaultClient.Limits,
            Tokens = tokens,
            TokenUses = new TokenUses(node.Tenants.Tokens, tokens, logger: admissionLog),
            Logins = node.Logins,
            Log = portLog,
            Admission = new(".NET", node.Options.ClientConnections, ClientAdmission.DefaultSpare, admissionLog, node.Tenants.Catalogue.Clock),
        };
        node.Renewer.OnDefect = LogDefect;
        node.Routers.Memory.AttachTo(Runtime.Memory);
        node.Memory.OnNodeStarted(node.Options);
    }

    public OpenNode Open { get; }

    /// <summary>Serves the clients without data.</summary>
    public ClientPort Clients { get; }

    /// <summary>Null unless the options have an address for clients.</summary>
    public PortListener? ClientListener { get; private set; }

    /// <summary>The shards and groups of the node.</summary>
    public NodeRuntime Runtime => Open.Runtime;

    /// <summary>Number of this node in the cluster.</summary>
    public ulong Number => Open.Directory.Identity.Number;

    /// <summary>Lists the changes of the groups' leaders.</summary>
    public FailoverDirectory Failovers { get; }

    /// <summary>Shows and rotates the keys of the data directory.</summary>
    public NodeEncryption Encryption => new(_node.Name, _node.Files, Open.Directory);

    /// <inheritdoc cref="RaftKvNode.IsReady"/>
    public bool IsReady => !_stopping.IsCancellationRequested && Runtime.Readiness.IsReady;

    /// <inheritdoc cref="NodeLifecycle.RecoversByRestart"/>
    public bool RecoversByRestart => Runtime.Shutdown.HasDamagedStore && Open.Directory.FindGroupWithoutOtherReplica() is null;

    /// <inheritdoc cref="NodeLifecycle.AwaitsStop"/>
    public bool AwaitsStop => _membership.AwaitsStop;

    /// <inheritdoc cref="NodeLifecycle.IsDisplaced"/>
    public bool IsDisplaced => _founder.HasYielded || Runtime.Shutdown.IsRemoved;

    /// <summary>Completes when no <see cref="SingleNodeStart"/> delays the rounds of the keepers. It never fails.</summary>
    /// <value>True if the node became ready before the first round.</value>
    public Task<bool> RoundsScheduled { get; private set; } = Task.FromResult(false);

    /// <inheritdoc cref="MembershipKeeper.LeaveIfRemovedAsync"/>
    public Task LeaveIfRemovedAsync() => _membership.LeaveIfRemovedAsync();

    /// <summary>Answers nodes that ask to join.</summary>
    public void AnswerPeers() => Runtime.Owner = this;

    /// <inheritdoc cref="LoneFounderKeeper.AwaitClaimsAsync"/>
    public Task AwaitClaimsAsync(CancellationToken cancellationToken) => _founder.AwaitClaimsAsync(_node.Clock, cancellationToken);

    /// <summary>Starts the keepers, the scrubber and the archive.</summary>
    public void Start()
    {
        ObserveMetrics();
        _scrubber.Start();
        if (_singleStart is { IsPossible: true })
            RoundsScheduled = ScheduleRoundsAfterAsync(_singleStart.TryRunAsync(_readiness, _stopping));
        else
            _timer.Start();
        if (_node.Options is { ArchiveDirectory: { } directory } options)
            _archiving = RunArchiveAsync(new(directory, options.ArchiveInterval, options.ArchiveKeep) { MaxBytesPerSecond = options.ArchiveRate });
    }

    /// <inheritdoc cref="PortListener.OpenAsync"/>
    public async Task ListenForClientsAsync(CancellationToken cancellationToken)
    {
        var logger = _loggers.CreateLogger(LogCategories.Clients);
        ClientListener = await PortListener.OpenAsync(Clients, _node.Options, logger, cancellationToken).ConfigureAwait(false);
        _node.Metrics.Certificates["dotnet"] = () => ClientListener.CertificateExpires;
    }

    /// <summary>Sends the clients without data to other nodes.</summary>
    public void CloseClients()
    {
        ClientListener?.Dispose();
        Clients.Dispose();
    }

    /// <summary>Returns the cluster as this node sees it.</summary>
    public ClusterDescription Describe()
    {
        var (runtime, members) = (Runtime, Runtime.Members);
        IReadOnlyList<string> Names(IReadOnlyList<ulong> replicas) =>
            [.. replicas.Select(r => members.NameOf(ReplicaId.NodeOf(r))).Order(StringComparer.Ordinal)];
        var groups = runtime.Views.Select(v => new GroupDescription(
            v.Group,
            // A learner never campaigns, and so keeps a leader that is gone.
            v.Leader == 0 || (v.HasReplica && !Majorities.Votes(Number, v.Configuration) && !runtime.IsConnected(v.Leader))
                ? null : members.NameOf(v.Leader),
            v.Term,
            v.CommitIndex,
            v.AppliedIndex,
            // A replica without a state does not know its group's voters.
            Names(v.IsBeingRepaired && v.Configuration.Voters.Count == 0 ? runtime.Groups.Find(v.Group)?.Replicas ?? [] : v.Configuration.Voters),
            Names(v.Configuration.Learners))
        {
            HaltedAt = v.HaltedAt,
            HaltReason = v.HaltReason,
            IsBeingRepaired = v.IsBeingRepaired,
            TimeAheadMs = -runtime.TimeOf(v.Group).WallLead,
            IsElsewhere = !v.HasReplica,
            IsGivenUp = runtime.IsGivenUp(v.Group),
        }).ToLookup(g => g.Id == NodeConfiguration.MetaGroup);
        return new(
            [
                .. members.Members.Select(m =>
                    new NodeDescription(m.Name, m.Address, runtime.IsConnected(m.Number), runtime.WallClockErrorOf(m.Number))
                    {
                        Version = runtime.ProgramOf(m.Number),
                        Zone = runtime.Groups.Layout.ZoneOf(m.Number),
                        DisconnectedAt = runtime.DisconnectedAt(m.Number) is { } time ? DateTimeOffset.FromUnixTimeMilliseconds(time) : null,
                        Problem = _node.Members.Admission.Applicants.Describe(m.Number) ?? _refusedTenants.ProblemOf(m.Number)
                            ?? (m.Name == _node.Name ? _founder.Problem ?? _archive?.Problem : null),
                        Replacements = members.FormerMembers.Count(former => former.Name == m.Name),
                        LacksOnlyMemory = runtime.LacksOnlyMemory(m.Number),
                    }),
            ],
            _node.DefaultGroup,
            [.. groups[false]])
        {
            Id = Open.Own.Current is { IsFinal: true } identity ? $"{identity.Cluster:x16}" : null,
            Meta = groups[true].FirstOrDefault(),
            FeatureLevel = runtime.FeatureLevel,
            Zones = ZoneDescription.ListOf(runtime.Groups, members, runtime.Meta.Configuration,
                node => runtime.IsConnected(node) && (runtime.ProblemOf(node) is null || runtime.LacksOnlyMemory(node))),
            Memory = MemoryDescription.Of(runtime.Memory),
            Backups = _node.Backups.Registry.Describe(),
            Balancing = _balancing.Description,
            RevisionLeadSeconds = (long)_revisions.Lead.TotalSeconds,
            UndeclaredIndexes = _declarations.Undeclared,
            Scrub = _scrubber is { BytesPerSecond: > 0 } scrubber
                ? new ScrubDescription
                {
                    BytesRead = scrubber.Bytes,
                    CompletedAt = scrubber.CompletedAt == 0 ? null : DateTimeOffset.FromUnixTimeSeconds(scrubber.CompletedAt),
                    DamagedParts = scrubber.DamagedLog + scrubber.DamagedStores,
                }
                : null,
        };
    }

    /// <inheritdoc cref="RaftKvNode.DescribeReadiness"/>
    public ReadinessDescription DescribeReadiness()
    {
        if (!_stopping.IsCancellationRequested && !Runtime.Failure.IsCompleted && !Open.Own.Current.IsFinal)
            return new(_node.Name, false, NodeLog.DescribeMissingFounders(Open.Own), []) { AwaitsFounders = true };
        return IsReady
            ? new(_node.Name, true, null, [])
            : new(_node.Name, false, Runtime.Readiness.Reason, [.. Runtime.Readiness.Groups.Select(g => new UnreadyGroup(g.Group, g.Reason))])
            {
                IsServing = !_stopping.IsCancellationRequested && Runtime.Readiness.IsServing,
            };
    }

    /// <inheritdoc cref="RaftKvNode.TransferLeadershipsAsync"/>
    public Task TransferLeadershipsAsync()
    {
        if (Runtime.Failure.IsCompleted)
            return Task.CompletedTask;
        if (!Interlocked.Exchange(ref _hasLoggedStop, true))
            NodeLog.Stopping(_logger, _node.Name);
        return Runtime.Shutdown.TransferLeadershipsAsync(TransferTime, CancellationToken.None);
    }

    /// <summary>Transfers the leaderships, waits for requests under way, takes a checkpoint, and closes the files. Call it once.</summary>
    public async ValueTask DisposeAsync()
    {
        CloseClients();
        await Runtime.Shutdown.WaitForPartAsync(RoundsScheduled).ConfigureAwait(false);
        _timer.Dispose();
        _node.Memory.OnNodeStopped(_node.Options);
        await Runtime.Shutdown.WaitForPartAsync(_archiving).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var began = _node.Clock.GetTimestamp();
        var saved = false;
        if (!Runtime.Failure.IsCompleted)
        {
            await Runtime.Shutdown.TransferLeadershipsAsync(TransferTime, CancellationToken.None).ConfigureAwait(false);
            await Runtime.Shutdown.DrainAsync(DrainTime).ConfigureAwait(false);
            saved = await Runtime.CheckpointAsync(CheckpointTime).ConfigureAwait(false);
            // A slow stop has no time left for this.
            if (saved && _node.Clock.GetElapsedTime(began) < CheckpointTime)
                await Runtime.ShortenLogAsync(ShortenTime).ConfigureAwait(false);
            Open.FailIfDisplaced();
        }

        _node.Renewer.Dispose();
        _node.Metrics.Dispose();
        await Runtime.Shutdown.WaitForPartAsync(_scrubber.DisposeAsync().AsTask()).ConfigureAwait(false);
        await HistoryHandover.DisposeAndSaveAsync(Runtime, Open.Directory, _loggers).ConfigureAwait(false);
        Open.Directory.Dispose();
        NodeLog.Stopped(
            _logger,
            _node.Name,
            (long)_node.Clock.GetElapsedTime(began).TotalMilliseconds,
            Runtime.Failure.IsCompleted
                ? $"it has failed: {Runtime.Failure.Result}"
                : saved ? "a checkpoint was taken"
                : "no checkpoint was taken, so the next start replays the log");
    }

    public void LogUnfinishedStop(TimeSpan waited) => NodeLog.Stopped(_logger, _node.Name, (long)waited.TotalMilliseconds,
        "it has run out of memory and a part has not ended, so its data directory may stay locked until the process ends");

    void INodeOwner.OnCatalogueChanged()
    {
        _timer.RunSoon();
        _node.Routers.OnCatalogueChanged();
    }

    void INodeOwner.OnHealthChanged() => _timer.RunSoon();

    bool INodeOwner.TryHandleDamage(uint group, string damage)
    {
        _scrubber.OnDamagedRead(group, damage);
        return true;
    }

    Task<byte[]> INodeOwner.AnswerJoinAsync(ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken) =>
        _node.Members.Admission.AnswerAsync(request, names, cancellationToken);

    /// <summary>Creates the keepers that run on every node.</summary>
    private IKeeper[] CreateKeepers(bool isInMemory)
    {
        var (options, isReal) = (_node.Options, !isInMemory && Ambient.Simulator is null);
        return
        [
            new LimitsKeeper(_node.Catalogue, _node.Tenants.Databases, _node.Limiters, Runtime),
            _refusedTenants,
            new BackupIdentityKeeper(_node.Catalogue, _node.Backups.Registry, Open, _loggers.CreateLogger<ArchiveKeeper>()),
            _node.Backups.Registry,
            new GroupKeeper(_node.Groups, Open, _node.Routers, _logger),
            _membership,
            _founder,
            new ClaimKeeper(Open, _membership, options.ElectionTimeout),
            new StartKeeper(_node.Catalogue, Open),
            new SafetyKeeper(_node.Members, _node.Groups, _absences, Open, options.ReplaceLostNodesAfter),
            new ZoneKeeper(_node.Groups, Runtime, Number, options),
            _absences,
            new PlacementKeeper(_node.Groups, _membership, _absences, Open, options.ReplaceLostNodesAfter, _logger),
            new LoadKeeper(_node.Groups, _node.Catalogue, Runtime, Number),
            _loadReports,
            _balancing,
            new UpgradeKeeper(_node.Members.Upgrade, Open, _logger),
            new UpgradeWaitKeeper(Runtime, _logger),
            _revisions,
            new FailoverKeeper(Failovers, Runtime),
            new CommandsKeeper(options.Commands, _node.Commands, Open, _node.Catalogue),
            _declarations,
            new DamagedStores(Open, Open.Directory.Files, _logger),
            new DirectoryKeeper(Open),
            new ContainerKeeper(isReal ? ClientSockets.OfProcess : null, !options.OwnsProcess, _logger),
            new WarmUpKeeper(Runtime, isReal ? WarmUp.OfProcess : null, _firstReady, _node.Clock, _logger),
            _readiness,
        ];
    }

    private IKeeper[] CreatePartitionKeepers()
    {
        var partitions = new PartitionKeeper(_node.Tenants.Moves, _node.Tenants.Splits, Runtime, Runtime.LongestCommand, _stopping);
        var watchdog = new MoveWatchdog(_node.Tenants, partitions, _loadReports, Runtime, _node.Options.Balancing, _logger);
        return [partitions, watchdog, new BalanceKeeper(_node.Tenants, _loadReports, watchdog, Runtime, _node.Options.Balancing, _logger)];
    }

    /// <summary>Creates the keepers for one leadership of the meta group.</summary>
    private IKeeper[] CreateLeaderKeepers() =>
    [
        new CatalogueKeeper(_node.Tenants.Administration),
        .. CreatePartitionKeepers(),
        new AbsentMemberKeeper(_node.Members, _absences, Open, _node.Options.ReplaceLostNodesAfter),
        new DatabaseQuotas(_node.Tenants.Databases),
        new RestoreKeeper(_node.Catalogue, new RestoreParts(_node.Tenants).Records),
        new StrandedTransactionKeeper(_node.Tenants, Number, () => Runtime.Groups, _logger),
    ];

    private async Task<bool> ScheduleRoundsAfterAsync(Task<bool> start)
    {
        await ((Task)start).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var isReady = start.IsCompletedSuccessfully && await start.ConfigureAwait(false);
        // The first round compiles much code, which would take the processors from the first requests.
        if (isReady)
            _timer.StartSoon();
        else
            _timer.Start();
        return isReady;
    }

    private void RunKeepers()
    {
        if (_keepers.RunRound(Runtime.Now, Runtime.Meta.AppliedIndex, Runtime.Meta.Leader == Number))
            _timer.RunSoon();
    }

    private void LogDefect(Exception defect) => NodeLog.CheckFailed(_logger, defect, _node.Name);

    private void ObserveMetrics()
    {
        var metrics = _node.Metrics;
        var queues = new QueueMetrics(_node.Tenants, group => Runtime.Views.Any(v => v.Group == group && v.Leader == Number), _node.Clock, _stopping);
        queues.AddTo(metrics);
        var usage = new UsageReader(_node.Tenants.Descriptions, _node.Transactions, metrics.Requests.Tenants, queues, Runtime, Number, _stopping);
        metrics.Certificates["peers"] = () => Open.Security?.CertificateExpires;
        metrics.Observe(Runtime, Number, usage, _node.Files, _node.Options.DataDirectory);
        metrics.ObserveBackups(
            _node.Backups.Registry.Describe,
            () => _archive is { } archive ? ((long)archive.Age.TotalSeconds, archive.State.Bytes, archive.State.Failures) : null);
        metrics.Observe(_scrubber);
        metrics.Observe(Runtime.Memory);
    }

    private async Task RunArchiveAsync(ArchiveOptions options)
    {
        // A new cluster has no catalogue before, and is empty until its initial restore.
        await Task.WhenAll(_firstReady, _node.Tenants.Clients.Restored).WaitAsync(_stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        while (_archive is null && !_stopping.IsCancellationRequested)
        {
            try
            {
                var backups = await _node.Backups.OpenAsync(_stopping).ConfigureAwait(false);
                _archive = new(options, _node.Backups.Places, _node.Name, backups, _loggers.CreateLogger<ArchiveKeeper>(), _node.Backups.Registry);
            }
            catch (Exception e) when (e is RaftKvException or OperationCanceledException)
            {
                await _node.Clock.DelayAsync(ArchiveRetryInterval, _stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        if (_archive is { } archive)
            await archive.RunAsync(_stopping).ConfigureAwait(false);
    }
}
