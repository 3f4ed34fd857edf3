using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Keeps a node unready while a former member of the same name still votes in a group. Such a group does not survive the stop of another
/// voter, and Kubernetes stops the next node as soon as this one is ready.
/// </summary>
internal sealed class ReplacementKeeper : IKeeper
{
    private readonly MemberRecords _records;
    private readonly NodeRuntime _runtime;
    private readonly ulong _self;
    private readonly List<ulong> _predecessors;

    public ReplacementKeeper(MemberRecords records, OpenNode node)
    {
        (_records, _runtime, _self) = (records, node.Runtime, node.Directory.Identity.Number);
        _predecessors = [.. _runtime.Members.FormerMembers.Where(m => m.Name == node.Directory.Identity.Name).Select(m => m.Number)];
        if (_predecessors.Count > 0)
            _runtime.Readiness.AwaitedGroups = [new(NodeConfiguration.MetaGroup, "the catalogue has not been read yet")];
    }

    public bool IsDue(KeeperRound round) => _runtime.Readiness.AwaitedGroups.Count > 0 && _runtime.Meta.IsLeaderReachable;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        // The node's own map, and a configuration without this node, can be older than the predecessor.
        var map = await _records.ReadGroupsAsync(cancellationToken).ConfigureAwait(false);
        var awaited = _predecessors.SelectMany(p => Majorities.GroupsOn(p, map, _runtime.Members)).Select(g => g.Number).Distinct();
        if (_runtime.Meta.CommittedConfiguration is not { } meta || meta.MemberOn(_self) == 0 || _predecessors.Exists(p => Majorities.Votes(p, meta)))
            awaited = awaited.Prepend(NodeConfiguration.MetaGroup);
        _runtime.Readiness.AwaitedGroups = [.. awaited.Select(g => new GroupReadiness(g, "the replica that this node has lost is not replaced yet"))];
    }
}
