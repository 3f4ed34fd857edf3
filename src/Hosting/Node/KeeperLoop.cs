namespace RaftKv.Hosting.Node;

/// <summary>
/// Runs the keepers of a node in rounds. It has neither a clock nor a thread, so a simulation can drive it. Not thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a keeper has one run at a time. A run that is slow or fails delays no other keeper: <c>KeeperLoopTests</c>.
/// Invariant: a keeper is told of a change of the catalogue until a run that began after the change has succeeded: <c>KeeperLoopTests</c>.
/// Invariant: after a round without the leadership of the meta group, its keepers are new and know nothing: <c>KeeperLoopTests</c>.
/// </remarks>
/// <param name="keepers">Keepers that run on every node.</param>
/// <param name="createLeaderKeepers">Creates the keepers that run only while this node leads the meta group.</param>
/// <param name="start">Starts a run: on the thread pool, or on the thread of a simulation.</param>
/// <param name="onDefect">Gets the unexpected exceptions of keepers, from any thread.</param>
/// <param name="stopping">Cancels all runs, and no further one begins.</param>
#pragma warning disable CA1001 // the source of the leadership's token has no timer and no handle
internal sealed class KeeperLoop(
#pragma warning restore CA1001
    IEnumerable<IKeeper> keepers,
    Func<IEnumerable<IKeeper>> createLeaderKeepers,
    Func<Func<Task>, Task> start,
    Action<Exception> onDefect,
    CancellationToken stopping)
{
    private readonly List<Entry> _entries = [.. keepers.Select(keeper => new Entry(keeper, stopping))];
    private CancellationTokenSource? _leadership;
    private ulong _applied;

    /// <summary>Starts each keeper that is due, and does not wait for it.</summary>
    /// <param name="now">Monotonic nanoseconds.</param>
    /// <param name="applied">Applied index of the meta group on this node.</param>
    /// <param name="isLeader">True if this node leads the meta group.</param>
    /// <returns>True if a keeper has missed a new change of the catalogue because its run is still under way.</returns>
    public bool RunRound(long now, ulong applied, bool isLeader)
    {
        UpdateLeadership(isLeader);
        _entries.RemoveAll(static entry => entry.Cancellation.IsCancellationRequested);
        var isMissed = false;
        foreach (var entry in _entries)
        {
            if (entry.Run.IsCompleted)
                entry.Run = RunIfDueAsync(entry, new KeeperRound(now, isLeader, applied != entry.Reconciled), applied);
            else
                isMissed = true;
        }

        var isNew = applied != _applied;
        _applied = applied;
        return isMissed && isNew;
    }

    private void UpdateLeadership(bool isLeader)
    {
        if (isLeader && _leadership is null)
        {
            _leadership = CancellationTokenSource.CreateLinkedTokenSource(stopping);
            foreach (var keeper in createLeaderKeepers())
                _entries.Add(new Entry(keeper, _leadership.Token));
        }
        else if (!isLeader && _leadership is not null)
        {
            _leadership.Cancel();
            _leadership.Dispose();
            _leadership = null;
        }
    }

    private async Task RunIfDueAsync(Entry entry, KeeperRound round, ulong applied)
    {
        try
        {
            if (!entry.Keeper.IsDue(round))
                return;
            await StartAsync(entry, round).ConfigureAwait(false);
            entry.Reconciled = applied;
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException or IOException or ObjectDisposedException)
        {
            // A group had no leader, the disk was full, or the node stops. A later round tries again.
        }
#pragma warning disable CA1031 // a defect costs one run of one keeper
        catch (Exception e)
#pragma warning restore CA1031
        {
            onDefect(e);
        }
    }

    /// <summary>A method of its own, so that a keeper that is not due allocates no closure.</summary>
    private Task StartAsync(Entry entry, KeeperRound round) => start(() => entry.Keeper.ReconcileAsync(round, entry.Cancellation));

    private sealed class Entry(IKeeper keeper, CancellationToken cancellation)
    {
        public IKeeper Keeper => keeper;

        public CancellationToken Cancellation => cancellation;

        /// <summary>The latest run. It never fails.</summary>
        public Task Run { get; set; } = Task.CompletedTask;

        /// <summary>Applied index of the meta group at the beginning of the last successful run.</summary>
        public ulong Reconciled { get; set; }
    }
}
