using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>
/// Makes the commands for a partition wait at the leader while a restore replaces its data. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: the pause begins when its entry is proposed, because another replica may apply the entry before the leader does.
/// Invariant: a new command does not overtake waiting commands. The pause lasts until the gate checks them again (PartitionPauseTests).
/// </remarks>
internal sealed class PartitionPause(StateMachine machine)
{
    private readonly CommandScope _scope = new();

    // Partitions that are paused whatever the state says: until an entry is applied, and the waiting commands are checked again.
    private readonly Dictionary<uint, ulong> _until = [];

    /// <summary>True if a command uses keys of a paused partition. It then waits, and so do later ones for any of its partitions.</summary>
    public bool TryHold(ReadOnlySpan<byte> command)
    {
        // A paused partition refuses a transaction. One that waited would hold its keys in other partitions, which could then not pause.
        if ((_until.Count == 0 && !machine.IsAnyPaused) || CommandEnvelope.Kind(command) is CommandKind.Pause or CommandKind.PrepareTransaction)
            return false;
        var partitions = PartitionsOf(command);
        if (!partitions.Exists(p => _until.ContainsKey(p) || machine.IsPaused(p)))
            return false;
        foreach (var partition in partitions)
            _until.TryAdd(partition, 0);
        return true;
    }

    /// <summary>True if a query uses keys of a paused partition.</summary>
    public bool MustReadWait(ReadOnlySpan<byte> query) => machine.IsAnyPaused && PartitionsOf(query).Exists(machine.IsPaused);

    /// <summary>The leader has proposed a command.</summary>
    public void OnProposed(ReadOnlySpan<byte> command, ulong index)
    {
        if (CommandEnvelope.Kind(command) == CommandKind.Pause)
            _until[CommandEnvelope.Partition(command)] = index;
    }

    /// <summary>The commands that have waited are being checked again.</summary>
    public void OnRetry()
    {
        foreach (var (partition, index) in _until)
        {
            if (index <= machine.Applied.Index)
                _until.Remove(partition);
        }
    }

    /// <summary>The term has changed, so the proposed entries may never be applied.</summary>
    public void Reset() => _until.Clear();

    private List<uint> PartitionsOf(ReadOnlySpan<byte> command)
    {
        _scope.Read(command);
        return _scope.BatchPartitions.Count > 0 ? _scope.BatchPartitions
            : _scope.Keys.Count > 0 || _scope.HasRanges ? [CommandEnvelope.Partition(command)] : _scope.Partitions;
    }
}
