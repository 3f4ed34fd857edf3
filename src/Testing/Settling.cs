using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Hosting;

namespace RaftKv.Testing;

/// <summary>Knows the steps that a new cluster takes in the background. A test that begins before their end depends on chance.</summary>
internal static class Settling
{
    /// <summary>True if all nodes are ready and connected, the groups have their feature level, and no replica is going to move.</summary>
    public static bool IsSettled(IReadOnlyList<RaftKvNode> nodes)
    {
        var isLevelChosen = nodes.Any(node => node.Options.ManualUpgrade && node.Runtime.FeatureLevel < FeatureLevel.Current);
        List<PlacementNode> places = [.. nodes.Select(node => new PlacementNode(node.Running.Number, IsDraining: false, IsConnected: true))];
        return nodes.All(node => node.IsReady
            && places.All(place => node.Runtime.IsConnected(place.Number))
            && (isLevelChosen || node.Runtime.Views.All(view => !view.HasReplica || view.FeatureLevel == FeatureLevel.Current))
            && (nodes.Count <= node.Options.ReplicationFactor || IsPlaced(node))
            && (nodes.Count != 2 || isLevelChosen || (IsPlaced(node) && node.Runtime.Views.All(HasOneVoter))));

        static bool HasOneVoter(GroupView view) => view.Configuration is { Voters.Count: 1, IsJoint: false };

        bool IsPlaced(RaftKvNode node) => node.Runtime.Groups is { ReplicationFactor: not 0 } map
            && map.Groups.All(group => group.Former.Count == 0) && ReferenceEquals(ReplicaPlanner.Next(map, places), map);
    }
}
