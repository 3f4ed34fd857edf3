using RaftKv.Consensus.Groups.Shards;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>Runs the turns of a node under the faults of its machine: a slow or hung disk, and threads that stand still within a turn.</summary>
internal sealed class MachineDriver : SteppedDriver
{
    private readonly Process _process;
    private readonly SeededRandom _random;
    private readonly SimulationOptions _options;

    // False while a turn is suspended and other events happen: reads of the clock by the log or by callers must not be suspended again.
    private bool _turnRuns;
    private int _running;

    public MachineDriver(Process process, SeededRandom random, TurnClock clock, SimulationOptions options, int shardCount)
        : base(process.Scheduler, process.Clock, random, shardCount)
    {
        (_process, _random, _options) = (process, random, options);
        WritesHoldShard = options.WritesHoldShard && shardCount == 1;
        clock.Looked = OnLook;
    }

    /// <summary>Duration for which one of the next turns is suspended; 0 for none.</summary>
    public long StallFor { get; set; }

    /// <summary>Shard whose turn is suspended; null for any.</summary>
    public int? StallShard { get; set; }

    protected override bool WritesHoldShard { get; }

    protected override bool TakesLateBatches => _options.MinSyncTime is null;

    protected override long HungUntil => _process.Machine.Faults.HungUntil;

    protected override long SliceTime => _process.Machine.SliceTime;

    protected override void After(long delay, Action action) => _process.After(delay, action);

    protected override long DrawSyncTime()
    {
        var faults = _process.Machine.Faults;
        var time = _random.Time(_options.MinSyncTime ?? _options.SyncTime / 4, _options.SyncTime) * faults.Slowness;
        if (faults.Slowness > 1)
            faults.SlowSyncEnd = _process.Scheduler.Now + time;
        return time + (_options.SlowNode == _process.Number ? SimulationOptions.SlowNodeSyncTime : 0);
    }

    protected override void RunTurn(Shard shard)
    {
        var interrupted = _turnRuns;
        (_turnRuns, _running) = (true, shard.Number);
        try
        {
            shard.RunTurn();
        }
        finally
        {
            _turnRuns = interrupted;
        }
    }

    protected override void AfterTurn(Shard shard) => _process.AfterTurn(shard);

    /// <summary>Runs other events while the thread that has read the clock is suspended.</summary>
    private void OnLook()
    {
        // A command's thread cannot run the other events: one that ends the process would wait for this thread.
        if (StallFor == 0 || !_turnRuns || OwnThread.IsInCommand || (StallShard is { } shard && shard != _running) || !_random.Chance(500))
            return;
        Stall();
    }

    private void Stall()
    {
        var until = _process.Scheduler.Now + StallFor;
        var stalled = _running;
        (StallFor, _turnRuns) = (0, false);
        _process.Cluster.Story.Tell(_process.Machine, "a turn stands still");
        _process.Cluster.Outside.Enter(() =>
        {
            while (_process.Cluster.Problem is null && _process.Cluster.Step(until))
            {
            }
        });
        (_turnRuns, _running) = (true, stalled);
        _process.Cluster.Story.Tell(_process.Machine, "the turn goes on");
    }
}
