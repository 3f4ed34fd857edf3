using System.Globalization;
using System.Text;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Records each restart of this node in the catalogue, and stops a node whose directory lacks the recorded start. A single peer that remembers a
/// later start can be an old machine. If the catalogue remembers it, only this directory was put back, and it has forgotten votes and entries.
/// </summary>
/// <remarks>Invariant: such a node stops even if it first meets a peer that has missed the later start: <c>OtherLifeTests</c>.</remarks>
internal sealed class StartKeeper(Catalogue catalogue, OpenNode node) : IKeeper
{
    // Every copy of a directory has its first start.
    private bool _isDone = node.Starts.Current.Counter <= 1;

    public bool IsDue(KeeperRound round) =>
        !_isDone && node.Runtime is { FeatureLevel: >= RevisionClock.Level, Members.Members.Count: > 1, Meta.IsLeaderReachable: true };

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var (identity, start) = (node.Own.Current, node.Starts.Current);
        var (key, directory) = (CatalogueKeys.StartOf(identity.Name), $"{identity.Cluster:x16}-{identity.Incarnation:x16}");
        var stored = await catalogue.ReadAsync(key, Catalogue.Text, cancellationToken).ConfigureAwait(false);
        if (stored?.Record.Split(' ') is [var owner, var counter, var number] && owner == directory
            && !node.Starts.IsKnown(new NodeStart(Parse(counter), Parse(number))))
        {
            node.Runtime.Fail($"the cluster remembers start {counter} of this node, which is not in its data directory: the directory was "
                + $"restored from an older copy, or another process has used a copy of it; {Advice.Rejoin}");
            return;
        }

        var record = Encoding.UTF8.GetBytes($"{directory} {start.Counter} {start.Number}");
        _isDone = await catalogue.CompareAndSetAsync(key, stored?.Revision ?? 0, record, cancellationToken).ConfigureAwait(false) != 0;
    }

    private static ulong Parse(string number) => ulong.Parse(number, CultureInfo.InvariantCulture);
}
