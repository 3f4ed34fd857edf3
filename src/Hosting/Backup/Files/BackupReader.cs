using System.IO.Compression;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Reads a backup from front to back and checks all of it. The records are proved complete when <see cref="ReadAsync"/> has returned false.
/// The stream stays open. Not thread-safe.
/// Invariant: <see cref="ReadAsync"/> returns false only if all records of the writer were read, each once (<c>BackupFormatProperties</c>).
/// </summary>
internal sealed class BackupReader : IDisposable
{
    private readonly PieceReader _pieces;
    private readonly FileCipher? _cipher;
    private readonly BackupTally _tally = new();
    private readonly PooledBuffer _decompressed = new();
    private readonly List<BackupTenant> _tenants = [];
    private uint _lastPartition;
    private ReadOnlyMemory<byte> _body;

    // Null if all tenants are read.
    private HashSet<string>? _selected;

    // The totals, once their piece was read.
    private BackupSummary? _end;

    // With an index: the selected pieces that are still to come, and the ordinal behind the current ones.
    private Queue<(PiecePosition First, PiecePosition Behind)> _ranges = [];
    private uint _rangeEnd;

    private BackupReader(PieceReader pieces, FileCipher? cipher) => (_pieces, _cipher) = (pieces, cipher);

    public BackupHeader Header => _pieces.Header;

    /// <inheritdoc cref="PieceReader.Name"/>
    public string Name => _pieces.Name;

    /// <summary>The tenants and their databases.</summary>
    public IReadOnlyList<BackupTenant> Tenants => _tenants;

    /// <summary>Partition of the current records.</summary>
    public uint Partition => _pieces.Piece.Partition;

    /// <summary>True if records of earlier backups in the chain do not count for this partition.</summary>
    public bool Replaces => (_pieces.Piece.Flags & PieceFlags.Replaces) != 0;

    /// <summary>
    /// Current records (<see cref="Engine.State.Encoding.TransferredRecords"/>), well-formed; valid until the next call of
    /// <see cref="ReadAsync"/>.
    /// </summary>
    public ReadOnlyMemory<byte> Records { get; private set; }

    /// <summary>Totals, once all records were read.</summary>
    public BackupSummary? Summary { get; private set; }

    /// <inheritdoc cref="BackupTally.HasLargeCollections"/>
    public bool HasLargeCollections => _tally.HasLargeCollections;

    /// <summary>Reads the header and the tenants.</summary>
    /// <param name="stream">The backup.</param>
    /// <param name="name">Name of the backup in error messages, for example its file.</param>
    /// <param name="master">The key of encrypted backups; null if there is none.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="InvalidDataException">The stream is no backup, or is damaged. The message is for operators.</exception>
    /// <exception cref="UnsupportedFormatException">A later version of RaftKv has written the backup.</exception>
    /// <exception cref="MasterKeyException">The backup is encrypted, and the key is missing or wrong.</exception>
    public static async Task<BackupReader> OpenAsync(Stream stream, string name, MasterKey? master, CancellationToken cancellationToken)
    {
        var pieces = await PieceReader.OpenAsync(stream, name, cancellationToken).ConfigureAwait(false);
        try
        {
            var reader = new BackupReader(pieces, pieces.Header.Encryption?.Open(master, pieces.Header.Id, name));
            await reader.ReadTenantsAsync(cancellationToken).ConfigureAwait(false);
            return reader;
        }
        catch
        {
            pieces.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Limits reads and checks to some tenants. Call it before the first read. A file with an index is then read only where they have records.
    /// Their totals show a record that a wrong index would leave out.
    /// </summary>
    /// <exception cref="InvalidDataException">The backup is damaged. The message is for operators.</exception>
    public async Task SelectAsync(Func<BackupTenant, bool> isWanted, CancellationToken cancellationToken)
    {
        _selected = [.. _tenants.Where(isWanted).Select(t => t.Name)];
        if (_selected.Count == _tenants.Count || _end is not null || !_pieces.CanSkip)
            return;
        var first = _pieces.Next;
        if (await _pieces.FindEndAsync(cancellationToken).ConfigureAwait(false) is { } last)
        {
            _pieces.MoveTo(last, long.MaxValue);
            await ReadPieceAsync(cancellationToken).ConfigureAwait(false);
            if (ReadEnd() is { Index: { } index } end)
            {
                (_end, _ranges, _rangeEnd) = (end, FindRanges([.. index, last], first), _pieces.Count);
                return;
            }
        }

        _pieces.MoveTo(first, long.MaxValue);
    }

    /// <summary>Reads the next records. Returns false at the end of a complete backup.</summary>
    /// <exception cref="InvalidDataException">The backup is damaged or incomplete. The message is for operators.</exception>
    public async ValueTask<bool> ReadAsync(CancellationToken cancellationToken)
    {
        if (Summary is not null)
            return false;
        while (await MoveNextAsync(cancellationToken).ConfigureAwait(false))
        {
            // Such a piece only keeps an upload alive.
            if (_pieces.Piece.ContentLength == 0 && !Replaces)
                continue;
            Records = Decompress();
            return _tally.TryCount(Partition, Records.Span) ? true : throw Wrong();
        }

        if (!TotalsOf(_end!.Tenants).SequenceEqual(TotalsOf(_tally.Summarize())))
            throw WrongTotals();
        if (Header.Previous is null && _tally.FindDifference(_selected) is { } difference)
            throw _pieces.Damaged(difference);
        Summary = _end;
        return false;

        IEnumerable<(string, long, long, long, string)> TotalsOf(IEnumerable<TenantSummary> tenants) =>
            tenants.Where(t => _selected?.Contains(t.Name) != false).Select(t => (t.Name, t.Records, t.Elements, t.Bytes, t.Digest));
    }

    /// <summary>
    /// Takes the place of <see cref="ReadAsync"/>. Returns the next piece with records, decrypted but not decompressed; null at the end. Order and
    /// checksums are checked, but the records are not compared with <see cref="Summary"/>.
    /// </summary>
    /// <exception cref="InvalidDataException">The backup is damaged or incomplete. The message is for operators.</exception>
    public async ValueTask<(PieceHeader Piece, ReadOnlyMemory<byte> Body)?> ReadStoredAsync(CancellationToken cancellationToken)
    {
        if (await MoveNextAsync(cancellationToken).ConfigureAwait(false))
            return (_pieces.Piece, _body);
        Summary = _end;
        return null;
    }

    public void Dispose()
    {
        _pieces.Dispose();
        _decompressed.Dispose();
    }

    private async Task ReadTenantsAsync(CancellationToken cancellationToken)
    {
        while (_end is null)
        {
            await _pieces.PeekAsync(cancellationToken).ConfigureAwait(false);
            if (_pieces.Piece.Kind == PieceKind.Records)
                return;
            await ReadPieceAsync(cancellationToken).ConfigureAwait(false);
            if (_pieces.Piece.Kind == PieceKind.End)
                (_end, _rangeEnd) = (ReadEnd(), _pieces.Count);
            else
                _tenants.Add(ReadJson(BackupJson.Default.BackupTenant) is var tenant && _tally.TryAdd(tenant) ? tenant : throw Wrong());
        }
    }

    /// <summary>Returns the ranges of the selected partitions. The index ends with the piece of the totals.</summary>
    private Queue<(PiecePosition First, PiecePosition Behind)> FindRanges(List<PiecePosition> index, PiecePosition first)
    {
        var ranges = new List<(PiecePosition First, PiecePosition Behind)>();
        if (index[0].Offset != first.Offset)
            throw Wrong();
        foreach (var (start, behind) in index.Zip(index.Skip(1)))
        {
            if (start.Offset >= behind.Offset || start.Ordinal >= behind.Ordinal)
                throw Wrong();
            if (!IsSelected(start.Partition))
                continue;
            if (ranges.Count > 0 && ranges[^1].Behind == start)
                ranges[^1] = (ranges[^1].First, behind);
            else
                ranges.Add((start, behind));
        }

        return new(ranges);
    }

    private bool IsSelected(uint partition) => _tally.FindTenant(partition) is { } tenant ? _selected?.Contains(tenant) != false : throw Wrong();

    /// <summary>Reads the next piece with selected records. Returns false if there is none, and the totals are known.</summary>
    private async ValueTask<bool> MoveNextAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            (Records, _body) = (default, default);
            _decompressed.ClearAndTrim();
            if (_end is null)
            {
                _pieces.ExpectRest();
            }
            else if (_pieces.Count == _rangeEnd)
            {
                if (!_ranges.TryDequeue(out var range))
                    return false;
                _pieces.MoveTo(range.First, range.Behind.Offset);
                _rangeEnd = range.Behind.Ordinal;
            }

            await ReadPieceAsync(cancellationToken).ConfigureAwait(false);
            if (_pieces.Piece.Kind == PieceKind.End && _end is null)
            {
                (_end, _rangeEnd) = (ReadEnd(), _pieces.Count);
                return false;
            }

            if (_pieces.Piece.Kind != PieceKind.Records || Partition < _lastPartition)
                throw Wrong();
            _lastPartition = Partition;
            if (IsSelected(Partition))
                return true;
        }
    }

    private BackupSummary ReadEnd() =>
        ReadJson(BackupJson.Default.BackupSummary) is var summary && summary.Pieces == _pieces.Piece.Ordinal ? summary : throw WrongTotals();

    /// <summary>Reads the next piece of any kind, and decrypts it.</summary>
    private async ValueTask ReadPieceAsync(CancellationToken cancellationToken)
    {
        await _pieces.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (_cipher is not null)
            Decrypt(_cipher, _pieces.WritableFrame, _pieces.Piece.Length);
        _body = _pieces.Frame.Slice(PieceHeader.Size, _pieces.Piece.Length);
    }

    /// <summary>Returns the content of the current piece.</summary>
    private ReadOnlyMemory<byte> Decompress()
    {
        var piece = _pieces.Piece;
        if (!piece.IsCompressed)
            return _body;
        _decompressed.Clear();
        if (!BrotliDecoder.TryDecompress(_body.Span, _decompressed.GetSpan(piece.ContentLength)[..piece.ContentLength], out var length)
            || length != piece.ContentLength)
            throw Wrong();
        _decompressed.Advance(length);
        _body = default;
        _pieces.ReleaseFrame();
        return _decompressed.Memory;
    }

    private void Decrypt(FileCipher cipher, Span<byte> frame, int length)
    {
        var body = frame.Slice(PieceHeader.Size, length);
        if (!cipher.TryOpen(body, frame[(PieceHeader.Size + length)..], frame[..PieceHeader.Size], body))
            throw _pieces.Damaged($"is damaged at piece {_pieces.Piece.Ordinal}");
    }

    private T ReadJson<T>(JsonTypeInfo<T> type)
        where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(Decompress().Span, type) ?? throw Wrong();
        }
        catch (JsonException)
        {
            throw Wrong();
        }
    }

    private InvalidDataException WrongTotals() => _pieces.Damaged("has other records than its totals say");

    private InvalidDataException Wrong() => _pieces.Damaged($"has a wrong piece {_pieces.Piece.Ordinal}");
}
