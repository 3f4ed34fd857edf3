using System.Buffers.Binary;
using System.Text;
using System.Text.Json;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Reads the pieces of a backup without opening them, and checks their order and their checksums. Encrypted pieces have no checksum:
/// <see cref="BackupReader"/> checks their seals. Not thread-safe.
/// </summary>
internal sealed class PieceReader : IDisposable
{
    private readonly Stream _stream;
    private readonly string _name;
    private readonly uint _checksum;
    private readonly PooledBuffer _frame = new();
    private PieceHeader _piece;

    private PieceReader(Stream stream, string name, BackupHeader header, ReadOnlyMemory<byte> start)
    {
        (_stream, _name, Header, Start) = (stream, name, header, start);
        _checksum = BinaryPrimitives.ReadUInt32LittleEndian(start.Span[^sizeof(uint)..]);
    }

    public BackupHeader Header { get; }

    /// <summary>The bytes before the first piece.</summary>
    public ReadOnlyMemory<byte> Start { get; }

    /// <summary>Header of the current piece.</summary>
    public PieceHeader Piece => _piece;

    /// <summary>Number of pieces that were read.</summary>
    public uint Count { get; private set; }

    /// <summary>The current piece as it is stored, with its header.</summary>
    public ReadOnlyMemory<byte> Frame => _frame.Memory;

    /// <summary>The same, for decryption in place.</summary>
    public Span<byte> WritableFrame => _frame.WritableSpan;

    /// <summary>Reads the header of a backup.</summary>
    /// <param name="stream">The backup. It stays open.</param>
    /// <param name="name">Name of the backup in error messages, for example its file.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="InvalidDataException">The stream is no backup, or is damaged. The message is for operators.</exception>
    /// <exception cref="UnsupportedFormatException">A later version of RaftKv has written the backup.</exception>
    public static async Task<PieceReader> OpenAsync(Stream stream, string name, CancellationToken cancellationToken)
    {
        var start = new byte[FileFormat.HeadBytes + sizeof(int)];
        if (await stream.ReadAtLeastAsync(start, start.Length, throwOnEndOfStream: false, cancellationToken).ConfigureAwait(false) < start.Length
            || !BackupFormat.IsBackup(start))
            throw new InvalidDataException($"{name} is no backup of RaftKv");
        var length = BinaryPrimitives.ReadInt32LittleEndian(start.AsSpan(FileFormat.HeadBytes));
        if (length is < 0 or > BackupFormat.MaxHeaderBytes)
            throw new InvalidDataException($"{name} has a damaged header");
        var bytes = new byte[start.Length + length + sizeof(uint)];
        start.CopyTo(bytes, 0);
        var rest = bytes.AsMemory(start.Length);
        if (await stream.ReadAtLeastAsync(rest, rest.Length, throwOnEndOfStream: false, cancellationToken).ConfigureAwait(false) < rest.Length)
            throw new InvalidDataException($"{name} is incomplete: it ends in its header");
        if (!BackupFormat.File.IsWhole(bytes))
            throw new InvalidDataException($"{name} has a damaged header");
        BackupFormat.File.ReadVersion(name, bytes);
        var header = ReadHeader(bytes.AsSpan(start.Length, length)) ?? throw new InvalidDataException($"{name} has a damaged header");
        return header.Needs <= BackupFormat.HighestLevel ? new(stream, name, header, bytes) : throw new UnsupportedFormatException(
            $"{name} needs RaftKv with feature level {header.Needs}: use the version that wrote it, or a later one");
    }

    /// <summary>Reads the next piece.</summary>
    /// <exception cref="InvalidDataException">The backup is damaged or incomplete. The message is for operators.</exception>
    public async ValueTask ReadAsync(CancellationToken cancellationToken)
    {
        _frame.Clear();
        await FillAsync(PieceHeader.Size, cancellationToken).ConfigureAwait(false);
        if (!PieceHeader.TryRead(_frame.Span, _checksum, out _piece, out var checksum))
            throw Damaged($"is damaged at piece {Count}");
        if (_piece.Ordinal != Count)
            throw Damaged($"has piece {_piece.Ordinal} in the place of piece {Count}");
        var isSealed = Header.Encryption is not null && _piece.Kind != PieceKind.Failure;
        // The buffer grows with the bytes that arrive, so that a wrong length costs no memory.
        for (var left = _piece.Length + (isSealed ? FileCipher.SealBytes : sizeof(uint)); left > 0; left -= BackupFormat.PieceBytes)
            await FillAsync(Math.Min(left, BackupFormat.PieceBytes), cancellationToken).ConfigureAwait(false);
        var body = _frame.Memory[PieceHeader.Size..];
        if (!isSealed
            && Crc32C.Append(checksum, body.Span[..^sizeof(uint)]) != BinaryPrimitives.ReadUInt32LittleEndian(body.Span[^sizeof(uint)..]))
            throw Damaged($"is damaged at piece {Count}");
        Count++;
        if (_piece.Kind == PieceKind.Failure)
            throw Damaged($"is incomplete: {PrintableText.Of(Encoding.UTF8.GetString(body.Span[.._piece.Length]))}");
        if (_piece.Kind == PieceKind.End && await _stream.ReadAsync(new byte[1], cancellationToken).ConfigureAwait(false) != 0)
            throw Damaged("goes on behind its end");
    }

    public void Dispose() => _frame.Dispose();

    public InvalidDataException Damaged(string how) => new($"{_name} {how}");

    private async ValueTask FillAsync(int count, CancellationToken cancellationToken)
    {
        var into = _frame.GetMemory(count)[..count];
        if (await _stream.ReadAtLeastAsync(into, count, throwOnEndOfStream: false, cancellationToken).ConfigureAwait(false) < count)
            throw Damaged($"is incomplete: it ends in piece {Count}");
        _frame.Advance(count);
    }

    private static BackupHeader? ReadHeader(ReadOnlySpan<byte> json)
    {
        try
        {
            return JsonSerializer.Deserialize(json, BackupJson.Default.BackupHeader);
        }
        catch (JsonException)
        {
            return null;
        }
    }
}
