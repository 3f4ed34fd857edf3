using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Wal.Log;
using RaftKv.Tests.Harness.Io;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>
/// Runs the turns of a node as events, with the same dependencies as between the real threads. Shards continue while the log syncs, except
/// in the mode in which the only shard waits for its writes. A subclass adds the faults of a machine.
/// </summary>
internal class SteppedDriver(Scheduler scheduler, MachineClock clock, SeededRandom random, int shardCount) : INodeDriver
{
    private const long UpkeepInterval = 25 * Millisecond;

    /// <summary>Other shards look at the log at this interval while their batches wait.</summary>
    private const long LookInterval = 5 * Millisecond;

    private readonly bool[] _isScheduled = new bool[shardCount];
    private readonly bool[] _isInTurn = new bool[shardCount];
    private readonly bool[] _hasFailed = new bool[shardCount];
    private readonly LinkedList<Action> _background = [];
    private readonly long[] _timer = new long[shardCount];
    private IReadOnlyList<Shard> _shards = [];
    private WalWriter? _log;
    private Action<Exception>? _onFailure;
    private bool _isWriting;

    // Shard whose thread writes the log, and true if the disk has answered while its turn was suspended.
    private int _writer;
    private bool _hasAnswer;

    // Events that wait for the end of a suspension; null without one.
    private List<Action>? _suspended;

    /// <summary>True while a turn is in progress or suspended.</summary>
    public bool IsInTurn => _isInTurn.Contains(true);

    /// <summary>Start of the current log write; null if there is none.</summary>
    public long? WritingSince { get; private set; }

    /// <inheritdoc/>
    public IReadOnlyList<Reactor> Reactors => [];

    /// <summary>True if the only shard waits for its writes.</summary>
    protected virtual bool WritesHoldShard => false;

    /// <summary>True if a write of the log also takes the batches that are posted during its sync.</summary>
    protected virtual bool TakesLateBatches => false;

    /// <summary>Time until which the disk does not answer.</summary>
    protected virtual long HungUntil => 0;

    /// <summary>Duration of a long command's slice.</summary>
    protected virtual long SliceTime => 0;

    /// <summary>Delays all events until the returned action is called.</summary>
    public Action Suspend()
    {
        var events = _suspended = [];
        return () =>
        {
            _suspended = null;
            events.ForEach(action => After(0, action));
        };
    }

    /// <summary>Ends the threads of long commands, which would otherwise wait for a slice for ever.</summary>
    public void StopCommands()
    {
        foreach (var shard in _shards)
            shard.Context.LongCommands.Stop();
    }

    /// <inheritdoc/>
    public void Wake(int shard)
    {
        if (_shards.Count > 0)
            Schedule(shard);
    }

    /// <inheritdoc/>
    public void Start(IReadOnlyList<Shard> shards, WalWriter log, Action<Exception> onFailure)
    {
        (_shards, _log, _onFailure) = (shards, log, onFailure);
        for (var i = 0; i < shards.Count; i++)
            Schedule(i);
        After(UpkeepInterval, Upkeep);
    }

    /// <inheritdoc/>
    public void RunInBackground(Action work)
    {
        var waiting = _background.AddLast(work);
        After(random.Time(10 * Microsecond, 2 * Millisecond), () => RunOnce(waiting));
    }

    /// <inheritdoc/>
    public ValueTask StopAsync(string reason)
    {
        _log?.Finish();
        foreach (var shard in _shards.Where(shard => !_hasFailed[shard.Number]))
            shard.Stop(reason);
        _shards = [];
        // No store is closed under a reader.
        while (_background.First is { } waiting)
            RunOnce(waiting);
        return ValueTask.CompletedTask;
    }

    /// <summary>Runs an event of the node after a delay.</summary>
    protected virtual void After(long delay, Action action) => scheduler.After(delay, () =>
    {
        if (_suspended is null)
            action();
        else
            _suspended.Add(action);
    });

    protected virtual long DrawSyncTime() => random.Time(200 * Microsecond, 2 * Millisecond);

    protected virtual void RunTurn(Shard shard) => shard.RunTurn();

    protected virtual void AfterTurn(Shard shard)
    {
        // Only a subclass has checks.
    }

    private void Schedule(int shard)
    {
        if (_isScheduled[shard])
            return;
        _isScheduled[shard] = true;
        After(WakingTime() + SliceTimeOf(_shards[shard]), () => Turn(shard));
    }

    private void RunOnce(LinkedListNode<Action> work)
    {
        if (work.List is null)
            return;
        _background.Remove(work);
        work.Value();
    }

    private long SliceTimeOf(Shard shard) => shard.Context.LongCommands.IsAnyRunning ? SliceTime : 0;

    /// <summary>Returns the time in which a thread wakes up.</summary>
    private long WakingTime() => random.Time(1 * Microsecond, 20 * Microsecond);

    private void Turn(int number)
    {
        _isScheduled[number] = false;
        // Its thread is in a sync or suspended, and checks its inbox afterwards.
        if (_shards.Count == 0 || _hasFailed[number] || _isInTurn[number] || (_isWriting && WritesHoldShard))
            return;
        var shard = _shards[number];
        shard.Inbox.WakeUp();
        _isInTurn[number] = true;
        try
        {
            RunTurn(shard);
        }
        catch (Exception e) when (e is not (SimulatedCrashException or SimulationViolationException or InvariantViolationException))
        {
            _hasFailed[number] = true;
            _onFailure!(e);
            shard.Stop($"the node failed: {e.Message}");
            return;
        }
        finally
        {
            _isInTurn[number] = false;
        }

        AfterTurn(shard);
        if (_hasAnswer && _writer == number)
            EndWrite();
        if (_log!.HasPostedBatches)
            BeginWrite(number);
        if (!_isWriting || !WritesHoldShard)
            Sleep(shard);
    }

    private void Sleep(Shard shard)
    {
        if (!shard.Inbox.TryFallAsleep())
        {
            Schedule(shard.Number);
            return;
        }

        var deadline = shard.NextDeadline;
        if (deadline == long.MaxValue)
            return;
        var wait = clock.Until(deadline) + WakingTime() + SliceTimeOf(shard);
        var due = scheduler.Now + wait;
        // An earlier timer finds nothing due and sets the next one.
        if (_timer[shard.Number] > scheduler.Now && _timer[shard.Number] <= due)
            return;
        _timer[shard.Number] = due;
        After(wait, () =>
        {
            if (_timer[shard.Number] == due)
                _timer[shard.Number] = 0;
            if (!_isScheduled[shard.Number])
                Turn(shard.Number);
        });
    }

    private void BeginWrite(int shard)
    {
        if (_isWriting)
            return;
        (_isWriting, _writer) = (true, shard);
        WritingSince = scheduler.Now;
        _log!.CollectPosted();
        After(DrawSyncTime(), EndWrite);
    }

    private void EndWrite()
    {
        if (_shards.Count == 0)
            return;
        var hung = HungUntil - scheduler.Now;
        if (hung > 0)
        {
            // The fault may end earlier.
            After(Math.Min(hung, UpkeepInterval), EndWrite);
            return;
        }

        // The thread that has started the write takes the answer. If it stands still, another one does.
        _hasAnswer = _isInTurn[_writer];
        if (!_hasAnswer)
        {
            TakeAnswer();
            return;
        }

        var write = WritingSince;
        if (_shards.Count > 1)
        {
            After(LookInterval, () =>
            {
                if (_hasAnswer && WritingSince == write)
                    TakeAnswer();
            });
        }
    }

    private void TakeAnswer()
    {
        _hasAnswer = false;
        if (TakesLateBatches)
            _log!.CollectPosted();
        _log!.RunCollected();
        (_isWriting, WritingSince) = (false, null);
        if (_log.HasPostedBatches)
            BeginWrite(Math.Max(0, Array.IndexOf(_isInTurn, false)));
        else if (WritesHoldShard)
            Schedule(0);
    }

    private void Upkeep()
    {
        if (_shards.Count == 0)
            return;
        if (!_isWriting && !(_shards.Count == 1 && IsInTurn) && !_log!.HasPostedBatches && HungUntil <= scheduler.Now)
            _log.RunOnce();
        After(UpkeepInterval, Upkeep);
    }
}
