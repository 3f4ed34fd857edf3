using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Engine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// The ways in which a node ends. An orderly stop transfers the leaderships, drains the requests and closes the parts. A failure refuses
/// requests at once. Thread-safe.
/// </summary>
/// <param name="shards">The shards of the node.</param>
/// <param name="refuseRequests">Makes the node refuse new requests of its callers. Can be called several times.</param>
/// <param name="logger">Logs a failure.</param>
internal sealed partial class NodeShutdown(Shard[] shards, Action refuseRequests, ILogger logger)
{
    private const string Removed = "this node was removed from the cluster";

    private const string OutOfMemory = "the process ran out of memory, probably because its heap was full; the stored data is intact: "
        + "give the process more memory or lower memoryBytes, and start it again";

    private const int SecondsForLostTasks = 3;

    private readonly TaskCompletionSource<string> _failure = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private string? _failureReason;
    private volatile bool _isStopping;
    private volatile bool _isRemoved;
    private volatile TaskCompletionSource _transfersEnded = NewSignal();
    private int _disposed;
    private bool _hasLoggedFailure;

    /// <inheritdoc cref="NodeRuntime.Failure"/>
    public Task<string> Failure => _failure.Task;

    /// <summary>True if the node has failed because a store is damaged. The next start replaces the store.</summary>
    public bool HasDamagedStore { get; private set; }

    /// <summary>True after <see cref="Leave"/>.</summary>
    public bool IsRemoved => _isRemoved;

    /// <summary>The reason why the node is about to stop or has stopped; null while it runs.</summary>
    public string? StopReason =>
        Volatile.Read(ref _disposed) != 0 ? "this node has stopped" : _isRemoved ? Removed
        : IsOutOfMemory ? $"this node failed: {OutOfMemory}" : _isStopping ? "this node is stopping" : null;

    /// <summary>True if the node leads groups that another node may take over, after <see cref="PrepareStop"/>.</summary>
    public bool HasToTransfer => !_failure.Task.IsCompleted && shards.Any(s => s.Balancer.HasToTransfer);

    /// <summary>True if the node has failed because an allocation has.</summary>
    public bool IsOutOfMemory => Volatile.Read(ref _failureReason) is OutOfMemory;

    /// <summary>Returns the reason of a failure for the operator. The runtime's own text for a failed allocation names only a type.</summary>
    public static string Describe(Exception failure) =>
        failure.GetBaseException() is OutOfMemoryException and not InsufficientMemoryException ? OutOfMemory : failure.Message;

    /// <summary>Waits until a part has stopped, but only briefly after a full heap: a task that cannot store its exception never ends.</summary>
    public Task WaitForPartAsync(Task stopped) =>
#pragma warning disable CA2027 // WaitAsync would need memory for its exception too
        IsOutOfMemory ? Task.WhenAny(stopped, Task.Delay(TimeSpan.FromSeconds(SecondsForLostTasks), Ambient.Time)) : stopped;
#pragma warning restore CA2027

    /// <summary>Stops the node, because it is no longer a member.</summary>
    /// <param name="advice">The rest of the sentence for the operator.</param>
    public void Leave(string advice)
    {
        _isRemoved = true;
        Fail(new InvalidOperationException($"{Removed}; {advice}"));
    }

    /// <summary>Stops the node because of an error. Only the first error counts. A call that a full heap interrupts can be repeated.</summary>
    public void Fail(Exception failure)
    {
        var reason = Describe(failure);
        // The result comes last, because the application may exit on it, or send a request that must be refused.
        if (!Interlocked.Exchange(ref _hasLoggedFailure, true))
            LogFailed(logger, failure, reason);
        HasDamagedStore |= !_failure.Task.IsCompleted && failure is StoreDamagedException;
        var first = Interlocked.CompareExchange(ref _failureReason, reason, null) ?? reason;
        Refuse();
        _failure.TrySetResult(first);
        SignalTransfersEnded();
    }

    /// <summary>
    /// First step of a stop: transfers the leaderships to nodes that accept them, within a time limit. From then on
    /// this node accepts no leadership and tells others that it stops.
    /// </summary>
    public async Task TransferLeadershipsAsync(TimeSpan atMost, CancellationToken cancellationToken)
    {
        if (Volatile.Read(ref _disposed) != 0)
            return;
        // From now on load balancers see that the node is not ready.
        _isStopping = true;
        PrepareStop();
        try
        {
            for (var ended = _transfersEnded.Task; HasToTransfer; ended = _transfersEnded.Task)
                await ended.WaitAsync(atMost, Ambient.Time, cancellationToken).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            // No other node has accepted the remaining leaderships. The node stops although it leads.
        }
    }

    /// <summary>Begins the transfer of all leaderships.</summary>
    public void PrepareStop()
    {
        foreach (var shard in shards)
        {
            shard.Balancer.ExpectStop();
            shard.Inbox.Post(shard.PrepareStop);
        }
    }

    /// <summary>Refuses new requests of this node's callers and waits for those under way; false after the time limit.</summary>
    public Task<bool> DrainAsync(TimeSpan atMost)
    {
        Refuse();
        return shards.RunOnEachAsync(Failure, (shard, done) => shard.Idle.Add(done), atMost);
    }

    /// <summary>Last step of a stop: refuses all requests. True for the first caller, which closes the node's parts.</summary>
    public bool TryBeginClose()
    {
        Refuse();
        return Interlocked.Exchange(ref _disposed, 1) == 0;
    }

    public void SignalTransfersEnded() => Interlocked.Exchange(ref _transfersEnded, NewSignal()).TrySetResult();

    private void Refuse()
    {
        // Set first, because a refused request gets the stop's reason.
        _isStopping = true;
        refuseRequests();
    }

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    [LoggerMessage(80, LogLevel.Critical, "the node stops: {reason}")]
    private static partial void LogFailed(ILogger logger, Exception failure, string reason);
}
