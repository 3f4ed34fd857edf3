using System.Collections.Concurrent;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// The replicas of a node. They are recovered when the node starts, and created and removed while it runs, as the
/// catalogue assigns groups to nodes. Thread-safe.
/// </summary>
/// <remarks>
/// Tests of all invariants: <c>GroupTests</c> of the simulation.
/// Invariant: a replica is created because the catalogue names its node, never because a message has arrived for it.
/// Invariant: the list of groups is durable before a replica is created or removed. After a crash the next start
/// completes the change: it drops the log and the state of groups that do not belong here.
/// Invariant: a replica is added to a configuration only when its node has read a list that names it. So the node does
/// not drop the replica because of an earlier list.
/// Invariant: while its group exists, a removed replica leaves its term and id behind
/// (<see cref="ReplicaId.AfterRemoval"/>). So a later replica on this node does not vote in its place.
/// </remarks>
internal sealed class ReplicaSet(NodeConfiguration configuration, GroupList list, IReadOnlyList<Shard> shards, IReadOnlyList<IStateStore> stores,
    WriteAheadLog log)
{
    private readonly object _gate = new();

    // The log's records of groups without a replica on this node, from which a later replica continues.
    private readonly ConcurrentDictionary<uint, WalRecoveredGroup> _logsWithoutReplica = new(log.Recovery.Groups);
    private volatile GroupDirectory _directory = GroupDirectory.Empty;

    /// <summary>All groups, with and without a replica on this node.</summary>
    public GroupDirectory Directory => _directory;

    /// <summary>The data groups of the cluster as this node knows them.</summary>
    public GroupMap Map => list.Current;

    /// <summary>Recovers the replicas from log and stores, before the shards run.</summary>
    /// <exception cref="InvalidDataException">Log and store of a group do not belong together; one sentence.</exception>
    public void Recover()
    {
        // Version 1 may be the default for a list that was lost, so nothing is dropped because of it.
        if (Map.Version > 1)
        {
            foreach (var shard in shards)
            {
                foreach (var group in stores[shard.Number].Groups.Where(g => !IsOnThisNode(g)).ToList())
                    stores[shard.Number].Drop(group);
            }

            foreach (var known in _logsWithoutReplica.Values.Where(k => !IsOnThisNode(k.Group)
                && (Map.Find(k.Group) is null || k.LastIndex > 0 || k.Replica != ReplicaId.AfterRemoval(k.Replica))))
                ForgetLog(ShardOf(known.Group), known.Group, known.Term, known.Replica);
        }

        foreach (var shard in shards)
            ApplyGroups(shard, isRunning: false);
    }

    /// <summary>
    /// Replaces the list of groups by a later version on disk. Then call <see cref="ApplyGroups(Shard, Action)"/> in a
    /// turn of each shard. False if the version is not later.
    /// </summary>
    /// <exception cref="IOException">
    /// The disk is full and nothing changed, or it failed and may contain either version.
    /// </exception>
    public bool TryReplace(GroupMap map) => list.TryReplace(map);

    /// <summary>Creates and removes replicas to match the list, then calls back. In a turn of the shard.</summary>
    public void ApplyGroups(Shard shard, Action settled)
    {
        ApplyGroups(shard, isRunning: true);
        shard.Clocks.OnGroupsChanged();
        settled();
    }

    private void ApplyGroups(Shard shard, bool isRunning)
    {
        var map = Map;
        foreach (var replica in shard.Context.Replicas.Where(r => !IsOnThisNode(r.Group)).ToList())
        {
            shard.Remove(replica, $"the replica of group {replica.Group} was moved to another node");
            stores[shard.Number].Drop(replica.Group);
            ForgetLog(shard, replica.Group, replica.Core.Term, replica.Core.Self);
            Publish(directory => directory.With(shard, shard.Remotes.Find(replica.Group)!.View));
        }

        foreach (var remote in shard.Remotes.All.Where(r => map.Find(r.Group) is null).ToList())
        {
            Publish(directory => directory.Without(remote.Group));
            shard.Remotes.Remove(remote.Group);
            remote.OnGroupRemoved();
        }

        if (ShardOf(NodeConfiguration.MetaGroup) == shard && shard.Context.Replicas.Find(NodeConfiguration.MetaGroup) is null)
            Add(shard, NodeConfiguration.MetaGroup, GroupMap.FirstNodes(configuration.Founders), isRunning);
        foreach (var group in map.Groups.Where(g => ShardOf(g.Number) == shard))
        {
            if (IsOnThisNode(group.Number) && shard.Context.Replicas.Find(group.Number) is null)
                Add(shard, group.Number, group.FirstVoters, isRunning);
            else if (!IsOnThisNode(group.Number) && !_directory.TryGet(group.Number, out _))
                AddRemote(shard, group.Number);
        }

        shard.Remotes.Publish();
        // The preferred leader starts an election at once if no other node can lead: in a new group, and when the only
        // node of a cluster starts. A single voter in a larger cluster waits for its election timeout, because it needs
        // the wall clocks of the other nodes, which may start at the same time.
        if ((!isRunning && shard.Context.Members.Members.Count == 1) || shard.Context.Replicas.Any(r => r.View.IsNew))
            shard.Balancer.CampaignWherePreferred(shard.Context.Now);
    }

    private void Add(Shard shard, uint group, IReadOnlyList<ulong> firstVoters, bool isRunning)
    {
        var known = _logsWithoutReplica.TryRemove(group, out var found) ? found : null;
        var replica = ReplicaRecovery.Recover(shard.Context, group, known, new Configuration { Voters = firstVoters }, stores[shard.Number], log);
        // The replica would wait for its state forever, and the first write would drop the segments that were left out.
        if (!isRunning && replica.Halt is not null && log.Recovery.LeftOutDamage is { } damage
            && !Map.CanOthersRepair(group, configuration.Self, shard.Context.Members))
            throw new InvalidDataException($"the write-ahead log is damaged: {damage}, and no other node has group {group}. "
                + $"What to do: {Advice.Restore}");
        replica.View.IsNew |= isRunning;
        shard.Add(replica);
        Publish(directory => directory.With(shard, replica.View));
    }

    private void AddRemote(Shard shard, uint group)
    {
        var remote = shard.Remotes.Find(group) ?? shard.Remotes.Add(group);
        Publish(directory => directory.With(shard, remote.View));
    }

    /// <summary>Removes a group from the log. While the group exists, a record of the replica's term and id remains.</summary>
    private void ForgetLog(Shard shard, uint group, ulong term, ulong replica)
    {
        var wal = shard.Context.Batch.Wal;
        wal.RemoveGroup(group);
        _logsWithoutReplica.TryRemove(group, out _);
        if (Map.Find(group) is null)
            return;
        var left = new WalRecoveredGroup
        {
            Group = group, Term = term,
            Replica = ReplicaId.AfterRemoval(replica != 0 ? replica : configuration.Self)
        };
        wal.SetHardState(group, left.Term, left.Vote, left.Replica);
        _logsWithoutReplica[group] = left;
    }

    private bool IsOnThisNode(uint group) => group == NodeConfiguration.MetaGroup || Map.Find(group)?.HasCopyOn(configuration.Self) is true;

    private Shard ShardOf(uint group) => shards[NodeConfiguration.ShardOf(group, shards.Count)];

    private void Publish(Func<GroupDirectory, GroupDirectory> change)
    {
        lock (_gate)
            _directory = change(_directory);
    }
}
