using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// A full backup and the increments after it, read as one backup of the last moment. All files are read at the same time, from front to back:
/// they have the same order of partitions and keys. Not thread-safe.
/// Invariant: the result equals a full backup of the same moment (<c>BackupChainProperties</c>).
/// </summary>
/// <remarks>It needs a descriptor and a piece in memory for each file.</remarks>
internal sealed class BackupChain : IDisposable
{
    /// <summary>Number of files that are opened at the same time. Each one takes a round trip to an object store.</summary>
    public const int ParallelOpens = 16;

    private readonly List<ChainFile> _files = [];

    private BackupChain()
    {
    }

    /// <summary>Header of the last backup.</summary>
    public BackupHeader Header => _files[^1].Reader.Header;

    /// <summary>The tenants and their databases at the last moment.</summary>
    public IReadOnlyList<BackupTenant> Tenants => _files[^1].Reader.Tenants;

    /// <summary>Opens the files of a chain.</summary>
    /// <param name="place">The place of the files.</param>
    /// <param name="chain">The files, beginning with the full backup.</param>
    /// <param name="master">The key of encrypted backups; null if there is none.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="InvalidDataException">A file is damaged. The message is for operators.</exception>
    /// <exception cref="IOException">A file cannot be read, or its key is missing or wrong.</exception>
    public static async Task<BackupChain> OpenAsync(
        IBackupPlace place, IReadOnlyList<StoredBackup> chain, MasterKey? master, CancellationToken cancellationToken)
    {
        var opened = new BackupChain();
        try
        {
            foreach (var backups in chain.Chunk(ParallelOpens))
            {
                // The full backup is read in the longest ranges, and the increments share as much memory.
                var opening = Array.ConvertAll(backups, b => OpenFileAsync(
                    () => place.OpenRead(b.File, b.Header?.Previous is null ? 1 : chain.Count), b.Name, master, cancellationToken));
                try
                {
                    await Task.WhenAll(opening).ConfigureAwait(false);
                }
                finally
                {
                    opened._files.AddRange(await Task.WhenAll(opening.Where(o => o.IsCompletedSuccessfully)).ConfigureAwait(false));
                }
            }

            return opened;
        }
        catch
        {
            opened.Dispose();
            throw;
        }
    }

    /// <summary>Opens a single full backup, which can come from a pipe.</summary>
    /// <param name="stream">The backup. The chain closes it.</param>
    /// <param name="name">Name of the backup in error messages.</param>
    /// <param name="master">The key of encrypted backups; null if there is none.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="InvalidDataException">The backup is damaged, or has only changes. The message is for operators.</exception>
    /// <exception cref="IOException">The backup cannot be read, or its key is missing or wrong.</exception>
    public static async Task<BackupChain> OpenAsync(Stream stream, string name, MasterKey? master, CancellationToken cancellationToken)
    {
        var opened = new BackupChain();
        opened._files.Add(await OpenFileAsync(() => stream, name, master, cancellationToken).ConfigureAwait(false));
        if (opened.Header.Previous is null)
            return opened;
        opened.Dispose();
        throw new InvalidDataException($"{name} has only the changes since an earlier one: restore the directory with both");
    }

    /// <summary>Writes the data of the last moment as one full backup. All files are checked to their ends.</summary>
    /// <param name="destination">Gets the backup. It stays open.</param>
    /// <param name="tenants">Tenants to write, with their databases; empty for all.</param>
    /// <param name="master">Encrypts the result; null for a plain one.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="InvalidDataException">A file is damaged. The message is for operators.</exception>
    /// <exception cref="IOException">A file cannot be read, or the destination has failed.</exception>
    public async Task<BackupSummary> CopyToAsync(
        Stream destination, IReadOnlyCollection<string> tenants, MasterKey? master, CancellationToken cancellationToken)
    {
        var chosen = Tenants.Where(t => tenants.Count == 0 || tenants.Contains(TenantDatabase.TenantOf(t.Name))).ToList();
        var header = Header with
        {
            Id = Ambient.NewGuid(),
            Previous = null,
            Encryption = null,
            IsPartial = Header.IsPartial || tenants.Count > 0,
            HighestRevision = Header.FindHighestRevision(Tenants),
            ExpectedBytes = _files[0].Reader.Header.ExpectedBytes,
        };
        using var writer = await BackupWriter.BeginAsync(destination, header, chosen, master, cancellationToken).ConfigureAwait(false);
        foreach (var file in _files)
            await file.ReadAsync(cancellationToken).ConfigureAwait(false);
        using var records = new PooledBuffer();
        var begins = FindBegins();
        foreach (var partition in chosen.SelectMany(t => t.Partitions).OrderBy(p => p.Number))
            await CopyAsync(partition, begins.GetValueOrDefault(partition.Number), records, writer, cancellationToken).ConfigureAwait(false);
        foreach (var file in _files)
            await file.SkipAsync(uint.MaxValue, cancellationToken).ConfigureAwait(false);
        if (writer.FindDifference() is { } difference)
            throw new InvalidDataException($"{_files[^1].Name} {difference}");
        return await writer.CompleteAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Compares all moments of the chain with the keys that the cluster had, and large collections with their elements. Reads all files once.
    /// Returns the difference of each moment in one sentence; null if there is none, or the backup does not say what the cluster had.
    /// </summary>
    /// <exception cref="InvalidDataException">A file is damaged. The message is for operators.</exception>
    /// <exception cref="IOException">A file cannot be read.</exception>
    public async Task<IReadOnlyList<string?>> CompareAsync(CancellationToken cancellationToken)
    {
        var differences = new string?[_files.Count];
        foreach (var file in _files)
            await file.ReadAsync(cancellationToken).ConfigureAwait(false);
        var partitions = _files
            .SelectMany((f, i) => f.Reader.Tenants.SelectMany(t => t.Partitions.Select(p => (File: i, Tenant: t.Name, Partition: p))))
            .GroupBy(p => p.Partition.Number).OrderBy(p => p.Key);
        foreach (var partition in partitions)
        {
            var described = new (string Tenant, BackupPartition Partition)?[_files.Count];
            foreach (var (file, tenant, at) in partition)
                described[file] = (tenant, at);
            await CompareAsync(partition.Key, described, differences, cancellationToken).ConfigureAwait(false);
        }

        foreach (var file in _files)
            await file.SkipAsync(uint.MaxValue, cancellationToken).ConfigureAwait(false);
        return differences;
    }

    public void Dispose()
    {
        foreach (var file in _files)
            file.Dispose();
    }

    private static async Task<ChainFile> OpenFileAsync(Func<Stream> open, string name, MasterKey? master, CancellationToken cancellationToken)
    {
        var stream = open();
        try
        {
            return new(stream, name, await BackupReader.OpenAsync(stream, name, master, cancellationToken).ConfigureAwait(false));
        }
        catch
        {
            await stream.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Returns the file from which on all files know a partition, for all partitions of the last file.</summary>
    private Dictionary<uint, int> FindBegins()
    {
        var begins = new Dictionary<uint, int>();
        for (var i = 0; i < _files.Count; i++)
        {
            var earlier = begins;
            begins = _files[i].Reader.Tenants.SelectMany(t => t.Partitions).Where(p => p.Revision > 0)
                .ToDictionary(p => p.Number, p => earlier.GetValueOrDefault(p.Number, i));
        }

        return begins;
    }

    /// <summary>
    /// Compares one partition. Each record counts from the moment of its file to the next record of the key, the next file that replaces all
    /// records, or its expiry. So the changes of the digest from moment to moment are found in one pass.
    /// </summary>
    private async Task CompareAsync(
        uint number, (string Tenant, BackupPartition Partition)?[] described, string?[] differences, CancellationToken cancellationToken)
    {
        var next = new PriorityQueue<ChainFile, ChainKey>();
        var (replaces, ends, times) = (new bool[_files.Count], new int[_files.Count], new long[_files.Count]);
        for (var i = 0; i < _files.Count; i++)
        {
            await _files[i].SkipAsync(number, cancellationToken).ConfigureAwait(false);
            replaces[i] = i == 0 || (_files[i].HasRecordsOf(number) && _files[i].Reader.Replaces);
            times[i] = described[i]?.Partition.LogTime ?? (i == 0 ? 0 : times[i - 1]);
            if (await _files[i].MoveNextAsync(number, cancellationToken).ConfigureAwait(false))
                next.Enqueue(_files[i], new(_files[i].IsElement, _files[i].Key, i));
        }

        for (var (i, end) = (_files.Count - 1, _files.Count); i >= 0; i--)
            (ends[i], end) = (end, replaces[i] ? i : end);
        var changes = new KeysDigest[_files.Count + 1];
        var collections = new CollectionLedger();
        using var last = new LastKey();
        for (var until = 0; next.TryDequeue(out var file, out var place);)
        {
            if (last.TryAdvance(place))
                until = _files.Count;
            Count(file.Record.Span, place.File, Math.Min(until, ends[place.File]));
            until = place.File;
            if (await file.MoveNextAsync(number, cancellationToken).ConfigureAwait(false))
                next.Enqueue(file, new(file.IsElement, file.Key, place.File));
        }

        var (found, lack, broken) = (default(KeysDigest), default(string), collections.FindBrokenMoments());
        for (var i = 0; i < _files.Count; i++)
        {
            found += changes[i];
            if (described[i] is not { } at)
                continue;
            // Later increments lack the earlier keys as well, until one has all records.
            if (replaces[i] || at.Partition.Revision == 0)
                lack = null;
            else if (described[i - 1] is not { Partition.Revision: > 0 })
                lack = LacksBegin(_files[i], at.Tenant);
            if (at.Partition.KeysDigest is { } expected)
                differences[i] ??= expected == found ? null : $"{_files[i].Name} {BackupTally.Describe(at.Tenant, found, expected)}";
            else
                differences[i] ??= lack;
            if (broken.Contains(i))
                differences[i] ??= $"{_files[i].Name} has a collection of tenant {at.Tenant} whose elements differ from what its key says";
        }

        void Count(ReadOnlySpan<byte> encoded, int from, int end)
        {
            var record = new TransferredRecords(encoded);
            if (!record.MoveNext() || !record.Exists || from >= end)
                return;
            var digest = KeysDigest.Of(record.Key, record.Header, record.Value.Length, times[from], record.IsElement);
            if (record.Header.ExpireAt != 0)
                end = FindExpiry(times, from, end, record.Header.ExpireAt);
            changes[from] += digest;
            changes[end] -= digest;
            collections.Add(record, from, end);
        }
    }

    /// <summary>Returns the first moment at which a record has expired. Between two replacements, the times are those of one group.</summary>
    private static int FindExpiry(long[] times, int from, int end, long expireAt)
    {
        while (from < end)
        {
            var middle = (from + end) / 2;
            if (times[middle] <= expireAt)
                from = middle + 1;
            else
                end = middle;
        }

        return end;
    }

    /// <summary>
    /// Describes an increment with the changes of a partition whose earlier records no backup has. Earlier programs wrote those after a division or a
    /// restore.
    /// </summary>
    private static string LacksBegin(ChainFile file, string tenant) =>
        $"{file.Name} lacks the earlier keys of tenant {tenant}, which was being divided or restored";

    private async Task CopyAsync(BackupPartition partition, int begin, PooledBuffer records, BackupWriter writer, CancellationToken cancellationToken)
    {
        // Files by their next key; for the same key, the newest file first.
        var next = new PriorityQueue<ChainFile, ChainKey>();
        var first = 0;
        for (var i = 0; i < _files.Count; i++)
        {
            await _files[i].SkipAsync(partition.Number, cancellationToken).ConfigureAwait(false);
            if (_files[i].HasRecordsOf(partition.Number) && _files[i].Reader.Replaces)
                first = i;
        }

        if (partition.Digest is null && begin > first)
            throw new InvalidDataException(LacksBegin(_files[begin], Tenants.First(t => t.Partitions.Contains(partition)).Name));
        for (var i = 0; i < _files.Count; i++)
        {
            var file = _files[i];
            if (i < first)
                await file.SkipAsync(partition.Number + 1, cancellationToken).ConfigureAwait(false);
            else if (await file.MoveNextAsync(partition.Number, cancellationToken).ConfigureAwait(false))
                next.Enqueue(file, new(file.IsElement, file.Key, i));
        }

        records.Clear();
        using var last = new LastKey();
        while (next.TryDequeue(out var file, out var place))
        {
            if (last.TryAdvance(place) && IsAlive(file.Record.Span, partition.LogTime))
                records.Write(file.Record.Span);
            if (records.Length >= BackupFormat.PieceBytes)
            {
                await writer.WriteAsync(partition.Number, records.Memory, replaces: false, cancellationToken).ConfigureAwait(false);
                records.Clear();
            }

            if (await file.MoveNextAsync(partition.Number, cancellationToken).ConfigureAwait(false))
                next.Enqueue(file, new(file.IsElement, file.Key, place.File));
        }

        await writer.WriteAsync(partition.Number, records.Memory, replaces: false, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>True if a record was not removed, and has not expired since an earlier backup.</summary>
    private static bool IsAlive(ReadOnlySpan<byte> encoded, long logTime)
    {
        var record = new TransferredRecords(encoded);
        return record.MoveNext() && record.Exists && (record.Header.ExpireAt == 0 || record.Header.ExpireAt >= logTime);
    }

    /// <summary>Order of records in a merge.</summary>
    private readonly record struct ChainKey(bool IsElement, ReadOnlyMemory<byte> Key, int File) : IComparable<ChainKey>
    {
        public int CompareTo(ChainKey other) =>
            IsElement != other.IsElement ? IsElement.CompareTo(other.IsElement)
            : Key.Span.SequenceCompareTo(other.Key.Span) is var order && order != 0 ? order : other.File.CompareTo(File);
    }

    /// <summary>The last key of a merge. A user key and an element can have the same bytes.</summary>
    private sealed class LastKey : IDisposable
    {
        private readonly PooledBuffer _key = new();
        private bool? _isElement;

        /// <summary>Moves to the key of the next record. Returns false if it is the same key: the record is an earlier version.</summary>
        public bool TryAdvance(ChainKey next)
        {
            if (_isElement == next.IsElement && _key.Span.SequenceEqual(next.Key.Span))
                return false;
            _isElement = next.IsElement;
            _key.Clear();
            _key.Write(next.Key.Span);
            return true;
        }

        public void Dispose() => _key.Dispose();
    }

    /// <summary>Position in a file of the chain.</summary>
    private sealed class ChainFile(Stream stream, string name, BackupReader reader) : IDisposable
    {
        private bool _isAtEnd;
        private int _position;

        public string Name => name;

        public BackupReader Reader => reader;

        /// <summary>The current record (<see cref="TransferredRecords"/>).</summary>
        public ReadOnlyMemory<byte> Record { get; private set; }

        /// <summary>Key of the current record.</summary>
        public ReadOnlyMemory<byte> Key { get; private set; }

        /// <summary>True if the current record is an element of a large collection.</summary>
        public bool IsElement { get; private set; }

        public bool HasRecordsOf(uint partition) => !_isAtEnd && reader.Partition == partition;

        /// <summary>Reads the next piece.</summary>
        public async ValueTask ReadAsync(CancellationToken cancellationToken)
        {
            _isAtEnd = !await reader.ReadAsync(cancellationToken).ConfigureAwait(false);
            _position = 0;
        }

        /// <summary>Reads up to the first piece of a partition with this number or a higher one.</summary>
        public async ValueTask SkipAsync(uint partition, CancellationToken cancellationToken)
        {
            while (!_isAtEnd && reader.Partition < partition)
                await ReadAsync(cancellationToken).ConfigureAwait(false);
        }

        /// <summary>Moves to the next record of a partition. Returns false if there is none.</summary>
        public async ValueTask<bool> MoveNextAsync(uint partition, CancellationToken cancellationToken)
        {
            while (HasRecordsOf(partition) && _position == reader.Records.Length)
                await ReadAsync(cancellationToken).ConfigureAwait(false);
            if (!HasRecordsOf(partition))
                return false;
            var rest = reader.Records[_position..];
            var record = new TransferredRecords(rest.Span);
            record.MoveNext();
            Record = rest[..record.Encoded.Length];
            Key = rest.Slice(LengthOfLength(record.Key.Length), record.Key.Length);
            IsElement = record.IsElement;
            _position += Record.Length;
            return true;
        }

        public void Dispose()
        {
            reader.Dispose();
            stream.Dispose();
        }

        /// <summary>Returns the bytes of an encoded length (<see cref="ByteReader.TryReadLength"/>).</summary>
        private static int LengthOfLength(int length) => length < 1 << 7 ? 1 : length < 1 << 14 ? 2 : 3;
    }
}
