using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Engine.Callbacks;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting;

/// <summary>Starts and stops a node, each at most once, and describes it in every phase. Thread-safe.</summary>
internal sealed class NodeLifecycle : IAsyncDisposable, IDisposable
{
    private readonly TaskCompletionSource<string> _failure = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _firstReady = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _searching = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _waiting = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _restoring = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _gate = new();
    private readonly LostWork _lostWork = new();
    private readonly Lazy<Task> _stopped;
    private Task? _opening;
    private volatile InstanceWork _stopStep;
    private Action? _flushLog;
    private volatile string _notStarted = "this node has not started yet";

    // Null unless the start waits for the initial restore.
    private volatile string? _notRestored;

    // Null before the start and after a failed one. It stays after a stop, for descriptions of the node.
    private volatile RunningNode? _running;

    public NodeLifecycle(RaftKvOptions options, TimeProvider? time = null, IFileSystem? files = null)
    {
        Parts = new NodeParts(options, time ?? Ambient.Time, files ?? new PhysicalFileSystem(), _stopping.Token);
        _stopped = new Lazy<Task>(StopInTimeAsync);
    }

    public NodeParts Parts { get; }

    /// <summary>The error in the application's options, with which the start fails; null if they are valid.</summary>
    public ArgumentException? Refusal { get; init; }

    /// <summary>True once the node has opened its data directory and runs. It stays true after a stop.</summary>
    public bool HasStarted => _running is not null;

    /// <summary>Opens and starts the parts of a node in memory; null for <see cref="NodeStarter.StartAsync"/>.</summary>
    public Func<ILoggerFactory, Task<OpenNode>>? Starter { get; init; }

    /// <summary>The parts that exist only after the start.</summary>
    /// <exception cref="InvalidOperationException">The node has not started.</exception>
    public RunningNode Running => _running ?? throw new InvalidOperationException("The node has not started.");

    /// <inheritdoc cref="RaftKvNode.IsReady"/>
    public bool IsReady => _notRestored is null && _running is { IsReady: true };

    /// <inheritdoc cref="RaftKvNode.FirstReady"/>
    public Task FirstReady => _firstReady.Task;

    /// <inheritdoc cref="RaftKvNode.Failure"/>
    public Task<string> Failure => _failure.Task;

    /// <summary>True if the node has failed because of a damaged store. It recovers when it is started again.</summary>
    public bool RecoversByRestart => _running is { RecoversByRestart: true };

    /// <summary>
    /// True if the node has failed because it was removed while it ran, and would join again at its next start. Its process must not exit:
    /// Kubernetes would restart it before the operator has lowered the number of replicas.
    /// </summary>
    public bool AwaitsStop => _running is { AwaitsStop: true };

    /// <summary>
    /// True if the node has failed because its cluster goes on without it: it was removed, or has lost its data. Its start then returns as usual.
    /// </summary>
    public bool IsDisplaced => _running is { IsDisplaced: true };

    /// <summary>Like <see cref="Waiting"/>, but only if an application may start meanwhile: not before an initial restore.</summary>
    public Task Searching => _searching.Task;

    /// <summary>Completes when the start begins to wait for other nodes or for the initial restore; never if it does not.</summary>
    public Task Waiting => _waiting.Task;

    /// <summary>Completes when the start begins to wait for the initial restore; never if it does not.</summary>
    public Task Restoring => _restoring.Task;

    private RaftKvOptions Options => Parts.Options;

    private string Name => Parts.Name;

    /// <summary>
    /// Starts the node once. Later calls wait for the first one. Operations that wait for the start continue, or fail
    /// with the reason why the node cannot start.
    /// </summary>
    /// <exception cref="RaftKvStartException">See <see cref="RaftKvNode.StartAsync"/>.</exception>
    /// <exception cref="OperationCanceledException">The token fired, or the node is stopping.</exception>
    public Task OpenAsync(ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        lock (_gate)
        {
            Parts.BeginStart();
            // Recovery can take long. On the thread pool, a stop can wait for this task.
            return _opening ??= Task.Run(() => OpenOnceAsync(loggers, cancellationToken), CancellationToken.None);
        }
    }

    /// <summary>
    /// Reports that the node is not ready, transfers its leaderships, and serves requests until
    /// <see cref="RaftKvOptions.DrainTime"/> is over. Returns at once if the node fails.
    /// </summary>
    public async Task DrainAsync(CancellationToken cancellationToken = default)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var drained = Parts.Clock.DelayAsync(Options.DrainTime, ended.Token);
        await TransferLeadershipsAsync().WaitAsync(cancellationToken).ConfigureAwait(false);
        if (_running is not null)
            await Task.WhenAny(drained, Failure).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
    }

    /// <summary>Tells stopping peers from now on that the host stops too, and still needs a majority.</summary>
    public void AnnounceStop()
    {
        if (_stopStep == InstanceWork.Idle)
            _stopStep = InstanceWork.Finishing;
    }

    /// <summary>Tells stopping peers that the host's services have stopped, and waits while other instances need this node.</summary>
    public Task StayForPeersAsync(CancellationToken cancellationToken)
    {
        _stopStep = InstanceWork.Leaving;
        return _running is { } running && !cancellationToken.IsCancellationRequested
            ? PeerWork.WaitAsync(running.Open, Options.ElectionTimeout, cancellationToken) : Task.CompletedTask;
    }

    /// <inheritdoc cref="RaftKvNode.Describe"/>
    public ClusterDescription Describe() => _running is { } running ? running.Describe() with { OpenPorts = Parts.OpenPorts.Describe() } : new(
        [.. Options.Members.OrderBy(m => m.Name, StringComparer.Ordinal).Select(m => new NodeDescription(m.Name, m.Address, false))],
        Parts.DefaultGroup,
        []);

    /// <inheritdoc cref="RaftKvNode.DescribeReadiness"/>
    public ReadinessDescription DescribeReadiness() =>
        _notRestored is { } reason && !_stopping.IsCancellationRequested ? new(Name, false, reason, Running.DescribeReadiness().Groups)
        : _running?.DescribeReadiness() ?? new(Name, false, _stopping.IsCancellationRequested ? "this node has stopped" : _notStarted, []);

    /// <inheritdoc cref="RaftKvNode.TransferLeadershipsAsync"/>
    public Task TransferLeadershipsAsync() => _running?.TransferLeadershipsAsync() ?? Task.CompletedTask;

    /// <inheritdoc cref="RaftKvNode.StopAsync"/>
    public Task StopAsync(CancellationToken cancellationToken = default) => _stopped.Value.WaitAsync(cancellationToken);

    /// <inheritdoc cref="RaftKvNode.DisposeAsync"/>
    public async ValueTask DisposeAsync()
    {
        await _stopped.Value.ConfigureAwait(false);
        Parts.MarkDisposed();
    }

    /// <inheritdoc cref="RaftKvNode.Dispose"/>
    public void Dispose()
    {
        _stopped.Value.ForBlocking().GetAwaiter().GetResult();
        Parts.MarkDisposed();
    }

    private async Task OpenOnceAsync(ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _stopping.Token);
        // The messages of the start are written when it returns or throws.
        using var queued = new QueuedLoggerFactory(loggers);
        _flushLog = queued.Flush;
        try
        {
            either.Token.ThrowIfCancellationRequested();
            if (Refusal is not null)
                throw Refusal;
            loggers = queued;
            var open = await OpenPartsAsync(loggers, either.Token).ConfigureAwait(false);
            open.DescribeWork = () => DescribeWork(open.Runtime);
            var running = new RunningNode(Parts, open, loggers, isInMemory: Starter is not null, _firstReady, _stopping.Token);
            await running.LeaveIfRemovedAsync().ConfigureAwait(false);
            Parts.Connect(open);
            _running = running;
            _ = ReportFailureAsync(open.Runtime.Failure);
            _ = _lostWork.EndCallsOnFailureAsync(open.Runtime.Shutdown, Parts.OpenCalls);
            await StartKeepersAsync(running, either.Token).ConfigureAwait(false);
            _ = ClosePortOnFailureAsync();
            Parts.AdmitRequests();
            if (!IsDisplaced)
                await PrepareToServeAsync(loggers, either.Token).ConfigureAwait(false);
            Parts.CompleteStart();
        }
        catch (Exception e) when (e is DataDirectoryException or InvalidDataException or IOException or UnauthorizedAccessException
            or Engine.Wal.WalDamagedException or Engine.Wal.WalForeignDataException or StoreDamagedException or StoreFailedException)
        {
            // Messages of the operating system name an inner path, or none.
            var message = e is (IOException and not MasterKeyException) or UnauthorizedAccessException
                ? $"data directory {Options.DataDirectory} cannot be used: {e.Message}"
                : e.Message;
            Parts.FailStart(message);
            throw new RaftKvStartException(message, e);
        }
        catch (Exception e)
        {
            Parts.FailStart(e.Message.TrimEnd('.'));
            throw;
        }
    }

    private async Task<OpenNode> OpenPartsAsync(ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        var logger = NodeLog.Create(loggers);
        Parts.Renewer.Logger = logger;
        Parts.DefaultClient.Context.Logger = logger;
        var choosesAddress = Options.Members.Count == 0;
        if (choosesAddress)
            Options.Members = [new RaftKvMember(Name, PeerPort.LastAddress(Parts.Files, Options.DataDirectory, Name))];
        NodeLog.Starting(logger, Options);
        var began = Parts.Clock.GetTimestamp();
        var open = await (Starter?.Invoke(loggers) ?? EnterClusterAsync(loggers, choosesAddress, cancellationToken)).ConfigureAwait(false);
        NodeLog.Started(logger, Name, (long)Parts.Clock.GetElapsedTime(began).TotalMilliseconds, open.Recovered);
        if (choosesAddress && open.Directory.Members.Current.Members is [var single])
            NodeLog.SingleNode(logger, Name, open.Directory.FullPath, single.Address);
        NodeLog.WarnOfLowMemory(logger, Name, open.Runtime.Memory.Limit);
        if (Starter is null && Parts.Files is not MemoryDisk)
            NodeLog.WarnOfOpenAccess(logger, open.Directory, Options.KeyFile);
        if (open.Directory.Keys is { } keys)
            NodeLog.MasterKeyInUse(logger, keys.MasterKeyId);
        return open;
    }

    private Task<OpenNode> EnterClusterAsync(ILoggerFactory loggers, bool canMove, CancellationToken cancellationToken) =>
        new ClusterEntry(Options, Parts.Files, Parts.Clock, loggers, OnSearch) { CanMove = canMove }.StartAsync(
            (port, choice) =>
                NodeStarter.StartAsync(Options, Parts.Files, Parts.Memory, loggers, port, choice, Parts.Metrics.Instruments, cancellationToken),
            cancellationToken,
            _stopping.Token);

    private async Task StartKeepersAsync(RunningNode running, CancellationToken cancellationToken)
    {
        running.AnswerPeers();
        try
        {
            if (Starter is null)
                await running.AwaitClaimsAsync(cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            // The node may be a second cluster, and must not serve. The stop waits for this call, so it is not awaited.
            _ = StopAsync(CancellationToken.None);
            throw;
        }
        finally
        {
            running.Start();
        }
    }

    private async Task PrepareToServeAsync(ILoggerFactory loggers, CancellationToken cancellationToken)
    {
        try
        {
            if (Options.RestoreFrom is { } path)
            {
                var restore = new InitialRestore(Parts.Tenants, Parts.Backups, Options, path, NodeLog.Create(loggers)) { OnWaiting = OnRestore };
                await restore.RunAsync(Failure, cancellationToken).ConfigureAwait(false);
                _notRestored = null;
            }

            if (Options.ClientAddress is not null && Starter is null)
                await Running.ListenForClientsAsync(cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            // The node must not serve an empty cluster, or run without its port. The stop waits for this call, so it is not awaited.
            _ = StopAsync(CancellationToken.None);
            throw;
        }
    }

    private async Task ReportFailureAsync(Task<string> failure)
    {
        var reason = await failure.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        try
        {
            // The application may exit at once, and the log has the cause.
            _flushLog!();
        }
        finally
        {
            _failure.TrySetResult(reason);
        }
    }

    /// <summary>Sends the clients to other nodes. The application of a removed node runs on, and would keep them.</summary>
    private async Task ClosePortOnFailureAsync()
    {
        await Failure.ConfigureAwait(false);
        Running.CloseClients();
        await Parts.Port.CloseAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>A node without a host, such as a server's, leaves without a stay.</summary>
    private InstanceWork DescribeWork(NodeRuntime runtime) => _stopStep is not InstanceWork.Idle and var step ? step
        : runtime.Shutdown.StopReason is not null ? InstanceWork.Leaving
        : NodeQueues.Of(Parts.DefaultClient.Context).Workers.HasJobs ? InstanceWork.HasJobs : InstanceWork.Idle;

    private void OnRestore(string state)
    {
        _notRestored = state;
        _restoring.TrySetResult();
        _waiting.TrySetResult();
    }

    private void OnSearch(string state)
    {
        _notStarted = $"this node looks for its cluster: {state}";
        _waiting.TrySetResult();
        // The application must not start before the restore.
        if (Options.RestoreFrom is null)
            _searching.TrySetResult();
    }

    private async Task StopInTimeAsync()
    {
        if (await _lostWork.TryWaitForStopAsync(Task.Run(StopOnceAsync)).ConfigureAwait(false))
            return;
        // The parts stay open, because a thread that has not ended may still use their files and memory.
        Running.LogUnfinishedStop(LostWork.StopTime);
        _flushLog!();
    }

    private async Task StopOnceAsync()
    {
        var closed = Parts.Port.CloseAsync();
        await (_running?.Runtime.Shutdown.WaitForPartAsync(closed) ?? closed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _stopping.CancelAsync().ConfigureAwait(false);
        Task? opening;
        lock (_gate)
        {
            // OpenAsync then finds a canceled task.
            opening = _opening ??= Task.FromCanceled(_stopping.Token);
        }

        await opening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Parts.MarkStopped();
        if (_running is { } running)
            await running.DisposeAsync().ConfigureAwait(false);
        else
            Parts.Metrics.Dispose();
        ListenerQueue.Flush();
        _flushLog?.Invoke();
    }
}
