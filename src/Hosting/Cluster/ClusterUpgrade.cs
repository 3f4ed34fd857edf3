using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>Raises the feature level of the cluster. Thread-safe. Any node can continue after each step:</summary>
/// <remarks>
/// 1. When all members run a program that knows the level, the catalogue gets the level.
/// 2. Every member records the level in its data directory. Older programs then refuse to open it.
/// 3. Leaders raise their groups, each by an entry of its log.
/// <para>
/// Invariant: no replica applies an entry that its program does not know. All members have recorded the level before a
/// group gets it, and a replica that does not know the level stops before the entry: <c>ClusterUpgradeTests</c>,
/// <c>FeatureLevelTests</c>, simulation.
/// </para>
/// <para>
/// Invariant: all replicas change their behaviour at the same entry, because commands read the level of their group, not
/// that of the program: <c>FeatureLevelTests</c>.
/// </para>
/// <para>
/// Invariant: the previous version opens a data directory until the level is raised, and refuses it afterwards:
/// <c>ClusterUpgradeTests</c>.
/// </para>
/// </remarks>
internal sealed class ClusterUpgrade(MemberRecords members, Catalogue catalogue, NodeLink link)
{
    private static readonly byte[] Key = CatalogueKeys.Level;
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Returns the level from this node's replica of the catalogue, which can be slightly behind.</summary>
    public async Task<LevelRecord> ReadLocalAsync(CancellationToken cancellationToken)
    {
        var (record, _) = await ReadAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        // An empty replica cannot tell a cluster that was founded at its level from one whose upgrade is under way.
        return record.Level == FeatureLevel.First && link.Node.Directory.Level > FeatureLevel.First
            ? (await ReadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false)).Record
            : record;
    }

    /// <summary>
    /// Starts to raise the cluster to the highest level that all members know. Changes nothing if the cluster has this
    /// level.
    /// </summary>
    /// <returns>The updated record of the catalogue.</returns>
    /// <exception cref="MembershipException">Some members cannot be reached, or run a program that does not know a higher
    /// level. The message names them.</exception>
    public async Task<LevelRecord> BeginAsync(CancellationToken cancellationToken)
    {
        return (await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false)).Value;

        async Task<LevelRecord> PrepareAsync(CatalogueUpdate update)
        {
            var (record, revision) = await ReadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
            if (record.Level >= FeatureLevel.Current)
                return record;
            var current = (await members.ReadAsync(cancellationToken).ConfigureAwait(false)).Members.Select(m => m.ToMember()).ToList();
            var obstacles = current.Select(m => ObstacleOf(m, record.Level)).OfType<string>().ToList();
            if (obstacles.Count > 0)
                throw new MembershipException(
                    $"The cluster keeps feature level {record.Level}: {string.Join("; ", obstacles)}. Nothing was changed.");
            var raised = record with { Level = current.Min(m => LevelOf(m.Number)), Awaits = [.. current.Select(m => m.Number)] };
            update.Require(Key, revision).Put(Key, raised.Write());
            return raised;
        }
    }

    /// <summary>Waits until all members have recorded the level.</summary>
    public async Task<int> AwaitAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            var (record, _) = await ReadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
            if (IsRecordedByAll(record))
                return record.Level;
            await catalogue.Clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>True if every member has recorded the level. Members that have left the cluster do not count.</summary>
    public bool IsRecordedByAll(LevelRecord record) => !record.Awaits.Any(number => link.Node.Runtime.Members.Find(number) is not null);

    /// <summary>
    /// True if the cluster can raise its level without an operator: all members are connected, know a higher level than
    /// this node has recorded, and run without <see cref="RaftKvOptions.ManualUpgrade"/>. Sends no request.
    /// </summary>
    public bool CanBegin() => link.Node is var open && !open.Runtime.Versions.IsUpgradeManual
        && open.Runtime.Members.Members.All(m => VersionOf(m.Number) is not { IsUpgradeManual: true } && ObstacleOf(m, open.Directory.Level) is null);

    /// <summary>Tells the other nodes, through the catalogue, that this node has recorded the level in its data directory.</summary>
    public Task ConfirmAsync(CancellationToken cancellationToken)
    {
        var self = link.Node.Directory.Identity.Number;
        return catalogue.UpdateAsync(PrepareAsync, cancellationToken);

        async Task PrepareAsync(CatalogueUpdate update)
        {
            var (record, revision) = await ReadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
            if (!record.Awaits.Contains(self) || record.Level > link.Node.Directory.Level)
                return;
            update.Require(Key, revision)
                .Put(Key, (record with { Awaits = [.. record.Awaits.Where(n => n != self)] }).Write());
        }
    }

    /// <summary>Without a record, the cluster has the level of its founding. An upgrade writes the record before any directory changes.</summary>
    private async Task<(LevelRecord Record, ulong Revision)> ReadAsync(ReadConsistency consistency, CancellationToken cancellationToken)
    {
        var founded = link.FindNode() is not { } node ? FeatureLevel.First
            : consistency == ReadConsistency.Stale ? Math.Max(node.Runtime.FeatureLevel, node.Runtime.Meta.FeatureLevel)
            : node.Directory.Level;
        return await catalogue.ReadAsync(Key, LevelRecord.Read, consistency, cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Record, entry.Revision)
            : (new LevelRecord(founded, []), 0);
    }

    private string? ObstacleOf(Member member, int level)
    {
        if (!link.Node.Runtime.IsConnected(member.Number))
            return $"node {member.Name} cannot be reached";
        if (LevelOf(member.Number) > level)
            return null;
        var program = VersionOf(member.Number) is { Program.Length: > 0 } version ? $"RaftKv {version.Program}" : "an older RaftKv";
        return $"node {member.Name} runs {program}, which knows no later level";
    }

    private int LevelOf(ulong number) =>
        number == link.Node.Directory.Identity.Number
            ? FeatureLevel.Current
            : Math.Min(VersionOf(number)?.Level ?? FeatureLevel.First, FeatureLevel.Current);

    private PeerVersion? VersionOf(ulong number) => link.Node.Runtime.Versions.VersionOf(number);
}
