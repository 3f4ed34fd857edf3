using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// A full backup and the increments after it, read once as one backup of the last moment. The files are read one after the other, the newest
/// first. Not thread-safe.
/// Invariant: the result equals a full backup of the same moment (<c>BackupChainProperties</c>).
/// Invariant: the memory does not grow with the number or the lengths of the files (<c>LongChainTests</c>).
/// </summary>
internal sealed class BackupChain : IDisposable
{
    private readonly OpenFile _full, _last;
    private readonly IBackupPlace? _place;
    private readonly IReadOnlyList<StoredBackup> _increments;
    private readonly MasterKey? _master;
    private volatile int _unread;

    private BackupChain(OpenFile full, OpenFile last, IBackupPlace? place, IReadOnlyList<StoredBackup> increments, MasterKey? master)
    {
        (_full, _last, _place, _increments, _master) = (full, last, place, increments, master);
        Space = new(() => new TemporaryFile(TemporaryFile.DirectoriesAfter(place?.SpoolDirectory)), place?.Memory);
    }

    /// <summary>Header of the last backup.</summary>
    public BackupHeader Header => _last.Reader.Header;

    /// <summary>The tenants and their databases at the last moment.</summary>
    public IReadOnlyList<BackupTenant> Tenants => _last.Reader.Tenants;

    /// <summary>Memory and file for the changes in the increments.</summary>
    public SortSpace Space { get; set; }

    /// <summary>False if the result stays in this process, where compression saves nothing.</summary>
    public bool ShouldCompress { get; set; } = true;

    /// <summary>The progress in words while the increments are read, which precedes the first record; otherwise null. Thread-safe.</summary>
    public string? Preparation => _unread is > 0 and var unread ? $"{_increments.Count - unread} of {_increments.Count} increments are read" : null;

    /// <summary>Opens the first and the last file of a chain.</summary>
    /// <param name="place">The place of the files.</param>
    /// <param name="chain">The files, beginning with the full backup.</param>
    /// <param name="master">The key of encrypted backups; null if there is none.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="InvalidDataException">A file is damaged. The message is for operators.</exception>
    /// <exception cref="IOException">A file cannot be read, or its key is missing or wrong.</exception>
    public static async Task<BackupChain> OpenAsync(
        IBackupPlace place, IReadOnlyList<StoredBackup> chain, MasterKey? master, CancellationToken cancellationToken)
    {
        var full = await OpenAtAsync(0).ConfigureAwait(false);
        try
        {
            return new(full, chain.Count == 1 ? full : await OpenAtAsync(chain.Count - 1).ConfigureAwait(false), place, [.. chain.Skip(1)], master);
        }
        catch
        {
            full.Dispose();
            throw;
        }

        Task<OpenFile> OpenAtAsync(int i) => OpenFile.OpenAsync(place.OpenRead(chain[i].File), chain[i].Name, master, cancellationToken);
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
        var file = await OpenFile.OpenAsync(stream, name, master, cancellationToken).ConfigureAwait(false);
        if (file.Reader.Header.Previous is null)
            return new(file, file, null, [], master);
        file.Dispose();
        throw new InvalidDataException($"{name} has only the changes since an earlier one: restore the directory with both");
    }

    /// <summary>Writes the data of the last moment as one full backup. The records of other tenants are skipped.</summary>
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
            ExpectedBytes = _full.Reader.Header.ExpectedBytes,
        };
        using var writer = await BackupWriter.BeginAsync(destination, header, chosen, master, cancellationToken).ConfigureAwait(false);
        writer.ShouldCompress = ShouldCompress;
        if (_increments.Count == 0)
            return await ForwardAsync([.. chosen.Select(t => t.Name)], writer, cancellationToken).ConfigureAwait(false);
        // A receiver can refuse the tenants as soon as a piece follows them.
        await writer.SendEmptyPieceAsync(cancellationToken).ConfigureAwait(false);
        using var merge = new ChainMerge(chosen, tenants.Count > 0, Space);
        var output = new KeepAliveWriter(writer, cancellationToken);
        await using (output.ConfigureAwait(false))
        {
            await ReadIncrementsAsync(merge.AddAsync, tenants.Count > 0, output, cancellationToken).ConfigureAwait(false);
            await merge.WriteAsync(_full.Reader, output, cancellationToken).ConfigureAwait(false);
        }

        if (writer.FindDifference() is { } difference)
            throw new InvalidDataException($"{_last.Reader.Name} {difference}");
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
        using var comparison = new ChainComparison([_full.Reader.Name, .. _increments.Select(b => b.Name)], Space);
        if (_increments.Count > 0)
            await ReadIncrementsAsync(comparison.AddAsync, isPartial: false, null, cancellationToken).ConfigureAwait(false);
        return await comparison.CompleteAsync(_full.Reader, cancellationToken).ConfigureAwait(false);
    }

    public void Dispose()
    {
        _full.Dispose();
        _last.Dispose();
    }

    /// <summary>Copies pieces without decompressing them. The receiver compares their records with the totals of the original.</summary>
    private async Task<BackupSummary> ForwardAsync(HashSet<string> tenants, BackupWriter writer, CancellationToken cancellationToken)
    {
        var (reader, output) = (_full.Reader, new KeepAliveWriter(writer, cancellationToken));
        await using (output.ConfigureAwait(false))
        {
            await reader.SelectAsync(t => tenants.Contains(t.Name), cancellationToken).ConfigureAwait(false);
            while (await reader.ReadStoredAsync(cancellationToken).ConfigureAwait(false) is var (piece, body))
                await output.ForwardAsync(piece, body).ConfigureAwait(false);
        }

        return await writer.CompleteAsync([.. reader.Summary!.Tenants.Where(t => tenants.Contains(t.Name))], cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Gives each increment with the number of its moment to <paramref name="read"/>, the newest first.</summary>
    private async Task ReadIncrementsAsync(
        Func<BackupReader, int, CancellationToken, Task> read, bool isPartial, KeepAliveWriter? output, CancellationToken cancellationToken)
    {
        // A short file arrives sooner as a whole than its index and its ranges do.
        using var files = new FileSequence(
            _place!, _increments.Reverse().Skip(1).Select(b => b.File), length => isPartial && length > RangeStream.MaxBytes ? 0 : length);
        for (_unread = _increments.Count; _unread > 0; _unread--)
        {
            output?.ThrowIfFailed();
            try
            {
                using var file = _unread == _increments.Count ? _last
                    : await OpenFile.OpenAsync(files.OpenNext(), _increments[_unread - 1].Name, _master, cancellationToken).ConfigureAwait(false);
                await read(file.Reader, _unread, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (e is not InvalidDataException && StoredBackup.IsProblemOfFile(e))
            {
                throw new InvalidDataException(e.Message, e);
            }
        }
    }

    /// <summary>A reader that owns its stream.</summary>
    private sealed class OpenFile(Stream stream, BackupReader reader) : IDisposable
    {
        private bool _isDisposed;

        public BackupReader Reader => reader;

        public static async Task<OpenFile> OpenAsync(Stream stream, string name, MasterKey? master, CancellationToken cancellationToken)
        {
            try
            {
                return new(stream, await BackupReader.OpenAsync(stream, name, master, cancellationToken).ConfigureAwait(false));
            }
            catch
            {
                await stream.DisposeAsync().ConfigureAwait(false);
                throw;
            }
        }

        public void Dispose()
        {
            if (_isDisposed)
                return;
            _isDisposed = true;
            reader.Dispose();
            stream.Dispose();
        }
    }
}
