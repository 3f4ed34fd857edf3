using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State;
using RaftKv.Hosting.Backup;

namespace RaftKv.Hosting.Export;

/// <summary>
/// Converts a tenant of a backup to JSON lines. The export of a running cluster converts a backup while the cluster writes it.
/// Invariant: the last line is written only when the backup has proved complete (<c>ExportTests</c>).
/// </summary>
internal static class TenantExport
{
    public static RestoreOptions ChoiceOf(BackupExportOptions options) =>
        new() { Tenants = [options.Tenant], At = options.At, FromCluster = options.FromCluster };

    public static async Task<ExportReport> RunAsync(
        BackupChoice choice, MasterKey? master, Stream destination, ExportOptions options, CancellationToken cancellationToken)
    {
        using var backup = await choice.OpenAsync(master, cancellationToken).ConfigureAwait(false);
        return await backup.RestoreAsync([options.Tenant], from => RunAsync(from, null, destination, options, cancellationToken))
            .ConfigureAwait(false);
    }

    public static async Task<ExportReport> RunAsync(
        Stream backup, MasterKey? master, Stream destination, ExportOptions options, CancellationToken cancellationToken)
    {
        var prefix = StrictText.Encode(options.Prefix ?? "", nameof(options));
        using var reader = await BackupReader.OpenAsync(backup, "the backup", master, cancellationToken).ConfigureAwait(false);
        var partitions = FindPartitions(reader, options);
        var (indexes, date) = (new IndexLines(options.Prefix ?? ""), reader.Header.Time.ToUnixTimeMilliseconds());
        using var lines = new LineWriter();
        lines.Begin(LineKind.Begin).Number("version", LineKind.Version).Text("tenant", options.Tenant).Bytes("prefix", prefix, isOptional: true)
            .Date("time", date).Text("probe", LineKind.Probe).End();
        for (var hasMore = await reader.ReadAsync(cancellationToken).ConfigureAwait(false); hasMore;)
        {
            var number = reader.Partition;
            using var partition = partitions.TryGetValue(number, out var found)
                ? new PartitionExport(lines, found.Database, prefix, found.Lead, indexes) : null;
            for (; hasMore && reader.Partition == number; hasMore = await reader.ReadAsync(cancellationToken).ConfigureAwait(false))
            {
                for (var rest = reader.Records; partition is not null && !rest.IsEmpty;)
                {
                    rest = partition.Add(rest);
                    await SendAsync().ConfigureAwait(false);
                }
            }

            if (partition is not null)
                await partition.CompleteAsync(SendAsync).ConfigureAwait(false);
        }

        indexes.Write(lines);
        lines.Begin(LineKind.End).End();
        await SendAsync().ConfigureAwait(false);
        await destination.FlushAsync(cancellationToken).ConfigureAwait(false);
        return Report();

        async ValueTask SendAsync()
        {
            await lines.SendAsync(destination, cancellationToken).ConfigureAwait(false);
            options.Progress?.Report(Report());
        }

        ExportReport Report() => new() { Time = reader.Header.Time, Lines = lines.Lines, Bytes = lines.SentBytes };
    }

    private static Dictionary<uint, (int Database, long Lead)> FindPartitions(BackupReader backup, ExportOptions options)
    {
        if (backup.Header.Previous is not null)
            throw new InvalidDataException("The backup has only the changes since an earlier one: export from the directory with both.");
        var databases = RestorePlan.WithoutDropped(backup.Tenants).Where(t => TenantDatabase.TenantOf(t.Name) == options.Tenant).ToList();
        if (databases.Count == 0)
            throw new InvalidDataException($"The backup has no tenant {PrintableText.Of(options.Tenant)}.");
        if (ChosenBackup.IncompleteOf(databases).Any() && (options as BackupExportOptions)?.At != backup.Header.Time)
            throw new InvalidDataException($"Tenant {options.Tenant} lacks the keys of a group that was given up. To export the remaining keys, "
                + "choose a backup by its exact time.");
        return databases.SelectMany(t => t.Partitions, (t, p) => (t.Name, Partition: p)).ToDictionary(
            p => p.Partition.Number, p => (TenantDatabase.IsName(p.Name) ? TenantDatabase.NumberOf(p.Name) : 0, LeadOf(p.Partition, backup.Header)));
    }

    /// <summary>The time in the header is the clock of one node, so it serves only for a group that has stored no lead.</summary>
    private static long LeadOf(BackupPartition partition, BackupHeader header) => header.Needs >= FeatureLevel.Of(CommandKind.SetWallLead)
        ? partition.WallLead : new GroupTime(0, header.Time.ToUnixTimeMilliseconds() - partition.LogTime).ToWall(0);
}
