using RaftKv.Consensus.Raft;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Knows which keys the unapplied entries of a leader's log may change. It follows the proposals only for a while after each question, so
/// that a load without reads does not pay for it. Used by the shard's thread only.
/// </summary>
/// <remarks>Invariant: an entry that was not followed, or that does not name its keys, may change every key (EarlyReadTests).</remarks>
internal sealed class UnappliedChanges(RaftCore core, StateMachine machine)
{
    private const int Slots = 1024;
    private const int FollowedEntries = 1024;

    private readonly CommandScope _scope = new();

    // By the hash of a key, the index of the last entry that may change it.
    private readonly ulong[] _lastChanges = new ulong[Slots];
    private ulong _lastChangeOfAll;
    private (ulong Term, ulong Index) _followed;
    private ulong _followUntil;

    /// <summary>True if an unapplied entry may change the key of a read that has one key.</summary>
    public bool MayChange(ReadOnlySpan<byte> read)
    {
        CatchUp(core.LastIndex);
        _followUntil = core.LastIndex + FollowedEntries;
        _scope.Read(read);
        return _scope.Keys is not [var key] || Math.Max(_lastChangeOfAll, _lastChanges[key % Slots]) > machine.Applied.Index;
    }

    public void OnProposed(ReadOnlySpan<byte> command, ulong index)
    {
        if (index > _followUntil || command.Length >= CommandCost.LongBytes || !CommandEnvelope.Kind(command).CanBeLinked())
            return;
        CatchUp(index - 1);
        _followed.Index = index;
        _scope.Read(command);
        if (_scope.IsReadOnly)
            return;
        if (_scope.Partitions.Count > 0)
            _lastChangeOfAll = index;
        foreach (var key in _scope.Keys)
            _lastChanges[key % Slots] = index;
    }

    private void CatchUp(ulong index)
    {
        if (_followed != (core.Term, index))
            _lastChangeOfAll = index;
        _followed = (core.Term, index);
    }
}
