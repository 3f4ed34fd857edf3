using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Status;

/// <summary>
/// The state of a group that its shard publishes for other threads. Each member is read separately: two members may
/// belong to different turns.
/// </summary>
/// <remarks>
/// Invariant: while <see cref="LeaseUntil"/> is in the future, the state contains every write that any node may have
/// acknowledged or shown to a reader. So the shard lowers it, before the messages of a turn leave, when entries are
/// committed and not applied (simulation: LeaseSafety).
/// Invariant: a reader never takes the deleted state of a removed replica for an empty one, because it checks the lease
/// again after the read (simulation: GroupTests).
/// </remarks>
public sealed class GroupView(uint group, StateMachine? machine)
{
    /// <summary>Fixed cost of a request, in bytes that could be copied in the same time.</summary>
    public const long RequestCost = 4096;

    /// <summary>Nanoseconds between two samples of the local reads, and for which a sample counts as recent.</summary>
    private const long SampleInterval = 1_000_000, SampleLifetime = 20_000_000;

    // A prime number, so that a thread that reads several groups in rotation is counted in each of them.
    private const uint CountedReads = 61;

    private long _leaseUntil = long.MinValue;
    private Configuration _configuration = new();
    private Configuration? _committedConfiguration;
    private ulong _leader;
    private ulong _term;
    private ulong _commit;
    private ulong _applied;
    private ApplyHalt? _halt;
    private long _behindSince = long.MaxValue;
    private bool _leaderReachable;
    private bool _hasCaughtUp;
    private long _logTimeOffset = LogClock.Unknown;
    private bool _wasRead;
    private long _work;
    private long _reads;
    private long _readBytes;
    private long _bytes;
    private ulong _countBytesAt;

    /// <summary>
    /// Number of reads by this thread, in all groups. Only some reads are counted, and each stands for several: so
    /// readers do not compete for a cache line. Counts may be lost.
    /// </summary>
    [ThreadStatic]
    private static uint s_reads;
    private bool _isNew;

    // A sample of the reads that callers' threads serve themselves: its partition and its time.
    private uint _sampledReader;
    private long _sampledAt = long.MinValue;

    /// <summary>Feature level of the group, as far as this node has applied its log.</summary>
    public int FeatureLevel => HasReplica ? Machine.Level : Engine.State.FeatureLevel.First;

    /// <summary>Highest revision of this node's replica; 0 without one.</summary>
    public ulong MaxRevision => HasReplica ? Machine.MaxRevision : 0;

    public uint Group { get; } = group;

    /// <summary>
    /// True if this node has a replica. Otherwise the leader is known from other nodes, the voters are those of the
    /// catalogue, and commit and applied index are 0.
    /// </summary>
    public bool HasReplica { get; } = machine is not null;

    /// <summary>
    /// The state machine, if this node has a replica. Other threads may only call <see cref="StateMachine.TryRead"/>.
    /// </summary>
    public StateMachine Machine { get; } = machine!;

    /// <summary>Exclusive end of the time in which a local read is linearizable, monotonic nanoseconds.</summary>
    public long LeaseUntil => Volatile.Read(ref _leaseUntil);

    /// <summary>The current configuration, with ids of replicas (<see cref="ReplicaId"/>).</summary>
    public Configuration Configuration => Volatile.Read(ref _configuration);

    /// <summary>The last committed configuration that this node knows; null if there is none.</summary>
    internal Configuration? CommittedConfiguration
    {
        get => Volatile.Read(ref _committedConfiguration);
        set => Volatile.Write(ref _committedConfiguration, value);
    }

    /// <summary>Number of the leader's node; 0 if unknown.</summary>
    public ulong Leader => Volatile.Read(ref _leader);

    public ulong Term => Volatile.Read(ref _term);

    /// <summary>The commit index as this node knows it.</summary>
    public ulong CommitIndex => Volatile.Read(ref _commit);

    public ulong AppliedIndex => Volatile.Read(ref _applied);

    /// <summary>
    /// Index of the entry at which this node's replica has halted because of a defect; 0 if it has not. A halted
    /// replica serves nothing.
    /// </summary>
    public ulong HaltedAt => Volatile.Read(ref _halt)?.Index ?? 0;

    /// <summary>The reason for the halt, in a sentence; null if there is none.</summary>
    public string? HaltReason => Volatile.Read(ref _halt)?.Reason;

    /// <summary>True if the replica has halted, and its leader's state will replace its own.</summary>
    public bool IsBeingRepaired => Volatile.Read(ref _halt) is { StateRequest: not StateRequest.None };

    /// <inheritdoc cref="ApplyHalt.Cause"/>
    internal string? HaltCause => Volatile.Read(ref _halt)?.Cause;

    /// <summary>See <see cref="ApplyLag.BehindSince"/>.</summary>
    public long BehindSince => Volatile.Read(ref _behindSince);

    /// <summary>True if this node leads, or is connected to the leader.</summary>
    public bool IsLeaderReachable => Volatile.Read(ref _leaderReachable);

    /// <summary>True if this node has applied all entries that the leader's log contained when the node had started.</summary>
    public bool HasCaughtUp => Volatile.Read(ref _hasCaughtUp);

    /// <summary>Nodes that would refuse the leadership; empty if this node does not lead. A change replaces the object.</summary>
    internal IReadOnlyList<ulong> Unwilling { get; set => Volatile.Write(ref field, value); } = [];

    /// <summary>
    /// For each other voter, the number of committed entries that it lacks, as far as this leader knows; all of them
    /// before its first answer. Empty if this node does not lead. A change replaces the object.
    /// </summary>
    internal IReadOnlyList<(ulong Node, long Entries)> Lags { get; set => Volatile.Write(ref field, value); } = [];

    /// <summary>Nodes whose learners hold nearly all committed entries; empty if this node does not lead. A change replaces the object.</summary>
    internal IReadOnlyList<ulong> CaughtUpLearners { get; set => Volatile.Write(ref field, value); } = [];

    /// <summary>True if a leader is reachable and the replica has not halted.</summary>
    internal bool IsHealthy => IsLeaderReachable && Volatile.Read(ref _halt) is null;

    /// <summary>
    /// True if nothing relies on the replica yet. It was created while the node ran and has not caught up, its state is
    /// being replaced, or its group has left this node and it knows no leader.
    /// </summary>
    internal bool IsNew
    {
        get => Volatile.Read(ref _isNew);
        set => Volatile.Write(ref _isNew, value);
    }

    /// <summary>See <see cref="LogClock.Offset"/>.</summary>
    internal long LogTimeOffset => Volatile.Read(ref _logTimeOffset);

    /// <summary>Returns the log time of the group, and its difference from the wall clocks.</summary>
    /// <param name="now">Monotonic nanoseconds.</param>
    /// <param name="wall">
    /// Offset of the majority's wall time from the monotonic clock, microseconds; <see cref="LogClock.Unknown"/> if it
    /// is not known.
    /// </param>
    internal GroupTime TimeAt(long now, long wall)
    {
        var offset = LogTimeOffset;
        // Without a replica the log time is unknown until a node with one reports it. The wall time is close.
        if (offset == LogClock.Unknown && !HasReplica)
            offset = wall;
        var time = LogClock.TimeFrom(offset, now);
        // A read may see an entry of a leader whose clock is slightly ahead of the one known here.
        return new GroupTime(HasReplica ? Math.Max(time, Machine.Time) : time,
            offset == LogClock.Unknown || wall == LogClock.Unknown ? 0 : (wall - offset) / 1000);
    }

    /// <summary>
    /// Work of this node for the group since it started: the bytes that requests and entries have read and written,
    /// with <see cref="RequestCost"/> for each. Approximate.
    /// </summary>
    public long Work => Volatile.Read(ref _work) + Volatile.Read(ref _readBytes) + (Reads * RequestCost);

    /// <summary>The part of <see cref="Work"/> that clients cause, by partition.</summary>
    internal PartitionWork PartitionWork { get; } = new();

    /// <summary>Number of reads that callers' threads have served themselves. Approximate.</summary>
    internal long Reads => Volatile.Read(ref _reads);

    /// <summary>Bytes of keys and values in the group. Updated from time to time.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>
    /// Notes a read under the lease, so that the group does not become quiescent. Writes only on a change, so that
    /// readers can share the cache line.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void CountRead(uint partition, ReadOnlySpan<byte> key)
    {
        if (++s_reads % CountedReads == 0)
        {
            Volatile.Write(ref _reads, _reads + CountedReads);
            PartitionWork.AddRead(partition, key, CountedReads * RequestCost);
        }

        if (!Volatile.Read(ref _wasRead))
            Volatile.Write(ref _wasRead, true);
    }

    /// <summary>Adds the length of a result, if <see cref="CountRead"/> has counted its read.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void CountResult(uint partition, ReadOnlySpan<byte> key, long bytes)
    {
        if (s_reads % CountedReads != 0)
            return;
        Volatile.Write(ref _readBytes, _readBytes + (CountedReads * bytes));
        PartitionWork.AddRead(partition, key, CountedReads * bytes);
    }

    /// <summary>
    /// Reads a user key if the lease holds and the record is in memory or in the system's page cache. Linearizable. See
    /// <see cref="IOperationExecutor.TryReadLocal"/>.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    internal bool TryRead(uint partition, ReadOnlySpan<byte> key, long now, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        if (!TryBeginLocalRead(partition, key, now))
            return false;
        var length = value.Length;
        try
        {
            // The caller may be the thread that serves the sockets. It must not wait for a disk.
            if (!Machine.Reader.TryRead(partition, key, value, out found, out header, canWait: false))
                return false;
        }
        catch (Exception e) when (IsUnreadable(e))
        {
            // The node was closed meanwhile, or its store has failed or is damaged. The caller submits a read, which reports the reason.
            return false;
        }

        CountResult(partition, key, value.Length - length);
        // Checked after the read: if the group has left this node meanwhile, its state is deleted.
        if (LeaseUntil != long.MinValue)
            return true;
        value.SetLength(length);
        (found, header) = (false, default);
        return false;
    }

    /// <summary>See <see cref="IOperationExecutor.TryGuessLocal"/>.</summary>
    internal bool TryGuess(uint partition, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        try
        {
            return HasReplica && !IsNew && Machine.Reader.TryRead(partition, key, value, out found, out header, canWait: false);
        }
        catch (Exception e) when (IsUnreadable(e))
        {
            return false;
        }
    }

    private static bool IsUnreadable(Exception e) =>
        e is ObjectDisposedException or StoreFailedException or StoreDamagedException or UnreadableRecordException;

    /// <summary>Like <see cref="TryRead"/>, for <see cref="IOperationExecutor.TryScanLocal"/>.</summary>
    internal bool TryScan(uint partition, ReadOnlySpan<byte> command, long now, PooledBuffer result)
    {
        if (!TryBeginLocalRead(partition, [], now) || !Machine.Reader.TryScan(partition, command, result))
            return false;
        CountResult(partition, [], result.Length);
        return LeaseUntil != long.MinValue;
    }

    /// <inheritdoc cref="IOperationExecutor.ReadLocalStamp"/>
    internal ulong ReadStamp(long now) => LeaseUntil > now ? Machine.ReadStamp() : 0;

    /// <summary>Counts a read on a caller's thread. False unless the lease holds.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool TryBeginLocalRead(uint partition, ReadOnlySpan<byte> key, long now)
    {
        if (LeaseUntil <= now)
            return false;
        CountRead(partition, key);
        if (Volatile.Read(ref _sampledAt) < now - SampleInterval)
        {
            _sampledReader = partition;
            Volatile.Write(ref _sampledAt, now);
        }

        return true;
    }

    /// <summary>Returns the partition of a <see cref="TryRead"/> shortly before a time or after it; null if there was none.</summary>
    internal uint? FindRecentReader(long time) => Volatile.Read(ref _sampledAt) >= time - SampleLifetime ? _sampledReader : null;

    /// <summary>Ends local reads, because the replica stops.</summary>
    internal void EndLease() => Volatile.Write(ref _leaseUntil, long.MinValue);

    /// <summary>Counts work of the shard for the group, by the bytes that it has read and written.</summary>
    internal void CountWork(uint partition, ReadOnlySpan<byte> command, long bytes)
    {
        Volatile.Write(ref _work, _work + bytes + RequestCost);
        PartitionWork.AddCommand(partition, command, bytes + RequestCost);
    }

    internal bool ResetWasRead()
    {
        if (!Volatile.Read(ref _wasRead))
            return false;
        Volatile.Write(ref _wasRead, false);
        return true;
    }

    /// <param name="leaderReachable">See <see cref="IsLeaderReachable"/>.</param>
    /// <param name="lag">The lag of the replica; null if there is none.</param>
    internal void PublishProgress(bool leaderReachable, ApplyLag? lag)
    {
        Volatile.Write(ref _leaderReachable, leaderReachable);
        if (lag is null)
            return;
        Volatile.Write(ref _behindSince, lag.BehindSince);
        Volatile.Write(ref _hasCaughtUp, lag.HasCaughtUp);
        if (IsNew && leaderReachable && lag.IsInStep && AppliedIndex > 0 && Volatile.Read(ref _halt) is null)
            IsNew = false;
    }

    /// <summary>Returns the present value of <see cref="Bytes"/>. Called by the shard's thread.</summary>
    internal long MeasureBytes() => Machine.State.Partitions.Sum(partition =>
        Machine.State.DataBytes(new Space(partition, Keyspace.User)) + Machine.State.DataBytes(new Space(partition, Keyspace.Elements)));

    /// <summary>Called by the shard's thread. The more partitions, the more entries lie between two counts.</summary>
    private void CountBytes(ulong applied)
    {
        Volatile.Write(ref _bytes, MeasureBytes());
        _countBytesAt = applied + 1024 + (16 * (ulong)Machine.State.Partitions.Count);
    }

    internal void Publish(ulong leader, Configuration configuration, ulong term, ulong commit, ulong applied, long leaseUntil, long logOrigin,
        ApplyHalt? halt)
    {
        Volatile.Write(ref _logTimeOffset, logOrigin);
        // The lease is lowered first and raised last. So a reader that sees a valid lease sees a state that is at least as new.
        if (leaseUntil == long.MinValue)
            Volatile.Write(ref _leaseUntil, leaseUntil);
        Volatile.Write(ref _halt, halt);
        Volatile.Write(ref _leader, leader);
        Volatile.Write(ref _configuration, configuration);
        Volatile.Write(ref _term, term);
        Volatile.Write(ref _commit, commit);
        Volatile.Write(ref _applied, applied);
        if (HasReplica && applied >= _countBytesAt)
            CountBytes(applied);
        if (leaseUntil != long.MinValue)
            Volatile.Write(ref _leaseUntil, leaseUntil);
    }
}
