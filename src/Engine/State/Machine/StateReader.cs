using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// Reads keys of a <see cref="StateMachine"/> from any thread, while another thread applies entries.
/// Invariant: a read returns the state between two entries, or fails. It never sees half of an entry, a change that is rolled back, or a
/// log time older than the record. Tests: <c>InterposedReadTests</c>,
/// <c>Concurrent_readers_never_see_half_of_a_batch_or_one_that_is_undone</c>.
/// </summary>
public sealed class StateReader
{
    /// <summary>Work of the longest page: 2,000 short records that lie apart in the page cache.</summary>
    private const int MaxScanWork = 16 << 10;

    private readonly StateMachine _machine;
    private readonly PartitionTable _partitions;
    private readonly KeyHolds _holds;

    // Sequence lock: odd while an entry changes several records, and different after each such entry.
    private int _change;

    internal StateReader(StateMachine machine, PartitionTable partitions, KeyHolds holds) =>
        (_machine, _partitions, _holds) = (machine, partitions, holds);

    /// <summary>True while an entry changes several records.</summary>
    internal bool IsChanging => (_change & 1) != 0;

    /// <summary>
    /// Reads one user key, as it is between two entries. Returns false without a result if an entry was changing several records,
    /// a transaction hides the key, or the group does not serve the partition. Send the read to the shard then.
    /// </summary>
    /// <param name="value">The buffer to which the value is appended.</param>
    /// <param name="found">True if there is a record that has not expired.</param>
    /// <param name="header">Revision and expiry time of the record.</param>
    /// <param name="canWait">False to return false instead of waiting for the disk.</param>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryRead(uint partition, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header, bool canWait = true)
    {
        var length = value.Length;
        (found, header) = (false, default);
        var change = Volatile.Read(ref _change);
        if ((change & 1) != 0)
        {
            Sometimes.Reached(Sometimes.LocalReadDisturbed);
            return false;
        }

        // Log time is read before the record (an acquiring load: no later read moves before it), so it is never newer than the
        // record:
        //   - a record that already existed is compared with the time of that moment;
        //   - a record that an entry writes later has not expired at that time, because no entry writes an expired record.
        // In the other order, an entry could extend the expiry time between both reads. The old record would look expired, and a
        // live key would be missed.
        var time = _machine.Time;
        if (!TryReadRecord(partition, key, value, out found, out header, canWait))
            return false;

        // A transaction that writes the key may be committed in another group already. No entry prepares or ends one between the
        // two reads of _change.
        var isHidden = _holds.IsHiddenFromReaders(HeldKey.HashOf(partition, key));
        // The record must be read before _change. BeginChange has the matching barrier.
        Volatile.ReadBarrier();
        // The partition is checked after the record: if the group still serves it, the record belongs to it. It is checked before
        // _change, which shows a pause that has ended since the record was read.
        var undisturbed = _partitions.FindServed(partition) is { IsPaused: false } && Volatile.Read(ref _change) == change && !isHidden;
        if (found && undisturbed && (header.ExpireAt == 0 || time <= header.ExpireAt || header.Kind == ValueKind.Lock))
            return true;
        value.SetLength(length);
        (found, header) = (false, default);
        return undisturbed;
    }

    /// <summary>True if <see cref="TryRead"/> of a user key needs no disk: see <see cref="IGroupState.IsInMemory"/>.</summary>
    public bool IsInMemory(uint partition, ReadOnlySpan<byte> key) =>
        key.Length > CommandLimits.KeyCeiling || _machine.State.IsInMemory(new Space(partition, Keyspace.User), key);

    /// <summary>
    /// Answers a scan of a partition, as it is between two entries. Fails like <see cref="TryRead"/>, and also while the group has a prepared
    /// transaction, or if the partition is written meanwhile. Never waits for the disk.
    /// </summary>
    public bool TryScan(uint number, ReadOnlySpan<byte> command, PooledBuffer result)
    {
        var before = Volatile.Read(ref _change);
        var isRead = (before & 1) == 0 && !_holds.Any && _partitions.FindServed(number) is { IsPaused: false } served
            && DirectScan.TryRun(_machine, served, command, result, MaxScanWork, out _);
        Volatile.ReadBarrier();
        if (isRead && _partitions.FindServed(number) is { IsPaused: false } && Volatile.Read(ref _change) == before)
            return true;
        result.ClearAndTrim();
        return false;
    }

    /// <summary>
    /// Begins a change of several records. Reads that overlap with the change fail, so that none sees half of an entry or a
    /// rolled-back batch.
    /// </summary>
    internal void BeginChange()
    {
        Volatile.Write(ref _change, _change + 1);
        Volatile.WriteBarrier();
    }

    internal void EndChange() => Volatile.Write(ref _change, _change + 1);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool TryReadRecord(uint partition, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header, bool canWait)
    {
        (found, header) = (false, default);
        var space = new Space(partition, Keyspace.User);
        if (key.Length > CommandLimits.KeyCeiling)
            return true;
        if (!canWait)
            return _machine.State.TryReadAtOnce(space, key, value, out found, out header);
        found = _machine.State.Read(space, key, value, out header);
        return true;
    }
}
