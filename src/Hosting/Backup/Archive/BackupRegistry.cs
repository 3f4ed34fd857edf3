using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Backup;

/// <summary>Keeps the <see cref="BackupsRecord"/> in the catalogue, and follows it on every node.</summary>
/// <remarks>Below feature level 5 the record is only in this node's memory. Each node then keeps its own archive, as earlier programs do.</remarks>
internal sealed class BackupRegistry(Catalogue catalogue, NodeLink link, RaftKvOptions options) : IBackupRegistry, IKeeper
{
    private const int Level = 5;

    private volatile BackupsRecord? _known;

    public DateTimeOffset Now => DateTimeOffset.FromUnixTimeMilliseconds(Runtime.TimeOf(NodeConfiguration.MetaGroup).Now);

    public BackupsRecord Known => _known ?? new([]);

    /// <inheritdoc cref="BackupDescription.Cluster"/>
    public string? Cluster { get; set; }

    private NodeRuntime Runtime => link.Node.Runtime;

    private bool IsReplicated => Runtime.FeatureLevel >= Level;

    /// <summary>Returns null while this node cannot know of the cluster's backups.</summary>
    public BackupDescription? Describe() => _known is null ? null : BackupStatus.Describe(this, Cluster);

    public bool IsMember(string node) => Runtime.Members.Members.Any(member => member.Name == node);

    public bool IsWorking(string node) => Runtime.Members.Members.Any(
        m => m.Name == node && Runtime.IsConnected(m.Number) && (Runtime.ProblemOf(m.Number) is null || Runtime.LacksOnlyMemory(m.Number)));

    public async Task<bool> TryUpdateAsync(Func<BackupsRecord, Task<BackupsRecord>> change, CancellationToken cancellationToken)
    {
        try
        {
            if (IsReplicated)
                await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
            else
                _known = await change(Known).ConfigureAwait(false);
            return true;
        }
        catch (RaftKvException)
        {
            return false;
        }

        async Task PrepareAsync(CatalogueUpdate update)
        {
            var stored = await catalogue.ReadAsync(BackupsRecord.Key, BackupsRecord.Read, cancellationToken).ConfigureAwait(false);
            var changed = (await change(stored?.Record ?? new([])).ConfigureAwait(false)).Write();
            if (stored is null || !stored.Bytes.Span.SequenceEqual(changed))
                update.Require(BackupsRecord.Key, stored?.Revision ?? 0).Put(BackupsRecord.Key, changed);
        }
    }

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged && IsReplicated;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var stored = await catalogue.ReadAsync(BackupsRecord.Key, BackupsRecord.Read, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        _known = stored?.Record ?? new([]);
        if (options.ArchiveDirectory is null && stored?.Record.Find(options.NodeName) is { IsRetired: false } own)
        {
            var retired = stored.Record.With(own with { IsRetired = true, IsWriter = false });
            await catalogue.CompareAndSetAsync(BackupsRecord.Key, stored.Revision, retired.Write(), cancellationToken).ConfigureAwait(false);
        }
    }
}
