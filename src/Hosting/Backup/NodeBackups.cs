using RaftKv.Consensus.Groups;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Runs the backups and restores that callers ask a node for, and records them in the audit trail. Thread-safe.</summary>
internal sealed class NodeBackups(
    NodeLink link, Func<IOperationExecutor> executor, TenantParts tenants, AuditTrail audit, RaftKvOptions node, IFileSystem files,
    CancellationToken stopping)
{
    // Null before the start, and if the node's data is not encrypted.
    private volatile MasterKey? _master;

    /// <summary>Makes consistent cuts through all groups.</summary>
    /// <exception cref="UnavailableException">The node has not started.</exception>
    public IClusterCuts Cuts =>
        new ClusterCuts(link.Node.Runtime, link.Node.Directory.Identity.Number, () => link.Node.Runtime.Groups, link.Level);

    /// <summary>Opens directories, and URLs of the node's stores.</summary>
    public BackupPlaces Places => new(files, node.BackupStores) { Memory = link.FindNode()?.Runtime.Memory, SpoolDirectory = node.DataDirectory };

    /// <summary>Knows the archives and the newest restore point of the cluster.</summary>
    public BackupRegistry Registry { get; } = new(tenants.Catalogue, link, node);

    /// <summary>The key that opens this node's backups; null if they are not encrypted.</summary>
    public MasterKey? Master => _master;

    /// <summary>See <see cref="ClusterRestore.MeasureRoom"/>; null before the start.</summary>
    public Func<CancellationToken, Task<ClusterRoom?>>? MeasureRoom { get; set; }

    /// <summary>Reads the key that encrypts backups. Call it when the node starts.</summary>
    public void ReadMasterKey() => _master = node.ReadMasterKey();

    /// <summary>Returns an object that makes backups of the cluster.</summary>
    /// <exception cref="UnavailableException">The node has not started, or has stopped, or the meta group has no leader.</exception>
    public async Task<ClusterBackup> OpenAsync(CancellationToken cancellationToken)
    {
        ThrowIfDisposed();
        if (stopping.IsCancellationRequested || link.FindNode() is null)
            throw stopping.IsCancellationRequested ? new UnavailableException(UnavailableCause.Stopping, "This node has stopped.")
                : new UnavailableException(UnavailableCause.NoLeader, "This node has not started yet.");
        var cluster = await tenants.Catalogue.FindBackupClusterAsync(link.Node, cancellationToken).ConfigureAwait(false);
        var id = Registry.Cluster = $"{cluster:x16}";
        return new ClusterBackup(Cuts, cluster, _master, tenants.Catalogue.Clock)
        {
            Life = await tenants.Catalogue.ReadLifeAsync(link.Node, cancellationToken).ConfigureAwait(false),
            ReadSource = token => ReadSourceAsync(id, token),
            OnDelivered = header => BackupStatus.RecordManualAsync(Registry, RecordedPoint.Of(header), stopping),
        };
    }

    /// <inheritdoc cref="RaftKvNode.RestoreAsync(Stream, RestoreOptions, CancellationToken)"/>
    public Task<RestoreReport> RestoreAsync(Stream backup, RestoreOptions? options, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(backup);
        options ??= new();
        if (options.At is not null || options.FromCluster is not null)
            throw new ArgumentException("At and FromCluster choose a backup of a directory; a stream has a single one.", nameof(options));
        return RunRestoreAsync(options, (restore, token) => restore.RunAsync(backup, options, token), cancellationToken);
    }

    /// <inheritdoc cref="RaftKvNode.RestoreAsync(string, RestoreOptions, CancellationToken)"/>
    public Task<RestoreReport> RestoreAsync(string path, RestoreOptions? options, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(path);
        options ??= new();
        return RunRestoreAsync(options, async (restore, token) =>
        {
            try
            {
                var directory = await BackupDirectory.OpenAsync(Places.ForReading(path), token).ConfigureAwait(false);
                using var backup = await new BackupChoice(directory, options, "RestoreOptions.At", "RestoreOptions.FromCluster")
                    .OpenAsync(restore.Master, token).ConfigureAwait(false);
                return await backup.RestoreAsync(options.Tenants, stream => restore.RunAsync(stream, options, token)).ConfigureAwait(false);
            }
            catch (Exception e) when (ChosenBackup.IsUnreadable(e))
            {
                throw new RestoreException($"Nothing was restored: {e.Message.TrimEnd('.')}.");
            }
        }, cancellationToken);
    }

    /// <inheritdoc cref="RaftKvNode.BackupAsync(Stream, BackupOptions, CancellationToken)"/>
    public async Task<BackupResult> BackupAsync(Stream destination, BackupOptions? options, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(destination);
        options ??= new();
        var backups = await OpenAsync(cancellationToken).ConfigureAwait(false);
        return await AuditTrail.RecordAsync(audit, "createBackup", NamesOf(options.Tenants),
            () => backups.WriteAsync(destination, options, null, stopping, cancellationToken)).ConfigureAwait(false);
    }

    /// <inheritdoc cref="RaftKvNode.BackupAsync(string, BackupOptions, CancellationToken)"/>
    public async Task<BackupResult> BackupAsync(string directory, BackupOptions? options, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(directory);
        options ??= new();
        var backups = await OpenAsync(cancellationToken).ConfigureAwait(false);
        var place = Places.ForBackup(directory);
        return await AuditTrail.RecordAsync(audit, "createBackup", NamesOf(options.Tenants),
            () => backups.CreateFileAsync(place, options, stopping, cancellationToken)).ConfigureAwait(false);
    }

    private Task<RestoreReport> RunRestoreAsync(
        RestoreOptions options, Func<ClusterRestore, CancellationToken, Task<RestoreReport>> run, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(audit, "restore", NamesOf(options.Tenants) + (options.Replace ? " (replace)" : ""), async () =>
        {
            ThrowIfDisposed();
            using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, stopping);
            try
            {
                var restore = new ClusterRestore(executor(), tenants, node.RequestTimeout)
                {
                    Master = options.ReadMasterKey() ?? _master,
                    Memory = link.FindNode()?.Runtime.Memory,
                    MeasureRoom = token => MeasureRoom?.Invoke(token) ?? Task.FromResult<ClusterRoom?>(null),
                };
                return await run(restore, either.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                throw new UnavailableException(UnavailableCause.Stopping, "This node stops. The cluster removes what it has restored.");
            }
        });

    private async Task<BackupSource> ReadSourceAsync(string cluster, CancellationToken cancellationToken)
    {
        const int MaxAncestors = 4;
        var ancestors = await tenants.Catalogue.ScanAsync(CatalogueKeys.AncestorPrefix, Catalogue.Text, ReadConsistency.Stale, cancellationToken)
            .Where(entry => entry.Name != cluster).OrderBy(static entry => entry.Revision).Select(static entry => entry.Name)
            .TakeLast(MaxAncestors).ToListAsync(cancellationToken).ConfigureAwait(false);
        var identity = link.Node.Own.Current;
        return new()
        {
            Id = $"{identity.Cluster:x16}",
            Name = identity.ClusterName is "" ? null : identity.ClusterName,
            Node = link.Node.Runtime.Members.Members.Where(m => m.Number == identity.Number).Select(m => $"{m.Name}={m.Address}").FirstOrDefault(),
            Ancestors = ancestors is [] ? null : ancestors,
        };
    }

    private static string NamesOf(IReadOnlyCollection<string> tenants) => tenants.Count == 0 ? "all tenants" : string.Join(", ", tenants);

    private void ThrowIfDisposed()
    {
        if (executor().IsDisposed)
            throw TenantChecks.NodeDisposed();
    }
}
