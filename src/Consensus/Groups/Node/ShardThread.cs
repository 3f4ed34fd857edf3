using System.Globalization;
using System.Runtime.ExceptionServices;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine;
using RaftKv.Engine.Kernel;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// Runs the turns of a shard: when an event has arrived, and when its next deadline is reached. Between turns the
/// thread serves sockets with its <see cref="Reactor"/>, so a request is received, served and answered on one thread.
/// </summary>
/// <remarks>
/// Invariant: the messages and replies of a turn leave before the log begins to write, and none of them promises
/// entries that this write makes durable.
/// </remarks>
internal sealed class ShardThread : IDisposable
{
    private const long LongestSleep = 1_000_000_000;

    private readonly IClock _clock;
    private readonly string _name;
    private Thread? _thread;
    private FullHeap.Watcher? _heap;
    private volatile string? _stopReason;

    public ShardThread(string name, IClock clock)
    {
        _name = name;
        _clock = clock;
    }

    /// <summary>Waits for sockets, disk, other threads and time.</summary>
    public Reactor Reactor { get; } = new();

    /// <summary>Processor time of the thread; null if it is unknown, or the thread has not begun.</summary>
    public ThreadTimes? Times { get; private set; }

    /// <summary>Called on the thread after each turn, with the shard's number and the time; null for never.</summary>
    public Action<int, long>? OnTurn { get; init; }

    /// <summary>Starts the thread.</summary>
    /// <param name="log">The log of the node. This thread begins a write when it finds it idle.</param>
    /// <param name="onFailure">Called when a turn has thrown.</param>
    public void Start(Shard shard, WalWriter log, Action<Exception> onFailure)
    {
        _heap = new FullHeap.Watcher();
        Action<Exception> stopFailed = failure => StopFailed(shard, failure, onFailure);
        _thread = new Thread(FullHeap.ThreadOf(() => Run(shard, log, stopFailed))) { Name = _name, IsBackground = true };
        _thread.Start();
    }

    /// <summary>
    /// Ends the thread after its current turn and waits for it. Waiting requests end with the reason. Call it on
    /// another thread.
    /// </summary>
    public void Stop(string reason)
    {
        _stopReason = reason;
        Reactor.Wake();
        _thread?.Join();
    }

    public void Dispose()
    {
        Reactor.Dispose();
        Times?.Dispose();
        _heap?.Dispose();
    }

    private void Run(Shard shard, WalWriter log, Action<Exception> stopFailed)
    {
        try
        {
            // Numbers and texts must be formatted in the same way on every node.
            (CultureInfo.CurrentCulture, CultureInfo.CurrentUICulture) = (CultureInfo.InvariantCulture, CultureInfo.InvariantCulture);
            Times = ThreadTimes.TryOpen();
            var watch = shard.Context.Watch;
            Reactor.Current = Reactor;
            Func<bool> mayWait = () => shard.Inbox.TryFallAsleep() && _stopReason is null;
            while (_stopReason is null)
            {
                if (_heap!.Loss is { } loss)
                    ExceptionDispatchInfo.Throw(loss);
                shard.RunTurn();
                OnTurn?.Invoke(shard.Number, shard.LastTurn);
                // Messages and replies leave before this thread writes, so that peers write at the same time.
                watch.Enter(TurnStep.ServingSockets);
                Reactor.RunPosted();
                watch.Enter(TurnStep.WritingLog);
                log.StartWrites(shard.Number);
                var now = _clock.Now;
                var time = shard.Inbox.IsEmpty
                    ? Math.Clamp(Math.Min(shard.NextDeadline - now, log.NanosecondsToUpkeep(shard.Number)), 0, LongestSleep) : 0;
                watch.Sleep();
                Reactor.Wait(time, mayWait);
                if (time > 0)
                    watch.AddIdleTime(_clock.Now - now);
                watch.Enter(TurnStep.ServingSockets);
                shard.Inbox.WakeUp();
                Reactor.Dispatch();
            }

            // The kernel would cancel the write of a thread that has ended.
            while (log.IsWriting(shard.Number))
            {
                Reactor.Wait(Math.Min(log.NanosecondsToUpkeep(shard.Number), LongestSleep), static () => true);
                Reactor.Dispatch();
            }

            shard.Stop(_stopReason);
            LeaveReactor();
        }
#pragma warning disable CA1031 // any failure stops the node and ends the waiting requests
        catch (Exception failure)
#pragma warning restore CA1031
        {
            FullHeap.Handle(stopFailed, failure);
            while (!TryServeSockets() && _stopReason is null)
                FullHeap.Pause();
        }
    }

    private void LeaveReactor()
    {
        Reactor.Current = null;
        Reactor.RunPosted();
    }

    /// <summary>Stops a failed shard. No exception may end the process, which belongs to an application.</summary>
    private static void StopFailed(Shard shard, Exception failure, Action<Exception> onFailure)
    {
        onFailure(failure);
        var reason = $"the node failed: {NodeShutdown.Describe(failure)}";
        try
        {
            shard.Stop(reason);
        }
#pragma warning disable CA1031 // see above
        catch (Exception e) when (!FullHeap.IsCauseOf(e))
#pragma warning restore CA1031
        {
            onFailure(e);
        }
    }

    /// <summary>
    /// Serves the sockets of a failed node until it is stopped, so that clients learn the reason and connections can
    /// end. False after an exception.
    /// </summary>
    private bool TryServeSockets()
    {
        try
        {
            Func<bool> mayWait = () => _stopReason is null;
            while (_stopReason is null)
            {
                Reactor.RunPosted();
                Reactor.Wait(LongestSleep, mayWait);
                Reactor.Dispatch();
            }

            LeaveReactor();
            return true;
        }
#pragma warning disable CA1031 // the node has reported its first failure
        catch (Exception)
#pragma warning restore CA1031
        {
            return false;
        }
    }
}
