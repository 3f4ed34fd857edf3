using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Export;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Exports and imports the data of a tenant as JSON lines. The streams stay open.</summary>
public static class JsonLines
{
    /// <summary>Writes a tenant as of one moment, while clients write. It uses none of the tenant's quotas. The output is not encrypted.</summary>
    /// <exception cref="UnavailableException">The tenant does not exist, or a group has no leader.</exception>
    /// <exception cref="InvalidDataException">The cluster could not deliver all data. The output lacks its last line.</exception>
    public static Task<ExportReport> ExportAsync(
        this RaftKvNode node, Stream destination, ExportOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(node);
        ArgumentNullException.ThrowIfNull(destination);
        if (options is BackupExportOptions)
            throw new ArgumentException($"A node exports the present; use {nameof(ExportBackupAsync)} for a backup.", nameof(options));
        options ??= new();
        return BackupPipe.RunAsync(
            (into, token) => node.BackupAsync(into, new BackupOptions { Tenants = [options.Tenant] }, token),
            from => TenantExport.RunAsync(from, node.Parts.Backups.Master, destination, options, cancellationToken));
    }

    /// <summary>Writes a tenant of a backup. It needs no node, and starts no worker.</summary>
    /// <param name="location">A backup file, or the directory or URL of backups.</param>
    /// <param name="destination">Gets the lines.</param>
    /// <param name="options">Tenant, restore point and master key.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="IOException">No backup fits, a file is damaged, or its key is wrong. The output lacks its last line.</exception>
    public static async Task<ExportReport> ExportBackupAsync(
        string location, Stream destination, BackupExportOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(location);
        ArgumentNullException.ThrowIfNull(destination);
        options ??= new();
        try
        {
            var master = options.MasterKey is { } key ? MasterKey.Parse(key, "BackupExportOptions.MasterKey") : null;
            var place = new BackupPlaces(new PhysicalFileSystem(), options.Stores).ForReading(location);
            var directory = await BackupDirectory.OpenAsync(place, cancellationToken).ConfigureAwait(false);
            var choice = new BackupChoice(directory, TenantExport.ChoiceOf(options), "BackupExportOptions.At", "BackupExportOptions.FromCluster");
            return await TenantExport.RunAsync(choice, master, destination, options, cancellationToken).ConfigureAwait(false);
        }
        catch (InvalidDataException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    /// <summary>Stores lines in a tenant, in their order and in several writes. An interrupted import can be repeated.</summary>
    /// <exception cref="ImportException">A line is wrong or was not accepted. The exception says what was stored.</exception>
    /// <exception cref="UnavailableException">The tenant does not exist or does not answer. Nothing was stored.</exception>
    public static Task<ImportReport> ImportAsync(
        this RaftKvNode node, Stream source, ImportOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(node);
        ArgumentNullException.ThrowIfNull(source);
        return node.Tenants.ImportAsync(source, options ?? new(), cancellationToken);
    }

    internal static async Task<ImportReport> ImportAsync(
        this TenantDirectory tenants, Stream source, ImportOptions options, CancellationToken cancellationToken)
    {
        var (client, id) = (tenants.Open(options.Tenant).Client, 0u);
        if (options.Tenant != TenantRecord.Default)
        {
            var (record, _) = await tenants.Parts.Catalogue.GetTenantAsync(options.Tenant, cancellationToken).ConfigureAwait(false);
            client = await client.PinAsync(id = record.Id, cancellationToken).ConfigureAwait(false);
        }

        using var import = new TenantImport(ClientOf, options, cancellationToken);
        return await import.RunAsync(source).ConfigureAwait(false);

        TenantClient ClientOf(int database) => database == 0 ? client : new(
            client.Executor, tenants.RoutesOfDatabase(options.Tenant, id, database), client.Limits, client.Timeout, client.Limiter, client.Context);
    }
}
