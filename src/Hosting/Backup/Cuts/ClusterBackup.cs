using System.Globalization;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Makes backups of the cluster through one node. Thread-safe.</summary>
/// <param name="cuts">Opens the data of one moment.</param>
/// <param name="cluster">Number of the cluster.</param>
/// <param name="master">Encrypts the backups; null for plain ones.</param>
/// <param name="clock">Measures and delays.</param>
internal sealed class ClusterBackup(IClusterCuts cuts, ulong cluster, MasterKey? master, TimeProvider clock)
{
    private volatile BackupSource? _source;

    public string Cluster { get; } = cluster.ToString("x16", CultureInfo.InvariantCulture);

    public ClusterLife Life { get; init; } = ClusterLife.First;

    public MasterKey? Master => master;

    public TimeProvider Clock => clock;

    /// <summary>Gets the header of each backup of all tenants that has reached its stream or its place.</summary>
    public Func<BackupHeader, Task>? OnDelivered { get; init; }

    /// <summary>Reads <see cref="BackupHeader.Source"/> before each cut, because a restore can change it while an archive runs.</summary>
    public Func<CancellationToken, Task<BackupSource>>? ReadSource { get; init; }

    /// <summary>Writes a full backup to a stream. If it fails on the way, the stream ends with the reason.</summary>
    /// <param name="stream">Gets the backup. It stays open.</param>
    /// <param name="options">Options of the backup.</param>
    /// <param name="begun">Called with the header before the first byte.</param>
    /// <param name="stopping">Ends the backup with a reason, because the node stops.</param>
    /// <param name="cancellationToken">Ends the backup at once.</param>
    /// <exception cref="UnknownTenantException">A tenant of the options does not exist. Nothing was written.</exception>
    /// <exception cref="RaftKvException">The data cannot be read. The message says why.</exception>
    public Task<BackupResult> WriteAsync(
        Stream stream, BackupOptions options, Action<BackupHeader>? begun, CancellationToken stopping, CancellationToken cancellationToken) =>
        DeliverAsync((header, write) =>
        {
            begun?.Invoke(header);
            return write(stream);
        }, options, stopping, cancellationToken);

    /// <summary>Writes a full backup to a new file of a place.</summary>
    public async Task<BackupResult> CreateFileAsync(
        IBackupPlace place, BackupOptions options, CancellationToken stopping, CancellationToken cancellationToken)
    {
        var name = "";
        var result = await DeliverAsync(
            (header, write) => place.CreateAsync(name = BackupName.Of(header), write, cancellationToken), options, stopping, cancellationToken)
            .ConfigureAwait(false);
        return result.With(place.PathOf(name));
    }

    /// <summary>Opens a cut for an archive, which decides what it writes.</summary>
    public async Task<IClusterCut> OpenAsync(CancellationToken cancellationToken)
    {
        if (ReadSource is not null)
            _source = await ReadSource(cancellationToken).ConfigureAwait(false);
        return await cuts.OpenAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the header of a new backup.</summary>
    public BackupHeader Describe(IClusterCut cut) => new()
    {
        Id = Ambient.NewGuid(), Cluster = Cluster, RecoveredAt = Life.RecoveredAt, EarlierLives = Life.Earlier, Source = _source,
        Time = cut.Time, ClusterTime = cut.ClusterTime, CutIndex = cut.Id,
        Needs = Math.Clamp(cut.Level, BackupFormat.FirstLevel, BackupFormat.RecordsLevel), PauseMs = cut.Pause.TotalMilliseconds,
    };

    /// <summary>Opens a cut, and gives its header and a function that writes the backup to <paramref name="deliver"/>.</summary>
    private async Task<BackupResult> DeliverAsync(
        Func<BackupHeader, Func<Stream, Task>, Task> deliver, BackupOptions options, CancellationToken stopping, CancellationToken cancellationToken)
    {
        var began = clock.GetTimestamp();
        await using var cut = await OpenAsync(cancellationToken).ConfigureAwait(false);
        if (options.Tenants.FirstOrDefault(name => TenantDatabase.IsName(name) || !cut.Tenants.Any(t => t.Name == name)) is { } unknown)
            throw new UnknownTenantException(unknown);
        var header = Describe(cut);
        var writer = new CutWriter(cut, clock)
        {
            Tenants = options.Tenants, MaxBytesPerSecond = options.MaxBytesPerSecond, Stopping = stopping,
        };
        var (keys, length) = (0L, 0L);
        await deliver(header, async stream =>
        {
            (var summary, length) = await writer.WriteAsync(stream, header, master, cancellationToken).ConfigureAwait(false);
            keys = summary.Records - summary.Elements;
        }).ConfigureAwait(false);
        // The backup is complete, whatever happens to its record.
        if (options.Tenants.Count == 0 && OnDelivered is not null)
            await OnDelivered(header).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return new()
        {
            Time = cut.Time, Pause = cut.Pause, Duration = clock.GetElapsedTime(began), Length = length, Keys = keys,
            IncompleteTenants =
            [
                .. cut.Tenants.Where(t => t.LostGroups.Any()).Select(t => TenantDatabase.TenantOf(t.Name)).Distinct()
                    .Where(name => options.Tenants.Count == 0 || options.Tenants.Contains(name)),
            ],
        };
    }
}
