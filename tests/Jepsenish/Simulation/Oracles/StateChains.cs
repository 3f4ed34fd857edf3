using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// State of every group after every entry, as a chain of hashes over all changes. The first replica that applies an entry defines its
/// effect, and all others must have the same (reliability property 2).
/// </summary>
internal sealed class StateChains
{
    private readonly Dictionary<uint, List<(ulong Chain, AppliedPosition Position)>> _groups = [];

    private readonly Dictionary<(uint Group, ulong Index), ulong> _snapshots = [];

    /// <summary>Returns the last entry that any replica of a group has applied, whose effect a client may have seen.</summary>
    public ulong LastApplied(uint group) => (ulong)Of(group).Count;

    /// <summary>Returns the state after an entry; 0 before the first one.</summary>
    public ulong At(uint group, ulong index)
    {
        if (index == 0)
            return 0;
        return index <= (ulong)Of(group).Count
            ? Of(group)[(int)index - 1].Chain
            : throw new SimulationViolationException($"group {group}: a state after entry {index} appeared, and nobody has applied that entry");
    }

    /// <summary>Number of states that were replaced by a snapshot.</summary>
    public int Replaced { get; set; }

    /// <summary>Checks the user records of a snapshot or an installed state, which are equal for all replicas at the same entry.</summary>
    public void OnSnapshot(ulong node, uint group, AppliedPosition position, ulong hash, string what)
    {
        if (!_snapshots.TryAdd((group, position.Index), hash) && _snapshots[(group, position.Index)] != hash)
            throw new SimulationViolationException(
                $"group {group}: the snapshot {what} at node {node} does not hold what others had after entry {position.Index}");
    }

    /// <summary>Handles an applied entry.</summary>
    public void OnApplied(ulong node, uint group, AppliedPosition position, ulong chain)
    {
        var known = Of(group);
        if (position.Index <= (ulong)known.Count)
        {
            var before = known[(int)position.Index - 1];
            if (before.Position != position)
                throw new SimulationViolationException($"group {group}: node {node} applied {position}, another node applied {before.Position}");
            if (before.Chain != chain)
                throw new SimulationViolationException(
                    $"group {group}: entry {position.Index} left node {node} with another state than it left others");
            return;
        }

        if (position.Index != (ulong)known.Count + 1)
            throw new SimulationViolationException(
                $"group {group}: node {node} applied entry {position.Index}, and nobody has applied entry {known.Count + 1}");
        known.Add((chain, position));
    }

    /// <summary>Handles a replaced or recovered state.</summary>
    public void OnInstalled(ulong node, uint group, AppliedPosition position)
    {
        if (position.Index == 0)
            return;
        _ = At(group, position.Index);
        var known = Of(group)[(int)position.Index - 1].Position;
        if (known != position)
            throw new SimulationViolationException($"group {group}: node {node} has the state of {position}, which was {known}");
    }

    private List<(ulong Chain, AppliedPosition Position)> Of(uint group)
    {
        if (!_groups.TryGetValue(group, out var known))
            _groups.Add(group, known = []);
        return known;
    }
}
