using RaftKv.Consensus.Raft;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Keeps a group's <see cref="MemoryCeiling"/> at the free memory of its leader. It proposes a change only before a command that needs it, so
/// idle groups stay idle. Used by the shard's thread only.
/// </summary>
internal sealed class MemoryCeilingProposer(RaftCore core, StateMachine machine, MemoryBudget budget)
{
    /// <summary>A smaller change of the free memory is not worth an entry.</summary>
    private const long Tolerance = 4 << 20;

    private (ulong Term, long Bytes) _proposed;
    private (long At, long Bytes) _free = (long.MinValue, 0);

    /// <summary>Call before a command with a ceiling, once the leader may propose. False if the core does not accept the change now.</summary>
    /// <param name="isRefused">True to make all replicas refuse the command.</param>
    public bool TryUpdate(bool isRefused, long logTime, long now)
    {
        if (machine.Level < FeatureLevel.Of(CommandKind.SetMemoryCeiling))
            return true;
        var present = _proposed.Term == core.Term ? _proposed.Bytes : machine.MemoryCeilingBytes;
        if (_free.At != now)
            _free = (now, budget.EntryCeiling - budget.DataBytes);
        var free = isRefused ? MemoryCeiling.Closed : Math.Clamp(_free.Bytes, MemoryCeiling.Lowest, MemoryCeiling.Highest);
        if (free == present || (free < MemoryCeiling.Highest && Math.Abs(free - present) < Tolerance))
            return true;
        using var command = new PooledBuffer();
        SetMemoryCeilingCommand.Encode(command, free);
        if (core.Propose(command.Span, logTime, now, out _) != ProposeStatus.Accepted)
            return false;
        _proposed = (core.Term, free);
        return true;
    }
}
