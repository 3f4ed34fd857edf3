using System.Runtime;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Keeps the memory that no budget counts within the container: the buffers of <see cref="ClientSockets"/>, and the garbage of a process with an
/// embedded node. In a small container that is almost full, it compacts the heap. It has a thread until the node stops, because the load that
/// fills a container also fills the queue of the pool.
/// </summary>
/// <param name="sockets">Null without a container.</param>
/// <param name="isEmbedded">False for a server, which limits its garbage by its budget.</param>
/// <param name="logger">The node's logger.</param>
internal sealed partial class ContainerKeeper(ClientSockets? sockets, bool isEmbedded, ILogger logger) : IKeeper
{
    /// <summary>Room of the container below which garbage is collected. The heap goes on growing during a background collection.</summary>
    private const long TightBytes = 64 << 20;

    /// <summary>Room that is too little for the page cache of the program's code. Pages and sockets have given way before.</summary>
    private const long ScarceBytes = ClientSockets.ReserveBytes / 2;

    /// <summary>A larger heap would take too long to compact.</summary>
    private const long SmallContainer = 512 << 20;

    /// <summary>Checks for which the room must stay scarce, because a burst of input passes sooner.</summary>
    private const int ScarceChecks = 10;

    private const int ChecksBetweenLogs = 100, ChecksBetweenCollections = 10, ChecksBetweenCompactions = 100;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(100);

    private readonly GarbageLimit _garbage = new();
    private Task _thread = Task.CompletedTask;
    private int _unlogged;
    private long _checks, _nextLog, _nextCollection, _nextCompaction;
    private long _compactedHeap;

    public bool IsDue(KeeperRound round) => sockets is not null && _thread.IsCompleted;

    /// <summary>Starts the thread, and reports the defect that has ended the last one.</summary>
    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var last = _thread;
        var watch = FullHeap.Restarting(() => Watch(cancellationToken));
        _thread = FullHeap.RunOnThread(watch.Invoke);
        return last;
    }

    /// <summary>Makes room once, and logs the disconnected clients unless it has just done so.</summary>
    public void Check()
    {
        _unlogged += sockets!.MakeRoom();
        if (++_checks < _nextLog || _unlogged == 0)
            return;
        LogDisconnected(logger, _unlogged);
        (_unlogged, _nextLog) = (0, _checks + ChecksBetweenLogs);
    }

    /// <summary>Records a size of the heap. True if a background collection should begin now.</summary>
    public bool ShouldCollect(long heap)
    {
        if (!_garbage.ShouldCollect(heap, limit: _checks >= _nextCollection && sockets!.MeasureRoom() < TightBytes ? 0 : long.MaxValue))
            return false;
        _nextCollection = _checks + ChecksBetweenCollections;
        return true;
    }

    /// <summary>Makes the heap return its free memory if the container has hardly any, unless the heap has not grown since the last time.</summary>
    /// <param name="committed">Returns the bytes that the heap has taken from the system.</param>
    /// <param name="compact">Stops all threads.</param>
    public void CompactIfScarce(Func<long> committed, Action compact)
    {
        var room = sockets!.ContainerBytes <= SmallContainer ? sockets.MeasureRoom() : long.MaxValue;
        if (room >= ScarceBytes)
            _nextCompaction = Math.Max(_nextCompaction, _checks + ScarceChecks);
        if (room >= ClientSockets.ReserveBytes)
            _compactedHeap = 0;
        if (_checks < _nextCompaction || committed() < _compactedHeap + ScarceBytes)
            return;
        _nextCompaction = _checks + ChecksBetweenCompactions;
        compact();
        _compactedHeap = committed();
        LogCompacted(logger, room >> 20);
    }

    /// <summary>A method of its own, so that the rule keeps no node alive.</summary>
    private static Func<int, bool> CompactionRule(ClientSockets sockets, GarbageLimit garbage) =>
        length => garbage.ShouldCompact(length, sockets.MeasureRoom() - ClientSockets.ReserveBytes);

    private void Watch(CancellationToken cancellationToken)
    {
        // This stays after the stop, because other nodes of the process may rely on it.
        if (isEmbedded && GarbageLimit.CanCompact)
            PooledArrays.MustCompactFor ??= CompactionRule(sockets!, _garbage);
        for (; !cancellationToken.IsCancellationRequested; Ambient.Sleep(Interval))
        {
            Check();
            CompactIfScarce(static () => GC.GetGCMemoryInfo().TotalCommittedBytes, PooledArrays.CompactHeap);
            // Without background collections, each one would stop the application.
            if (isEmbedded && GCSettings.LatencyMode != GCLatencyMode.Batch && ShouldCollect(GC.GetTotalMemory(forceFullCollection: false)))
                GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: false);
        }
    }

    [LoggerMessage(415, LogLevel.Warning,
        "disconnected {count} of the clients, because the container was nearly full and their sockets held memory; give the container more memory")]
    private static partial void LogDisconnected(ILogger logger, int count);

    [LoggerMessage(416, LogLevel.Warning,
        "paused the process to compact its heap, because only {free} MiB of the container were free; give the container more memory")]
    private static partial void LogCompacted(ILogger logger, long free);
}
