using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Cluster.Balancing;

/// <summary>Asks the connected nodes for their present room. Thread-safe.</summary>
internal sealed class RoomSurvey(NodeRuntime runtime, LoadReports reports, int replicationFactor, ClientClock clock)
{
    /// <summary>Feature level from which on the program of a node answers.</summary>
    private const int Level = 7;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2), PollInterval = TimeSpan.FromMilliseconds(2);

    /// <summary>Returns the rooms of the nodes that answer in time; null if none does.</summary>
    public async Task<ClusterRoom?> RunAsync(CancellationToken cancellationToken)
    {
        var (self, began) = (runtime.Configuration.Self, runtime.Now);
        List<ulong> nodes = [self, .. runtime.Messages.FindAnsweringPeers().Where(peer => runtime.Versions.VersionOf(peer)?.Level >= Level)];
        nodes.ForEach(reports.Request);
        for (var asked = clock.GetTimestamp(); ;)
        {
            var rooms = new Dictionary<ulong, StateSize>();
            foreach (var node in nodes)
            {
                if (reports.FindSince(node, began)?.UntilFull is { } room)
                    rooms[node] = room;
            }

            if (rooms.Count == nodes.Count || clock.GetElapsedTime(asked) > Patience)
                return rooms.Count == 0 ? null : Describe(rooms);
            await clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    private ClusterRoom Describe(Dictionary<ulong, StateSize> rooms)
    {
        var (map, members) = (runtime.Groups, runtime.Members);
        // A new cluster has each group on each founder.
        var factor = map.ReplicationFactor == 0 ? replicationFactor : map.ReplicationFactor;
        var isMoving = map.Groups.Any(g => !g.IsGivenUp(members) && (g.Former.Count > 0 || g.Replicas.Count > factor));
        return new(map, members, members.Members.Select(m => m.Number).Where(runtime.IsConnected).ToHashSet(), rooms, isMoving);
    }
}
