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
    private bool _isPending;

    private BackupReader(PieceReader pieces, FileCipher? cipher) => (_pieces, _cipher) = (pieces, cipher);

    public BackupHeader Header => _pieces.Header;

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

    /// <summary>Reads the next records. Returns false at the end of a complete backup.</summary>
    /// <exception cref="InvalidDataException">The backup is damaged or incomplete. The message is for operators.</exception>
    public async ValueTask<bool> ReadAsync(CancellationToken cancellationToken)
    {
        if (Summary is not null)
            return false;
        if (!_isPending)
            await ReadPieceAsync(cancellationToken).ConfigureAwait(false);
        _isPending = false;
        if (_pieces.Piece.Kind == PieceKind.End)
        {
            ReadEnd();
            return false;
        }

        if (_pieces.Piece.Kind != PieceKind.Records || Partition < _lastPartition || !_tally.TryCount(Partition, Records.Span))
            throw Wrong();
        _lastPartition = Partition;
        return true;
    }

    public void Dispose()
    {
        _pieces.Dispose();
        _decompressed.Dispose();
    }

    private async Task ReadTenantsAsync(CancellationToken cancellationToken)
    {
        await ReadPieceAsync(cancellationToken).ConfigureAwait(false);
        while (_pieces.Piece.Kind == PieceKind.Tenant)
        {
            var tenant = ReadJson(BackupJson.Default.BackupTenant);
            if (!_tally.TryAdd(tenant))
                throw Wrong();
            _tenants.Add(tenant);
            await ReadPieceAsync(cancellationToken).ConfigureAwait(false);
        }

        _isPending = true;
    }

    private void ReadEnd()
    {
        var summary = ReadJson(BackupJson.Default.BackupSummary);
        var counted = _tally.Summarize(_pieces.Count - 1);
        if (summary.Pieces != counted.Pieces || !summary.Tenants.Select(Totals).SequenceEqual(counted.Tenants.Select(Totals)))
            throw _pieces.Damaged("has other records than its totals say");
        if (Header.Previous is null && _tally.FindDifference() is { } difference)
            throw _pieces.Damaged(difference);
        Records = default;
        Summary = summary;

        static (string, long, long, long, string) Totals(TenantSummary t) => (t.Name, t.Records, t.Elements, t.Bytes, t.Digest);
    }

    /// <summary>Reads the next piece of any kind, decrypts and decompresses it.</summary>
    private async ValueTask ReadPieceAsync(CancellationToken cancellationToken)
    {
        await _pieces.ReadAsync(cancellationToken).ConfigureAwait(false);
        var piece = _pieces.Piece;
        if (_cipher is not null)
            Decrypt(_cipher, _pieces.WritableFrame, piece.Length);
        Records = _pieces.Frame.Slice(PieceHeader.Size, piece.Length);
        if (!piece.IsCompressed)
            return;
        _decompressed.Clear();
        if (!BrotliDecoder.TryDecompress(Records.Span, _decompressed.GetSpan(piece.ContentLength)[..piece.ContentLength], out var length)
            || length != piece.ContentLength)
            throw Wrong();
        _decompressed.Advance(length);
        Records = _decompressed.Memory;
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
            return JsonSerializer.Deserialize(Records.Span, type) ?? throw Wrong();
        }
        catch (JsonException)
        {
            throw Wrong();
        }
    }

    private InvalidDataException Wrong() => _pieces.Damaged($"has a wrong piece {_pieces.Piece.Ordinal}");
}
