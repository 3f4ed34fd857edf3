using System.Collections.Concurrent;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Partitions;

/// <summary>
/// The partitions that a group serves, has released, or is receiving. The applying thread changes the table; any thread may read it.
/// Invariant: the table contains exactly the partitions with a record in <see cref="Keyspace.Partition"/> (<c>PartitionTests</c>).
/// Partition 0 always exists, and is not served while the default tenant is restored (<c>DefaultImportTests</c>).
/// Invariant: a command sees and changes only keys of its own partition. For a partition that the group does not
/// have, it changes nothing and ends as Moved (<c>PartitionTests</c>, <c>PurityTests</c>).
/// Invariant: the revisions of a partition only grow, also after a move to a group with a shorter log (<c>PartitionTests</c>).
/// Invariant: at most one group serves a partition (<c>PartitionMoveProperties</c>).
/// </summary>
internal sealed class PartitionTable
{
    // Replaced as a whole when all partitions are loaded; readers need no lock.
    private volatile ConcurrentDictionary<uint, Partition> _partitions = new();

    private volatile Partition _own = Partition.Own;

    // Number of partitions that are being exported, so that changes of other groups skip the check.
    private int _exporting;

    // Number of paused partitions, without partition 0.
    private int _paused;

    // Greatest revision offset of all dropped partitions.
    private ulong _droppedOffset;

    /// <summary>Key of the group's own record that has <see cref="LeastOffset"/> (8 bytes).</summary>
    public static ReadOnlySpan<byte> LeastOffsetKey => "least-offset"u8;

    /// <summary>
    /// Revision offset of all partitions whose records have a lower one; null if the group has never raised its revisions. For the applying
    /// thread only.
    /// </summary>
    public ulong? LeastOffset { get; private set; }

    /// <summary>True if the group has only partition 0, as it was at the start. For the applying thread only.</summary>
    public bool IsInitial => _own == Partition.Own && _droppedOffset == 0 && _partitions.IsEmpty;

    /// <summary>Returns a partition that the group serves, or null.</summary>
    public Partition? FindServed(uint number) => FindAny(number) is { IsServed: true } partition ? partition : null;

    /// <summary>Returns a partition that the group serves, has released or is receiving, or null.</summary>
    public Partition? FindAny(uint number) => number == 0 ? _own : _partitions.GetValueOrDefault(number);

    /// <summary>Returns a copy of the table. For the applying thread only.</summary>
    public IReadOnlyDictionary<uint, Partition> All => new Dictionary<uint, Partition>(_partitions) { [0] = _own };

    /// <summary>
    /// Returns default settings for an unknown partition. It may have been dropped here, so its revisions continue above those of all
    /// dropped partitions. For the applying thread only.
    /// </summary>
    public Partition DefaultsFor(uint number) => Raise(new(number, _droppedOffset, default));

    /// <summary>Returns the partition with at least <see cref="LeastOffset"/>.</summary>
    public Partition Raise(Partition partition) => partition.Offset < LeastOffset ? partition with { Offset = LeastOffset.Value } : partition;

    /// <summary>Greatest revision offset of all partitions, including dropped ones.</summary>
    public ulong MaxOffset { get; private set; }

    /// <summary>True if any partition is being exported. For the applying thread only.</summary>
    public bool AnyExporting => _exporting > 0;

    /// <summary>True if any partition is paused. For the applying thread only.</summary>
    public bool AnyPaused => _paused > 0 || _own.IsPaused;

    /// <summary>
    /// True if changed keys of the partition must be listed for the group that receives it. For the applying thread only.
    /// </summary>
    public bool IsExporting(uint number) => AnyExporting && FindAny(number) is { Transfer.Phase: PartitionPhase.Exporting };

    public void Load(IGroupState state)
    {
        LeastOffset = ReadLeastOffset(state);
        var loaded = new ConcurrentDictionary<uint, Partition>();
        foreach (var number in state.Partitions)
        {
            if (number != 0 && Read(state, number) is { } partition)
                loaded[number] = Raise(partition);
        }

        _partitions = loaded;
        _own = Raise(Read(state, 0) ?? Partition.Own);
        _exporting = loaded.Values.Count(IsExported);
        _paused = loaded.Values.Count(p => p.IsPaused);
        _droppedOffset = ReadDroppedOffset(state);
        MaxOffset = loaded.Values.Select(p => p.Offset).Append(_own.Offset).Append(_droppedOffset).Max();
    }

    /// <summary>Follows a change of the record of <see cref="LeastOffset"/>, without reading from disk.</summary>
    public void SetLeastOffset(ulong offset)
    {
        LeastOffset = offset;
        MaxOffset = Math.Max(MaxOffset, offset);
        _own = Raise(_own);
        foreach (var (number, partition) in _partitions)
            _partitions[number] = Raise(partition);
    }

    public void Reload(IGroupState state, uint number)
    {
        if (number == 0)
        {
            _own = Raise(Read(state, 0) ?? Partition.Own);
            _droppedOffset = ReadDroppedOffset(state);
            MaxOffset = Math.Max(MaxOffset, Math.Max(_own.Offset, _droppedOffset));
            return;
        }

        Count(FindAny(number), -1);
        if (Read(state, number) is { } partition)
        {
            _partitions[number] = Raise(partition);
        }
        else
        {
            _partitions.TryRemove(number, out _);
            _droppedOffset = ReadDroppedOffset(state);
        }

        Count(FindAny(number), 1);
        MaxOffset = Math.Max(MaxOffset, FindAny(number)?.Offset ?? _droppedOffset);
    }

    /// <summary>
    /// Sets the revision offsets of all partitions to 0, including that of dropped ones. Also ends pauses, because the survivor's catalogue may
    /// no longer have their restore.
    /// </summary>
    public void ClearOffsets(IGroupState state, ulong revision)
    {
        foreach (var partition in All.Values.Where(p => p.Offset > 0 || p.IsPaused))
        {
            var transfer = partition.IsPaused ? partition.Transfer.AtRest : partition.Transfer;
            Write(partition with { Offset = 0, Transfer = transfer }, Partition.KeyOf(partition.Number));
        }

        if (_droppedOffset > 0)
            Write(new Partition(0, 0, default), []);
        if (LeastOffset > 0)
            state.Write(Keyspace.System, LeastOffsetKey, new RecordHeader(revision, 0), new byte[sizeof(ulong)]);
        Load(state);

        void Write(Partition partition, ReadOnlySpan<byte> key)
        {
            using var value = new PooledBuffer();
            partition.Write(value);
            state.Write(new Space(partition.Number, Keyspace.Partition), key, new RecordHeader(revision, 0), value.Span);
        }
    }

    private void Count(Partition? partition, int change)
    {
        _exporting += IsExported(partition) ? change : 0;
        _paused += partition is { IsPaused: true } ? change : 0;
    }

    private static bool IsExported(Partition? partition) => partition is { Transfer.Phase: PartitionPhase.Exporting };

    private static ulong? ReadLeastOffset(IGroupState state)
    {
        using var value = new PooledBuffer();
        return state.Read(Keyspace.System, LeastOffsetKey, value, out _) && new ByteReader(value.Span).TryReadUInt64(out var offset) ? offset : null;
    }

    private static ulong ReadDroppedOffset(IGroupState state) => Read(state, 0, [])?.Offset ?? 0;

    private static Partition? Read(IGroupState state, uint number) => Read(state, number, Partition.KeyOf(number));

    private static Partition? Read(IGroupState state, uint number, ReadOnlySpan<byte> key)
    {
        using var value = new PooledBuffer();
        return state.Read(new Space(number, Keyspace.Partition), key, value, out _) ? Partition.Read(number, value.Span) : null;
    }
}
