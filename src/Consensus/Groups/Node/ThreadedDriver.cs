using System.Diagnostics.CodeAnalysis;
using DotNext.Threading;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// Runs a node on threads: one for each shard, and the thread pool for work that may block.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "its end is StopAsync")]
internal sealed class ThreadedDriver : INodeDriver
{
    /// <summary>Time without any turn after which the shards are checked only once in this time.</summary>
    private static readonly TimeSpan IdleAfter = TimeSpan.FromSeconds(1);

    /// <summary>Time without checks after the start: the first turns take long, because their code is compiled.</summary>
    private static readonly TimeSpan StartTime = TimeSpan.FromSeconds(5);

    private readonly IClock _clock;
    private readonly ManualResetEventSlim _isStopping = new(initialState: false, spinCount: 0);
    private readonly ShardThread[] _threads;
    private IReadOnlyList<Shard> _shards = [];
    private WalWriter? _log;
    // One count belongs to the driver itself until it stops.
    private readonly AsyncCountdownEvent _backgroundWork = new(1);

    public ThreadedDriver(IClock clock, int shards)
    {
        _clock = clock;
        _threads = new ShardThread[shards];
        for (var i = 0; i < shards; i++)
        {
            _threads[i] = new ShardThread($"raftkv-shard-{i}", clock)
            {
                // With a single shard there is no choice.
                OnTurn = shards > 1 ? (shard, now) => Sockets!.OnTurn(shard, now) : null,
            };
        }

        Sockets = new SocketPlacement(_threads, shard => _shards.Count > 0 ? _shards[shard].Inbox.TakenFrames : 0);
    }

    /// <summary>Chooses the reactor for each socket.</summary>
    public SocketPlacement Sockets { get; }

    public void Wake(int shard) => _threads[shard].Reactor.Wake();

    public Reactor? ReactorOf(uint group, long client) => Sockets.OfClient(group, client);

    public IReadOnlyList<Reactor> Reactors => [.. _threads.Select(t => t.Reactor)];

    public void Start(IReadOnlyList<Shard> shards, WalWriter log, Action<Exception> onFailure)
    {
        (_shards, _log) = (shards, log);
        log.Start([.. _threads.Select(t => DurableWrites.TryCreate(t.Reactor))]);
        for (var i = 0; i < shards.Count; i++)
            _threads[i].Start(shards[i], log, onFailure);
        // Not a timer: the thread pool may be what the shards wait for.
        new Thread(FullHeap.Restarting(WatchTurns)) { Name = "raftkv-watch", IsBackground = true }.Start();
    }

    public void RunInBackground(Action work)
    {
        _backgroundWork.AddCount();
        try
        {
            ThreadPool.UnsafeQueueUserWorkItem(new CountedWork(work, _backgroundWork), preferLocal: false);
        }
        catch (OutOfMemoryException)
        {
            // The stop would wait for ever for a count without work.
            _backgroundWork.Signal();
            throw;
        }
    }

    public async ValueTask StopAsync(string reason)
    {
        // The caller may run on a shard's thread, which cannot wait for its own end.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        _isStopping.Set();
        foreach (var thread in _threads)
            thread.Stop(reason);
        _log?.Finish();
        foreach (var thread in _threads)
            thread.Dispose();

        // Pool threads read snapshots and records from the stores. No store is closed under a reader.
        _backgroundWork.Signal();
        await _backgroundWork.WaitAsync().ConfigureAwait(false);
        _backgroundWork.Dispose();
    }

    private void WatchTurns()
    {
        var interval = TimeSpan.FromMicroseconds(_shards[0].Context.Watch.Interval / 1_000);
        var idleFor = TimeSpan.Zero;
        _isStopping.Wait(StartTime);
        while (!_isStopping.Wait(idleFor < IdleAfter ? interval : IdleAfter))
        {
            var isBusy = false;
            foreach (var shard in _shards)
                isBusy |= shard.Context.Watch.Check(_clock.Now);
            idleFor = isBusy ? TimeSpan.Zero : idleFor + interval;
        }
    }

    private sealed class CountedWork(Action work, AsyncCountdownEvent count) : IPoolWork
    {
        public void Run()
        {
            try
            {
                work();
            }
            finally
            {
                count.Signal();
            }
        }
    }
}
