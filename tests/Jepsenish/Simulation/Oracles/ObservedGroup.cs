using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// One group of an <see cref="ObservedStore"/>. Ignores the group's own records, because the time at which sessions are saved differs
/// between nodes.
/// </summary>
internal sealed class ObservedGroup : IGroupState
{
    /// <summary>Keyspaces that entries write. The others are written with checkpoints and snapshots.</summary>
    private static readonly Keyspace[] OfEntries =
    [
        Keyspace.User, Keyspace.Partition, Keyspace.Changes, Keyspace.Guards, Keyspace.Waits,
        Keyspace.Elements, Keyspace.ChangedElements, Keyspace.Collections, Keyspace.Garbage,
    ];

    private readonly SortedSet<uint> _changedPartitions = [];
    private readonly IGroupState _state;
    private readonly Machine _machine;
    private readonly ulong _node;
    private readonly StateChains _chains;
    private readonly WorkLimit _work;
    private readonly Action _onEntry;
    private ulong _chain;

    // Hashes of the current entry's changes so far.
    private readonly List<ulong> _changes = [];

    public ObservedGroup(IGroupState state, Machine machine, StateChains chains, WorkLimit work, Action onEntry)
    {
        (_state, _machine, _node, _chains, _work, _onEntry) = (state, machine, machine.Number, chains, work, onEntry);
        chains.OnInstalled(_node, state.Group, state.Applied);
        _chain = chains.At(state.Group, state.Applied.Index);
        IsWrong = HasChangeAlone();
        if (IsWrong)
            machine.WrongStates.Add(Group);
    }

    /// <summary>True if the state was changed on this machine alone, and no snapshot has replaced it.</summary>
    public bool IsWrong { get; private set; }

    /// <inheritdoc cref="ObservedStore.OnSnapshotChunk"/>
    public required Action<int, int> OnSnapshotChunk { get; init; }

    private static ReadOnlySpan<byte> KeyOfChange => "changed on one machine"u8;

    public uint Group => _state.Group;

    public AppliedPosition Applied => _state.Applied;

    public long EarliestExpiry => _state.EarliestExpiry;

    public bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header)
    {
        _work.OnAccess(_node, Group, key);
        try
        {
            return _state.Read(space, key, value, out header);
        }
        catch (InvalidOperationException)
        {
            OnDefect();
            throw;
        }
    }

    public bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header)
    {
        _work.OnAccess(_node, Group, key);
        try
        {
            return _state.TryGetHeader(space, key, out header);
        }
        catch (InvalidOperationException)
        {
            OnDefect();
            throw;
        }
    }

    public bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        Note(space, 1, key, header.Revision ^ (ulong)header.ExpireAt, value);
        try
        {
            return _state.Write(space, key, header, value);
        }
        catch (InvalidOperationException)
        {
            OnDefect();
            throw;
        }
    }

    public void Add(Space space, in NewRecords records)
    {
        for (var i = 0; i < records.Count; i++)
            Note(space, 1, records.KeyAt(i), records.HeaderAt(i).Revision, records.ValueAt(i));
        try
        {
            _state.Add(space, records);
        }
        catch (InvalidOperationException)
        {
            OnDefect();
            throw;
        }
    }

    public CapturedRecord CaptureRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer copy) => _state.CaptureRecord(space, key, copy);

    // Not recorded: the way to undo an entry may differ between nodes. The result may not, which snapshots show.
    public void RestoreRecord(Space space, ReadOnlySpan<byte> key, in CapturedRecord captured, ReadOnlySpan<byte> copied) =>
        _state.RestoreRecord(space, key, captured, copied);

    public bool Remove(Space space, ReadOnlySpan<byte> key)
    {
        Note(space, 2, key, 0, default);
        try
        {
            return _state.Remove(space, key);
        }
        catch (InvalidOperationException)
        {
            OnDefect();
            throw;
        }
    }

    public Action Clear(Space space)
    {
        Note(space, 3, default, 0, default);
        return _state.Clear(space);
    }

    public Action RemoveRange(Space space, long first, long count)
    {
        Note(space, 5, default, Mix((ulong)first, (ulong)count), default);
        return _state.RemoveRange(space, first, count);
    }

    public long RangeBytes(Space space, long first, long count) => _state.RangeBytes(space, first, count);

    public void Move(Space source, Space target)
    {
        Note(source, 3, default, 0, default);
        Note(target, 4, default, 0, default);
        _state.Move(source, target);
    }

    public void CompleteEntry(AppliedPosition position)
    {
        _onEntry();
        _state.CompleteEntry(position);
        // An entry that runs again in slices repeats the changes of its attempt. So only the last of equal changes counts.
        _changes.Reverse();
        _chain = Mix(Mix(_changes.Distinct().Aggregate(_chain, Mix), position.Index), position.Term);
        _changes.Clear();
        // The chain shows that later replicas have made the same changes.
        if (!IsWrong && position.Index > _chains.LastApplied(Group))
        {
            foreach (var partition in _changedPartitions)
                CollectionSafety.Check(_state, partition);
        }

        _changedPartitions.Clear();
        if (!IsWrong)
            _chains.OnApplied(_node, Group, position, _chain);
    }

    public long Count(Space space) => _state.Count(space);

    public long DataBytes(Space space) => _state.DataBytes(space);

    public int GetValueLength(Space space, ReadOnlySpan<byte> key) => _state.GetValueLength(space, key);

    public IReadOnlyList<uint> Partitions => _state.Partitions;

    public bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key) =>
        _state.TryGetNextKey(space, from, exclusive, key);

    public bool TryListNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed) =>
        _state.TryListNextKey(space, from, exclusive, key, out listed);

    public long CountBelow(Space space, ReadOnlySpan<byte> key) => _state.CountBelow(space, key);

    public bool TryGetKeyAt(Space space, long position, PooledBuffer key) => _state.TryGetKeyAt(space, position, key);

    public long CountElements(Space space) => _state.CountElements(space);

    public long CountElementsBelow(Space space, ReadOnlySpan<byte> key) => _state.CountElementsBelow(space, key);

    public bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place) =>
        _state.TryGetElementAt(space, position, key, out place);

    public bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false)
    {
        _work.OnAccess(_node, Group, cursor.Key.Span);
        return _state.TryMoveToNextExpiry(time, cursor, inSpace);
    }

    public ulong ComputeHash() => _state.ComputeHash();

    public IFrozenState Freeze() => _state.Freeze();

    /// <summary>Adds a record that no client uses.</summary>
    public void ChangeAlone()
    {
        IsWrong = true;
        _machine.WrongStates.Add(Group);
        _state.Write(Keyspace.User, KeyOfChange, new RecordHeader(1, 0), "x"u8);
    }

    public ISnapshotReader OpenSnapshot(int level = int.MaxValue)
    {
        if (!IsWrong)
            _chains.OnSnapshot(_node, Group, Applied, HashOfUsers(), "taken");
        return new Reading(this, _state.OpenSnapshot(level));
    }

    public ISnapshotWriter BeginInstall() => new Installation(this, _state.BeginInstall());

    /// <summary>Handles a simulated defect: the entry is undone and has no effect.</summary>
    private void OnDefect() => _changes.Clear();

    private ulong HashOfUsers()
    {
        var hash = 0UL;
        foreach (var partition in _state.Partitions)
        {
            foreach (var keyspace in OfEntries)
                hash = HashOf(new Space(partition, keyspace), hash);
        }

        return hash;
    }

    private ulong HashOf(Space space, ulong hash)
    {
        using var key = new PooledBuffer();
        using var value = new PooledBuffer();
        for (var found = _state.TryGetNextKey(space, [], exclusive: false, key); found;
            found = _state.TryGetNextKey(space, key.Span.ToArray(), exclusive: true, key))
        {
            value.Clear();
            _state.Read(space, key.Span, value, out var header);
            hash = Mix(Mix(Mix(hash ^ space.Partition, Crc32C.Compute(key.Span)), header.Revision ^ (ulong)header.ExpireAt),
                Crc32C.Compute(value.Span));
        }

        return hash;
    }

    private bool HasChangeAlone() => _state.TryGetHeader(new Space(0, Keyspace.User), KeyOfChange, out _);

    private static ulong Mix(ulong chain, ulong fact) => ((chain ^ fact) * 0x9E3779B97F4A7C15) ^ (chain >> 29);

    private void Note(Space space, ulong what, ReadOnlySpan<byte> key, ulong header, ReadOnlySpan<byte> value)
    {
        _work.OnAccess(_node, Group, key);
        if (!OfEntries.Contains(space.Keyspace))
            return;
        _changedPartitions.Add(space.Partition);
        _changes.Add(Mix(Mix(Mix(Mix(Mix(0, space.Order), what), Crc32C.Compute(key)), header), Crc32C.Compute(value)));
    }

    private sealed class Reading(ObservedGroup group, ISnapshotReader reader) : ISnapshotReader
    {
        public AppliedPosition Position => reader.Position;

        public bool ReadChunk(PooledBuffer into, int maxBytes)
        {
            var start = into.Length;
            var isRead = reader.ReadChunk(into, maxBytes);
            group.OnSnapshotChunk(into.Length - start, maxBytes);
            return isRead;
        }

        public void Dispose() => reader.Dispose();
    }

    private sealed class Installation(ObservedGroup group, ISnapshotWriter writer) : ISnapshotWriter
    {
        public void Write(ReadOnlySpan<byte> chunk) => writer.Write(chunk);

        public void DropOldState()
        {
            writer.DropOldState();
            group._machine.OnStateDropped(group.Group);
            group._chains.Replaced++;
        }

        public void Complete(AppliedPosition position)
        {
            writer.Complete(position);
            group._chains.Replaced++;
            group.IsWrong = group.HasChangeAlone();
            // A node also copies its own states, between its stores.
            if (group.IsWrong && !group._machine.WrongStates.Contains(group.Group))
                throw new SimulationViolationException($"group {group.Group}: node {group._node} gets a state that differs from that of the others");
            group._chains.OnInstalled(group._node, group.Group, position);
            group._chain = group._chains.At(group.Group, position.Index);
            if (!group.IsWrong)
                group._chains.OnSnapshot(group._node, group.Group, position, group.HashOfUsers(), "installed");
        }

        public void Dispose() => writer.Dispose();
    }
}
