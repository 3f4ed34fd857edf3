using System.Globalization;
using System.Text.Json;
using System.Threading.Channels;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Backup;

/// <summary>Writes the data of a cut as a backup.</summary>
internal sealed class CutWriter(IClusterCut cut, TimeProvider clock)
{
    /// <summary>Pages that are read ahead, so that reading, compression and output go on at the same time.</summary>
    private const int PagesAhead = 3;

    /// <summary>An earlier cut, to write only the changes since then; null for all records.</summary>
    public EarlierCut? Since { get; init; }

    /// <summary>Tenants to write, with their databases; empty for all.</summary>
    public IReadOnlyCollection<string> Tenants { get; init; } = [];

    /// <summary>Maximum bytes of records that are read in a second; 0 for no limit.</summary>
    public long MaxBytesPerSecond { get; init; }

    /// <summary>Ends the backup with a reason, because the node stops.</summary>
    public CancellationToken Stopping { get; init; }

    /// <summary>Length of a page. With a limit, there are several pages a second, so that the output never rests for long.</summary>
    private int PageBytes => MaxBytesPerSecond == 0 ? BackupFormat.PieceBytes : (int)Math.Min(MaxBytesPerSecond / 8, BackupFormat.PieceBytes);

    /// <summary>Writes the backup. If the data cannot be read, the backup ends with the reason.</summary>
    /// <param name="stream">Gets the backup. It stays open.</param>
    /// <param name="header">Header with identity and time of the backup.</param>
    /// <param name="master">Encrypts the backup; null for a plain one.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="CutException">The cut has ended before all of it was read.</exception>
    /// <exception cref="UnavailableException">A group did not answer, or the node stops.</exception>
    /// <exception cref="ChangesLostException">The changes since <see cref="Since"/> are no longer known.</exception>
    /// <exception cref="IOException">The stream has failed.</exception>
    public async Task<(BackupSummary Summary, long Length)> WriteAsync(
        Stream stream, BackupHeader header, MasterKey? master, CancellationToken cancellationToken)
    {
        var chosen = cut.Tenants.Where(t => Tenants.Count == 0 || Tenants.Contains(TenantDatabase.TenantOf(t.Name))).ToList();
        var partitions = chosen.SelectMany(t => t.Partitions).OrderBy(p => p.Number).ToList();
        var described = await DescribeAsync(cut, chosen, cancellationToken).ConfigureAwait(false);
        var records = partitions.Sum(p => p.Keys) + described.SelectMany(t => t.Partitions).Sum(p => p.Elements);
        var allBytes = partitions.Sum(p => p.Bytes) + (records * BackupHeader.RecordOverhead);
        // An increment can have all records too.
        UploadStream.Announce(stream, allBytes);
        header = header with
        {
            ExpectedBytes = Since is null ? allBytes : 0,
            IsPartial = Tenants.Count > 0,
            HighestRevision = cut.HighestRevision,
            LostGroups = chosen.SelectMany(t => t.LostGroups).Distinct().Order().ToList() is [_, ..] lost ? lost : null,
            Needs = partitions.Select(LevelOf).Append(header.Needs).Max(),
        };
        using var writer = await BackupWriter.BeginAsync(stream, header, described, master, cancellationToken).ConfigureAwait(false);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, Stopping);
        var pages = Ambient.CreateChannel<Page>(PagesAhead);
        var reading = ReadPagesAsync(partitions, pages.Writer, ending.Token);
        try
        {
            var began = clock.GetTimestamp();
            var read = 0L;
            await foreach (var page in pages.Reader.ReadAllAsync(ending.Token).ConfigureAwait(false))
            {
                await writer.WriteAsync(page.Partition, page.Records.Memory, page.Replaces, cancellationToken).ConfigureAwait(false);
                read += page.Records.Length;
                page.Records.Return();
                if (MaxBytesPerSecond > 0 && TimeSpan.FromSeconds(read / (double)MaxBytesPerSecond) - clock.GetElapsedTime(began) is var early
                    && early > TimeSpan.Zero)
                    await Task.Delay(early, clock, ending.Token).ConfigureAwait(false);
            }

            await reading.ConfigureAwait(false);
            if (Since is null && writer.FindDifference() is { } difference)
                throw new CutException($"The backup {difference}.");
            return (await writer.CompleteAsync(cancellationToken).ConfigureAwait(false), writer.Length);
        }
        catch (RaftKvException e)
        {
            await writer.FailAsync(e.Message.TrimEnd('.'), cancellationToken).ConfigureAwait(false);
            throw;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            const string Reason = "the node that made it has stopped";
            await writer.FailAsync(Reason, cancellationToken).ConfigureAwait(false);
            throw new UnavailableException(UnavailableCause.Stopping, $"The backup is incomplete: {Reason}. Repeat it at another node.");
        }
        finally
        {
            await ending.CancelAsync().ConfigureAwait(false);
            await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Describes tenants of a cut, with the digests of their keys.</summary>
    public static async Task<IReadOnlyList<BackupTenant>> DescribeAsync(
        IClusterCut cut, IReadOnlyList<CutTenant> tenants, CancellationToken cancellationToken)
    {
        var digests = new Dictionary<uint, KeysDigest?>();
        foreach (var partition in tenants.SelectMany(t => t.Partitions))
            digests[partition.Number] = await cut.SummarizeAsync(partition.Number, cancellationToken).ConfigureAwait(false);
        return [.. tenants.Select(t => Describe(t, digests, cut.Level))];
    }

    /// <summary>An earlier program would take a lost partition for an empty one, and cannot read the guards of sets.</summary>
    private static int LevelOf(CutPartition partition) => partition.LostGroup != 0 ? DataGroup.LossLevel
        : PartitionGuards.TryRead(partition.Guards, out var guards) && guards.Sets.Count > 0 ? PartitionGuards.SetsLevel
        : BackupFormat.FirstLevel;

    /// <summary>Reads all partitions, one after the other. An error is reported to the reader of the pages.</summary>
    private async Task ReadPagesAsync(IReadOnlyList<CutPartition> partitions, ChannelWriter<Page> pages, CancellationToken cancellationToken)
    {
        try
        {
            foreach (var partition in partitions)
                await ReadPagesAsync(partition.Number, pages, cancellationToken).ConfigureAwait(false);
            pages.Complete();
        }
        catch (Exception e)
        {
            pages.Complete(e);
        }
    }

    private async Task ReadPagesAsync(uint partition, ChannelWriter<Page> pages, CancellationToken cancellationToken)
    {
        var cursor = new CutCursor(Since);
        var (isFirst, replaces, result) = (true, false, CutPage.More);
        while (result != CutPage.Last)
        {
            var records = PooledBuffer.Rent(0);
            result = await cut.ReadAsync(partition, cursor, records, PageBytes, cancellationToken).ConfigureAwait(false);
            if (result == CutPage.ChangesUnknown)
            {
                records.Return();
                // Changes that are already written cannot be taken back.
                if (!isFirst)
                    throw new ChangesLostException();
                (cursor, replaces) = (new CutCursor(), true);
                continue;
            }

            if (records.Length > 0 || replaces)
                await pages.WriteAsync(new(partition, records, replaces), cancellationToken).ConfigureAwait(false);
            else
                records.Return();
            (isFirst, replaces) = (false, false);
        }
    }

    private static BackupTenant Describe(CutTenant tenant, Dictionary<uint, KeysDigest?> digests, int level) => new()
    {
        Name = tenant.Name,
        Record = tenant.Record is { } record ? JsonSerializer.Deserialize(record.Write(), BackupJson.Default.JsonElement) : null,
        Tokens = tenant.Tokens.Count == 0 ? null :
        [
            .. tenant.Tokens.Select(t => new BackupToken
            {
                Hash = t.Hash, Record = JsonSerializer.Deserialize(t.Record.Write(), BackupJson.Default.JsonElement),
            }),
        ],
        Partitions =
        [
            .. tenant.Partitions.Select(p => new BackupPartition
            {
                Number = p.Number, Revision = p.Revision, LogTime = p.LogTime, WallLead = p.WallLead, Keys = digests[p.Number]?.Keys ?? 0,
                Elements = digests[p.Number]?.Elements ?? 0, IsLost = p.LostGroup != 0, Bytes = level >= RestoreRecord.ProgressLevel ? p.Bytes : 0,
                Digest = digests[p.Number]?.Sum.ToString("x16", CultureInfo.InvariantCulture), Guards = p.Guards.Length == 0 ? null : p.Guards,
                // Keys with a lease are left out.
                KeyIndexBytes = (long)(p.IndexBytes.Keys * Math.Min(1, (digests[p.Number]?.Keys ?? 0) / Math.Max(1.0, p.Keys))),
                ElementIndexBytes = p.IndexBytes.Elements,
            }),
        ],
    };

    private readonly record struct Page(uint Partition, PooledBuffer Records, bool Replaces);
}

/// <summary>The changes since an earlier backup are no longer known, so only a full backup can follow.</summary>
internal sealed class ChangesLostException() : RaftKvException("the changes since the last backup are no longer known");
