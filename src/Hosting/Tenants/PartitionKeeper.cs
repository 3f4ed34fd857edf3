using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>
/// Moves and splits partitions: on request, after a change of the ring, and for tenants that get more partitions. Runs
/// on the leader of the meta group, with a few moves at a time, because each costs its groups time and bandwidth.
/// </summary>
/// <remarks>
/// Invariant: a group that does not answer delays only its own moves. One of them keeps asking the group. The others
/// start after its answer: <c>PartitionKeeperTests</c>.
/// </remarks>
/// <param name="moves">Records the moves and runs their steps.</param>
/// <param name="splits">Records the splits.</param>
/// <param name="executor">Executes the steps of the moves.</param>
/// <param name="longestCommand">Longest command that nodes can send each other, in bytes.</param>
/// <param name="stopping">
/// Cancels the requests of a move. The end of the leadership does not: a released partition is not served until its move is complete.
/// </param>
internal sealed class PartitionKeeper(
    PartitionMoves moves, PartitionSplits splits, IOperationExecutor executor, int longestCommand, CancellationToken stopping) : IKeeper
{
    /// <summary>Maximum number of concurrent moves whose groups answer, without the long ones.</summary>
    private const int MaxMoves = 2;

    /// <summary>The same with the long ones, see <see cref="PartitionMover.IsLong"/>.</summary>
    private const int MaxWithLongMoves = 8;

    /// <summary>Maximum number of concurrent moves. Moves that wait for an unreachable group count as well.</summary>
    private const int MaxAllMoves = 64;

    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    private readonly ClientClock _clock = ClientClock.Of(executor);

    // Ring for which no partition has to move, except for partitions that wait for unresponsive groups.
    private HashRing? _balancedRing;
    private HashSet<uint> _unresponsiveGroups = [];
    private volatile ActiveMove[] _active = [];

    /// <summary>Returns the latest mover of a partition whose move this node runs; null if there is none. Thread-safe.</summary>
    public PartitionMover? FindMover(uint partition) => Array.Find(_active, m => m.Record.Partition == partition)?.Mover;

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged || moves.Ring != _balancedRing;

    /// <summary>Completes when no partition has to move. If the leadership ends before, the next leader continues the moves.</summary>
    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var underWay = new List<ActiveMove>();
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            try
            {
                if (await StepAsync(underWay, cancellationToken).ConfigureAwait(false))
                    return;
            }
            catch (RaftKvException)
            {
                // The meta group had no leader. The moves under way go on.
                await _clock.DelayAsync(ReportInterval, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Removes completed moves, starts new ones, and waits for the next to end. Returns true if there is none left.</summary>
    private async Task<bool> StepAsync(List<ActiveMove> underWay, CancellationToken leadership)
    {
        // A move that started with an older ring can end in a group that the new ring does not name.
        if (underWay.RemoveAll(m => m.Task.IsCompleted) > 0)
            _balancedRing = null;
        // A group that is given up never answers, so its other moves must start in order to end.
        var unresponsive = underWay.Select(m => m.UnresponsiveGroup).Where(g => g != 0 && (g == uint.MaxValue || !executor.IsGivenUp(g))).ToHashSet();
        if (!unresponsive.SetEquals(_unresponsiveGroups))
            (_unresponsiveGroups, _balancedRing) = (unresponsive, null);
        var recorded = await moves.ReadMovesLocallyAsync(leadership).ConfigureAwait(false);
        foreach (var moving in underWay)
        {
            if (recorded.Find(m => m.Partition == moving.Record.Partition) is not { } now)
                continue;
            // The partition is in its new group, but old data remains elsewhere.
            if (now.IsDone && !moving.Record.IsDone)
                _balancedRing = null;
            moving.UpdateRecord(now);
        }

        foreach (var move in recorded)
        {
            // A completed move whose old data remains takes memory in its group until it is removed.
            if ((move.IsDone || HasRoom(underWay)) && !WaitsForGroup(move) && !underWay.Exists(m => m.Record.Partition == move.Partition))
                underWay.Add(new ActiveMove(move, moving => MoveAsync(moving, leadership)));
        }

        _active = [.. underWay];
        if (HasRoom(underWay) && await BeginMovesAsync(recorded, leadership).ConfigureAwait(false))
            return false;
        if (underWay.Count > 0)
            await Task.WhenAny([.. underWay.Select(m => m.Task), _clock.DelayAsync(ReportInterval, leadership)]).ConfigureAwait(false);
        return underWay.Count == 0;
    }

    /// <summary>
    /// True if another move can start. Removals do not count: they cost little, and can wait long for a group without a
    /// leader.
    /// </summary>
    private static bool HasRoom(List<ActiveMove> underWay)
    {
        var running = underWay.FindAll(m => !m.Record.IsDone && m.UnresponsiveGroup == 0);
        return underWay.Count(m => !m.Record.IsDone) < MaxAllMoves && running.Count < MaxWithLongMoves && running.Count(m => !m.IsLong) < MaxMoves;
    }

    /// <summary>Records some moves that the tenants or the ring require. Returns false if there is none.</summary>
    private async Task<bool> BeginMovesAsync(List<PartitionMoveRecord> underWay, CancellationToken leadership)
    {
        if (await splits.TryBeginSplitsAsync(underWay, MaxMoves, leadership).ConfigureAwait(false))
            return true;
        var current = moves.Ring;
        if (current == _balancedRing)
            return false;
        var (found, begun) = (false, 0);
        await foreach (var move in moves.FindDisplacedAsync(current, leadership).ConfigureAwait(false))
        {
            // These partitions are checked again after their moves, or when their groups answer.
            if (WaitsForGroup(move) || underWay.Exists(m => !m.IsDone && m.Partition == move.Partition))
                continue;
            found = true;
            if (await moves.TryBeginMoveAsync(move, leadership).ConfigureAwait(false) && ++begun == MaxMoves)
                return true;
        }

        if (!found)
            _balancedRing = current;
        // The tenant was changed concurrently. Its partition still has to move.
        else if (begun == 0)
            await _clock.DelayAsync(RetryInterval, leadership).ConfigureAwait(false);
        return found;
    }

    private bool WaitsForGroup(PartitionMoveRecord move) =>
        _unresponsiveGroups.Contains(move.From) || (!move.IsCancelled && move.Targets.Any(t => _unresponsiveGroups.Contains(t.Group)));

    private async Task MoveAsync(ActiveMove moving, CancellationToken leadership)
    {
        var requestedGroup = 0u;
        while (!leadership.IsCancellationRequested)
        {
            try
            {
                var isOver = await moves.ContinueMoveAsync(
                    moving.Record, (move, order) => SendAsync(moving, move, order, leadership), stopping, group => requestedGroup = group)
                    .ConfigureAwait(false);
                if (isOver)
                    return;
                moving.UnresponsiveGroup = 0;
            }
            catch (RaftKvException)
            {
                // If it was the meta group that did not answer, this node will soon lose its leadership.
                moving.UnresponsiveGroup = requestedGroup;
                await _clock.DelayAsync(ReportInterval, leadership).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (OperationCanceledException)
            {
                return;
            }
        }
    }

    private async Task<PartitionMoveRecord?> SendAsync(ActiveMove moving, PartitionMoveRecord move, ulong order, CancellationToken leadership)
    {
        var ended = new TaskCompletionSource<MoveOutcome>(TaskCreationOptions.RunContinuationsAsynchronously);
        var mover = new PartitionMover(executor, move, order, longestCommand, (_, outcome) => ended.TrySetResult(outcome))
        {
            WaitsForReports = await moves.IsAutomaticAsync(move, stopping).ConfigureAwait(false),
        };
        moving.Mover = mover;
        mover.Start();
        // The loop below can wait for the catalogue for seconds, while the next leader runs the move.
        using var stop = leadership.Register(mover.Stop);
        try
        {
            var (revision, reported) = (order, 0L);
            while (await Task.WhenAny(ended.Task, _clock.DelayAsync(ReportInterval, leadership)).ConfigureAwait(false) != ended.Task)
            {
                moving.UnresponsiveGroup = mover.UnresponsiveGroup;
                moving.IsLong |= mover.IsLong;
                if (leadership.IsCancellationRequested)
                    break;
                // Another node has changed the record: it drives the move, or has sent the partition elsewhere. Read the record again.
                if (mover.SentBytes == reported)
                {
                    if (await moves.IsChangedAsync(move, revision, stopping).ConfigureAwait(false))
                        break;
                    continue;
                }

                reported = mover.SentBytes;
                if ((revision = await moves.ReportAsync(move with { SentBytes = reported }, revision, stopping).ConfigureAwait(false)) == 0)
                    break;
            }
        }
        finally
        {
            mover.Stop();
        }

        if (await ended.Task.ConfigureAwait(false) == MoveOutcome.Moved)
            return move with { To = mover.To, ReleasedTransfer = mover.TransferNumber, SentBytes = mover.SentBytes };
        // The partition was sent elsewhere, or all its keys were removed at once, or its group does not know it yet.
        await _clock.DelayAsync(RetryInterval, stopping).ConfigureAwait(false);
        return null;
    }

    /// <summary>A move that this node runs.</summary>
    private sealed class ActiveMove
    {
        private volatile PartitionMoveRecord _record;
        private volatile uint _unresponsiveGroup;
        private volatile bool _isLong;
        private volatile PartitionMover? _mover;

        public ActiveMove(PartitionMoveRecord record, Func<ActiveMove, Task> move)
        {
            _record = record;
            Task = Task.Run(() => move(this));
        }

        /// <summary>Latest record of the move from the catalogue.</summary>
        public PartitionMoveRecord Record => _record;

        public Task Task { get; }

        /// <summary>Mover of the latest attempt; null before the first one.</summary>
        public PartitionMover? Mover
        {
            get => _mover;
            set => _mover = value;
        }

        /// <summary>Group that does not answer the move; 0 if there is none. See <see cref="PartitionMover.UnresponsiveGroup"/>.</summary>
        public uint UnresponsiveGroup
        {
            get => _unresponsiveGroup;
            set => _unresponsiveGroup = value;
        }

        /// <summary>True once an attempt was <see cref="PartitionMover.IsLong"/>.</summary>
        public bool IsLong
        {
            get => _isLong;
            set => _isLong = value;
        }

        public void UpdateRecord(PartitionMoveRecord now)
        {
            // A new move does not wait for a group that only has old data of the partition.
            if (_record.IsDone && !now.IsDone)
                (UnresponsiveGroup, Mover) = (0, null);
            _record = now;
        }
    }
}
