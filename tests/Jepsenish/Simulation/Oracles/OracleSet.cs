using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>All oracles that check the cluster after every event with global knowledge.</summary>
internal sealed class OracleSet(Cluster cluster)
{
    private readonly CommitSafety _commits = new(cluster);
    private readonly Promises _promises = new();
    private readonly HungDisks _disks = new(cluster);
    private readonly LogTimeSafety _times = new(cluster);

    /// <summary>Checks elections.</summary>
    public ElectionSafety Elections { get; } = new();

    /// <summary>Checks leases.</summary>
    public LeaseSafety Leases { get; } = new(cluster);

    /// <summary>Runs the checks after a shard's turn.</summary>
    public void AfterTurn(Process process, Shard shard)
    {
        foreach (var replica in shard.Context.Replicas)
        {
            if (replica.Core.IsWithdrawn && process.Machine.IsDamaged && _commits.BeginsBehindUncommittedEntry(replica))
                process.Machine.NeedsNewDirectory = true;
            else if (replica.Halt is { } halt && !cluster.Machines.Any(m => m.WasPoisoned)
                && !IsExplained(halt, process.Machine, replica.Group))
                throw new SimulationViolationException($"node {process.Machine.Number}: {halt.Reason}");
            // Most turns concern few groups.
            var standing = Standing.Of(replica, cluster.Chains.LastApplied(replica.Group));
            ref var before = ref CollectionsMarshal.GetValueRefOrAddDefault(process.Standings, replica.Group, out _);
            if (standing == before)
                continue;
            before = standing;
            Elections.Check(process, replica, process.Machine.Ledger.Group(replica.Group));
            _commits.Check(process, replica);
            _promises.Check(process, replica);
            Leases.Check(process, replica);
            _times.Check(process, replica);
        }

        PlacedWrites.Check(process, shard);
        _disks.Check(process);
        cluster.Story.AfterTurn(process, shard);
    }

    private static bool IsExplained(ApplyHalt halt, Machine machine, uint group) => halt.StateRequest switch
    {
        StateRequest.Lost => machine.LostStates.Contains(group) || machine.IsDamaged,
        StateRequest.Differs => machine.WrongStates.Contains(group),
        _ => false,
    };

    /// <summary>Checks a frame before it leaves a process.</summary>
    public void OnSent(Process process, ulong peer, ReadOnlySpan<byte> frame)
    {
        _promises.OnSent(process, frame);
        Elections.OnSent(process, frame);
        cluster.Story.OnSent(process, peer, frame);
    }

    /// <summary>Checks that a node's identity is final and durable before it sends votes or acknowledgements.</summary>
    public void OnConnected(Process process)
    {
        var machine = process.Machine;
        if (!process.Transport.Rules.Own.Current.IsFinal)
            throw new SimulationViolationException($"node {machine.Number} takes part although its identity is provisional");
        if (!machine.IsDamaged && !IdentityFile.Decode("/data", machine.Disk.ReadAll("/data/identity")).Identity.IsFinal)
            throw new SimulationViolationException($"node {machine.Number} takes part although its identity is provisional on its disk");
        machine.IsFounded = true;
    }

    /// <summary>Checks that a recovered node agrees with its disk.</summary>
    public static void AfterRecovery(Process process)
    {
        foreach (var replica in process.Replicas)
        {
            var disk = process.Machine.Ledger.Group(replica.Group);
            var core = replica.Core;
            disk.OnRecovered(replica.Machine.Applied.Index);
            if (core.Term < disk.Term || (core.Term == disk.Term && core.State.Vote != disk.Vote && disk.Vote != 0))
                throw new SimulationViolationException(
                    $"recovery: node {process.Machine.Number} comes back to group {replica.Group} in term {core.Term} with a vote for "
                    + $"{core.State.Vote}, its disk had term {disk.Term} and a vote for {disk.Vote}");
            if (disk.Replica != 0 && core.Self != disk.Replica)
                throw new SimulationViolationException(
                    $"recovery: node {process.Machine.Number} comes back to group {replica.Group} as replica "
                    + $"{core.Self:x}, and was {disk.Replica:x}");
            // An installed snapshot that contradicts the log replaces all of it (Raft paper, section 7), also before the log has recorded that.
            if (disk.TermAt(replica.Machine.Applied.Index) is not 0 and var logged && logged != replica.Machine.Applied.Term
                && core.LastIndex == replica.Machine.Applied.Index)
                continue;
            for (var index = Math.Max(disk.StartIndex, core.FirstIndex); index <= disk.LastIndex; index++)
            {
                if (core.TermOf(index) != disk.TermAt(index) && index > disk.StartIndex && index >= core.FirstIndex && core.Term == disk.Term)
                    throw new SimulationViolationException(
                        $"recovery: node {process.Machine.Number} comes back to group {replica.Group} with term {core.TermOf(index)} at entry "
                        + $"{index}, its disk had {disk.TermAt(index)} (log {core.FirstIndex}-{core.LastIndex}, disk "
                        + $"{disk.StartIndex + 1}-{disk.LastIndex})");
            }
        }
    }
}
