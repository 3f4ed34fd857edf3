using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Keeps a full backup and increments of one cluster, as <c>ArchiveKeeper</c> does with threads. After each cut, the merged chain must have the
/// same records as a full backup of this cut.
/// </summary>
internal sealed class SimulatedArchive
{
    private const string Home = "/archive";

    /// <summary>Maximum number of backups before the next full one.</summary>
    private const int MostBackups = 12;

    private readonly SimulatedFileSystem _files = new(Home);
    private readonly List<StoredBackup> _chain = [];
    private EarlierCut? _cut;
    private (long OpenedAt, Dictionary<uint, long> Times) _last = (0, []);
    private bool _isWriting;

    /// <summary>True if the last backup has only the changes of a partition.</summary>
    public bool HasChanges { get; private set; }

    /// <summary>
    /// Adds an increment, and returns the merged chain as a full backup. Other clients make cuts at the same time: while one is being added, and
    /// after a later one, the call returns the backup of the cut itself.
    /// </summary>
    /// <param name="cut">The cut. Its keys are kept for the next increment.</param>
    /// <param name="full">The content of the same cut.</param>
    /// <param name="start">Time at which the cut was asked for.</param>
    /// <param name="end">Time at which it was open.</param>
    /// <exception cref="SimulationViolationException">The chain differs from the cluster.</exception>
    public async Task<byte[]> AddAsync(IClusterCut cut, CutContent full, long start, long end)
    {
        // Cuts that are made at the same time can reach a group in any order. The archive of a node makes one after the other.
        var times = cut.Tenants.SelectMany(t => t.Partitions).ToDictionary(p => p.Number, p => p.LogTime);
        var isOvertaken = start <= _last.OpenedAt && times.Any(t => t.Value < _last.Times.GetValueOrDefault(t.Key));
        if (_isWriting || cut.Id < _cut?.Id || isOvertaken)
            return full.Backup;
        _last = (end, times);
        _isWriting = true;
        try
        {
            return await ContinueAsync(cut, full);
        }
        finally
        {
            _isWriting = false;
        }
    }

    private async Task<byte[]> ContinueAsync(IClusterCut cut, CutContent full)
    {
        if (_chain.Count == MostBackups)
            _chain.Clear();
        var backup = await WriteAsync(cut);
        _chain.Add(backup);
        cut.KeepKeys(instead: _cut?.Id ?? 0);
        _cut = new(cut);
        using var merged = new MemoryStream();
        using var chain = await BackupChain.OpenAsync(new DirectoryPlace(_files, Home), _chain, null, CancellationToken.None);
        try
        {
            var summary = await chain.CopyToAsync(merged, [], null, CancellationToken.None);
            foreach (var (found, expected) in summary.Tenants.Zip(full.Summary.Tenants))
            {
                if ((found.Name, found.Records, found.Digest) != (expected.Name, expected.Records, expected.Digest))
                    throw new InvalidDataException(
                        $"{backup.Name} has {found.Records} records of tenant {found.Name}, and the cluster {expected.Records}");
            }
        }
        catch (InvalidDataException e)
        {
            var (found, expected) = (await ReadAsync(merged.ToArray()), await ReadAsync(full.Backup));
            var key = found.Keys.Union(expected.Keys).First(k => found.GetValueOrDefault(k) != expected.GetValueOrDefault(k));
            throw new SimulationViolationException($"the archive of {_chain.Count} backups is wrong: {e.Message}: {key} is "
                + $"{found.GetValueOrDefault(key) ?? "missing"}, and {expected.GetValueOrDefault(key) ?? "missing"} in the cluster");
        }

        return merged.ToArray();
    }

    /// <summary>Returns the records of a backup, which may lack its end, as text.</summary>
    private static async Task<SortedDictionary<string, string>> ReadAsync(byte[] backup)
    {
        var found = new SortedDictionary<string, string>(StringComparer.Ordinal);
        using var reader = await BackupReader.OpenAsync(new MemoryStream(backup), "the backup", null, CancellationToken.None);
        try
        {
            while (await reader.ReadAsync(CancellationToken.None))
            {
                for (var records = new TransferredRecords(reader.Records.Span); records.MoveNext();)
                {
                    var key = records.IsElement ? $"element {Convert.ToHexString(records.Key)}" : Encoding.UTF8.GetString(records.Key);
                    found.Add($"{reader.Partition}/{key}", $"{records.Header} with {records.Value.Length} bytes");
                }
            }
        }
        catch (InvalidDataException)
        {
            // A backup that differs from the cluster has no end.
        }

        return found;
    }

    private async Task<StoredBackup> WriteAsync(IClusterCut cut)
    {
        var header = new BackupHeader
        {
            Id = new Guid((int)cut.Id, 1, 0, new byte[8]), Cluster = "0", Time = cut.Time, ClusterTime = cut.ClusterTime,
            Needs = BackupFormat.FirstLevel, Previous = _chain.Count == 0 ? null : _chain[^1].Header!.Id,
        };
        var path = Path.Combine(Home, $"{cut.Id}{BackupFormat.Extension}");
        await using var stream = new FileContentStream(_files.Open(path, OpenMode.OpenOrCreate));
        stream.SetLength(0);
        HasChanges = false;
        var described = await CutWriter.DescribeAsync(cut, cut.Tenants, CancellationToken.None);
        using var writer = await BackupWriter.BeginAsync(stream, header, described, null, CancellationToken.None);
        foreach (var partition in cut.Tenants.SelectMany(t => t.Partitions).OrderBy(p => p.Number))
            await WriteAsync(cut, partition.Number, header.Previous is null ? null : _cut, writer);
        await writer.CompleteAsync(CancellationToken.None);
        return new StoredBackup(path, stream.Length, header, null);
    }

    private async Task WriteAsync(IClusterCut cut, uint partition, EarlierCut? since, BackupWriter writer)
    {
        using var records = new PooledBuffer();
        var (cursor, replaces) = (new CutCursor(since), false);
        for (var state = CutPage.More; state != CutPage.Last;)
        {
            state = await cut.ReadAsync(partition, cursor, records, maxBytes: 2_000, CancellationToken.None);
            if (state != CutPage.ChangesUnknown)
                continue;
            records.Clear();
            (cursor, replaces) = (new CutCursor(), true);
        }

        HasChanges |= since is not null && !replaces;
        await writer.WriteAsync(partition, records.Memory, replaces, CancellationToken.None);
    }
}
