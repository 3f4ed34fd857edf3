using System.Buffers.Binary;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// Each term has at most one leader, and a node's term is never behind its disk (reliability property 1). <see cref="DurableGroup"/> checks
/// that votes never change.
/// </summary>
internal sealed class ElectionSafety
{
    private readonly Dictionary<(uint Group, ulong Term), ulong> _leaders = [];

    private readonly Dictionary<uint, Action<Process>> _next = [];

    /// <summary>Number of terms with a leader.</summary>
    public int Elections => _leaders.Count;

    /// <summary>Runs an action at the moment of a group's next election.</summary>
    public void OnNext(uint group, Action<Process> action) => _next[group] = action;

    /// <summary>Handles a sent frame. A snapshot chunk names the leader and can leave long after its turn was checked.</summary>
    public void OnSent(Process process, ReadOnlySpan<byte> frame)
    {
        if (frame[0] != (byte)FrameKind.Raft)
            return;
        for (var position = 1; position + 33 <= frame.Length; position += 4 + (int)BinaryPrimitives.ReadUInt32LittleEndian(frame[position..]))
        {
            if ((MessageKind)frame[position + 8] != MessageKind.SnapshotChunk)
                continue;
            var group = BinaryPrimitives.ReadUInt32LittleEndian(frame[(position + 4)..]);
            var term = BinaryPrimitives.ReadUInt64LittleEndian(frame[(position + 25)..]);
            if (_leaders.GetValueOrDefault((group, term)) != process.Machine.Number)
                throw new SimulationViolationException(
                    $"node {process.Machine.Number} sends a chunk of a snapshot of group {group} as the leader of term {term}, "
                    + $"in which it does not lead");
        }
    }

    /// <summary>Checks a replica after a turn.</summary>
    public void Check(Process process, Replica replica, DurableGroup durable)
    {
        var node = process.Machine.Number;
        var core = replica.Core;
        if (core.Term < durable.Term)
            throw new SimulationViolationException($"group {replica.Group}: node {node} is in term {core.Term}, its disk in term {durable.Term}");
        if (core.Role != RaftRole.Leader)
            return;
        if (_leaders.TryAdd((replica.Group, core.Term), node))
        {
            if (_next.Remove(replica.Group, out var next))
                next(process);
            return;
        }

        if (_leaders[(replica.Group, core.Term)] != node)
            throw new SimulationViolationException(
                $"election safety: nodes {_leaders[(replica.Group, core.Term)]} and {node} both lead group {replica.Group} in term {core.Term}");
    }
}
