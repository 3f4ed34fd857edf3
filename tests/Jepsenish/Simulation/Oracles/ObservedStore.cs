using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// A store that reports the changes of each entry to <see cref="StateChains"/> and the content of checkpoints to the machine's ledger.
/// </summary>
/// <remarks>Invariant: no entry is applied while the store's memory is used up. The real store would block the shard's thread.</remarks>
internal sealed class ObservedStore(IStateStore store, Machine machine, StateChains chains, WorkLimit work) : IStateStore
{
    private readonly SortedDictionary<uint, ObservedGroup> _groups = [];

    // Groups with a correct state in the checkpoint that is being written.
    private List<uint> _sound = [];

    // True if the store has reported room since the last entry. Only entries use it up.
    private bool _hasReportedRoom;
    private bool _wantsCheckpoint;
    private int _garbage;

    /// <summary>Called with the length of each chunk that is read from a snapshot, and the length that was asked for.</summary>
    public required Action<int, int> OnSnapshotChunk { get; init; }

    public IReadOnlyCollection<uint> Groups => store.Groups;

    public bool IsDiskFull => store.IsDiskFull || machine.Faults.IsFullForStores;

    public bool IsShortOfSpace => IsDiskFull || UntilCritical < machine.Faults.StoreCapacity / 4;

    public bool IsSpaceCritical => UntilCritical < 0;

    public bool IsCompactionBehind => machine.Faults.IsCompacting && IsSpaceCritical;

    private long UntilCritical => machine.Faults.StoreCapacity is { } capacity
        ? capacity - store.Groups.Sum(group => StateSize.Of(store.Open(group)).DiskBytes) : DiskRoom.MaxBytes;

    public DiskRoom MeasureRoom() => new(UntilCritical, UntilCritical + (machine.Faults.StoreCapacity ?? 0), 0, IsCompactionBehind);

    public bool HasRoomFor(long bytes)
    {
        var hasRoom = store.HasRoomFor(bytes) && machine.Faults.HasStoreRoom(machine.Clock.Now);
        _hasReportedRoom |= hasRoom;
        return hasRoom;
    }

    /// <summary>Returns true during the start. No simulated time passes then, so a wait for a slow disk would never end.</summary>
    public Func<bool> IsStarting { get; init; } = static () => false;

    /// <summary>Number of entries after which the store requests a checkpoint in spare time.</summary>
    public int AllowedGarbage { get; init; } = int.MaxValue;

    public bool WouldBlock(long bytes) => !machine.Faults.HasStoreReserve && (IsDiskFull || !IsStarting()) && !HasRoomFor(bytes);

    public bool HasReclaimableSpace => _wantsCheckpoint || store.HasReclaimableSpace;

    /// <summary>The store in memory has no garbage. So this one requests a checkpoint after many entries, as FASTER's does.</summary>
    public void OnSpareTime()
    {
        store.OnSpareTime();
        _wantsCheckpoint = _garbage >= AllowedGarbage;
    }

    public bool ReclaimSpace()
    {
        if (!_wantsCheckpoint)
            return store.ReclaimSpace();
        (_wantsCheckpoint, _garbage) = (false, 0);
        return true;
    }

    public IGroupState Open(uint group)
    {
        if (_groups.TryGetValue(group, out var known))
            return known;
        var state = store.Open(group);
        // A checkpoint whose deletion was never written can come back after a power cut. If no later one is intact, the replica asks for its
        // state again.
        if (machine.HadDamagedStore && state.Applied.Index < machine.Ledger.Group(group).StartIndex)
        {
            machine.LostStates.Add(group);
            machine.Ledger.Group(group).OnStoreLost();
        }

        // The state found by a process comes from a checkpoint.
        machine.Ledger.Group(group).OnCheckpointed(state.Applied.Index);
        _groups.Add(group, known = new ObservedGroup(state, machine, chains, work, CheckRoom) { OnSnapshotChunk = OnSnapshotChunk });
        return known;
    }

    public void Drop(uint group)
    {
        _groups.Remove(group);
        machine.WrongStates.Remove(group);
        machine.LostStates.Remove(group);
        store.Drop(group);
    }

    /// <summary>Changes a group's state on this machine alone, as a defect or a memory error would.</summary>
    public void ChangeAlone(uint group)
    {
        // A checkpoint that began before the change does not repair it.
        _sound.Remove(group);
        _groups[group].ChangeAlone();
    }

    public bool TryBeginCheckpoint()
    {
        if (!store.TryBeginCheckpoint())
            return false;
        _sound = [.. _groups.Where(g => !g.Value.IsWrong && g.Value.Applied.Index > 0
            && g.Value.Applied.Index >= machine.Ledger.Group(g.Key).StartIndex).Select(g => g.Key)];
        return true;
    }

    public CompletedCheckpoint? PollCheckpoint()
    {
        var completed = store.PollCheckpoint();
        if (completed is null)
            return null;
        foreach (var (group, position) in completed.Groups)
            machine.Ledger.Group(group).OnCheckpointed(position.Index);
        machine.WrongStates.ExceptWith(_sound);
        // A state may have been dropped since the checkpoint began.
        machine.LostStates.ExceptWith(_sound.Where(group => _groups.GetValueOrDefault(group)?.Applied.Index != 0));
        return completed;
    }

    public void Dispose() => store.Dispose();

    private void CheckRoom()
    {
        if (!_hasReportedRoom && !machine.Faults.HasStoreRoom(machine.Clock.Now))
            throw new SimulationViolationException($"node {machine.Number} applies an entry while its store has no room: the shard would wait");
        _hasReportedRoom = false;
        _garbage++;
    }
}
