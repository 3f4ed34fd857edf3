using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Placement;
using RaftKv.Hosting.Cluster;

namespace RaftKv.Hosting;

/// <summary>Reports the groups that lack a replica, as this process's node sees them. It sends no request.</summary>
internal sealed class ReplicasHealthCheck(RaftKvNode node) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(node.Describe() is { Meta: not null } cluster && !node.Failure.IsCompleted
            ? Check(cluster, node.Runtime.Groups, [.. node.Runtime.Views.Where(IsLearnerBehind).Select(v => v.Group)])
            : HealthCheckResult.Degraded($"node {node.Name} does not run, and knows no replicas"));

    internal static HealthCheckResult Check(ClusterDescription cluster, GroupMap map, HashSet<uint>? laggingCopies = null)
    {
        var alive = cluster.Nodes.Where(n => n.Alive).Select(n => n.Name).ToHashSet();
        var reasons = cluster.Groups.Prepend(cluster.Meta!).GroupBy(FindLack).Where(same => same.Key is not null)
            .Select(same => $"{GroupNames.Of(same.Select(g => g.Id))}: {same.Key}").ToList();
        return reasons.Count == 0
            ? HealthCheckResult.Healthy("all groups have their replicas") : HealthCheckResult.Degraded(string.Join("; ", reasons));

        string? FindLack(GroupDescription group) =>
            group.IsGivenUp ? "given up"
            : group.Voters.Except(alive).ToList() is [_, ..] away ? $"no connection to the replica on {string.Join(", ", away)}"
            : map.Find(group.Id)?.Learner > 0 && group.Learners.Except(alive).FirstOrDefault() is { } learner
                ? $"no connection to the spare copy on {learner}"
            : group.HaltedAt != 0 || group.IsBeingRepaired ? "this node's replica has halted"
            : map.Find(group.Id)?.Replicas.Count is { } planned && group.Voters.Count < planned ? $"{group.Voters.Count} of {planned} replicas vote"
            : LacksSpareCopy(group) ? "the spare copy is not complete"
            : null;

        bool LacksSpareCopy(GroupDescription group) => map.Find(group.Id) is { Replicas.Count: 1 } planned
            && cluster.Nodes.Count > 1 && map.ReplicationFactor >= ReplicaPlacement.SmallestFactor
            && (planned.Learner == 0 || (!group.IsElsewhere && group.Learners.Count == 0) || laggingCopies?.Contains(group.Id) is true);
    }

    /// <summary>Only the leader and the learner know that.</summary>
    private bool IsLearnerBehind(GroupView view) => node.Runtime.Groups.Find(view.Group) is { Learner: not 0 and var learner }
        && (view.Leader == node.Runtime.Configuration.Self ? !view.CaughtUpLearners.Contains(learner)
            : view is { HasReplica: true, HasCaughtUp: false });
}
