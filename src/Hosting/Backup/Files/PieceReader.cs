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
    /// <summary>Lengths of a file's end in which the last piece is searched.</summary>
    private const int MinTailBytes = 4 << 10, MaxTailBytes = 16 << 20;

    private readonly Stream _stream;
    private readonly string _name;
    private readonly uint _checksum;
    private readonly PooledBuffer _frame = new();
    private PieceHeader _piece;
    private uint _pieceChecksum;
    private bool _isPeeked;

    private PieceReader(Stream stream, string name, BackupHeader header, ReadOnlyMemory<byte> start)
    {
        (_stream, _name, Header, Start) = (stream, name, header, start);
        _checksum = BinaryPrimitives.ReadUInt32LittleEndian(start.Span[^sizeof(uint)..]);
    }

    public BackupHeader Header { get; }

    /// <summary>Name of the backup in messages.</summary>
    public string Name => _name;

    /// <summary>True if parts of the stream can be left unread.</summary>
    public bool CanSkip => _stream is IRangedStream and not RangeStream { HasRequestedAll: true };

    /// <summary>Position of the next piece, if <see cref="CanSkip"/>.</summary>
    public PiecePosition Next => new(0, _stream.Position - (_isPeeked ? PieceHeader.Size : 0), Count);

    /// <summary>The bytes before the first piece.</summary>
    public ReadOnlyMemory<byte> Start { get; }

    /// <summary>Header of the current piece.</summary>
    public PieceHeader Piece => _piece;

    /// <summary>Number of pieces that were read or skipped.</summary>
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

    /// <summary>Reads only the header of the next piece into <see cref="Piece"/>.</summary>
    /// <exception cref="InvalidDataException">The backup is damaged or incomplete. The message is for operators.</exception>
    public async ValueTask PeekAsync(CancellationToken cancellationToken)
    {
        if (_isPeeked)
            return;
        ReleaseFrame();
        await FillAsync(PieceHeader.Size, cancellationToken).ConfigureAwait(false);
        if (!PieceHeader.TryRead(_frame.Span, _checksum, out _piece, out _pieceChecksum))
            throw Damaged($"is damaged at piece {Count}");
        if (_piece.Ordinal != Count)
            throw Damaged($"has piece {_piece.Ordinal} in the place of piece {Count}");
        _isPeeked = true;
    }

    /// <summary>Reads the next piece.</summary>
    /// <exception cref="InvalidDataException">The backup is damaged or incomplete. The message is for operators.</exception>
    public async ValueTask ReadAsync(CancellationToken cancellationToken)
    {
        await PeekAsync(cancellationToken).ConfigureAwait(false);
        _isPeeked = false;
        var isSealed = Header.Encryption is not null && _piece.Kind != PieceKind.Failure;
        // A long piece gets its memory only when its beginning has arrived.
        var length = _piece.Length + (isSealed ? FileCipher.SealBytes : sizeof(uint));
        var first = length > 2 * BackupFormat.PieceBytes ? BackupFormat.PieceBytes : length;
        await FillAsync(first, cancellationToken).ConfigureAwait(false);
        if (length > first)
            await FillAsync(length - first, cancellationToken).ConfigureAwait(false);
        var body = _frame.Memory[PieceHeader.Size..];
        if (!isSealed
            && Crc32C.Append(_pieceChecksum, body.Span[..^sizeof(uint)]) != BinaryPrimitives.ReadUInt32LittleEndian(body.Span[^sizeof(uint)..]))
            throw Damaged($"is damaged at piece {Count}");
        Count++;
        if (_piece.Kind == PieceKind.Failure)
            throw Damaged($"is incomplete: {PrintableText.Of(Encoding.UTF8.GetString(body.Span[.._piece.Length]))}");
        if (_piece.Kind == PieceKind.End && await _stream.ReadAsync(new byte[1], cancellationToken).ConfigureAwait(false) != 0)
            throw Damaged("goes on behind its end");
    }

    /// <summary>Announces that the rest of the backup will be read.</summary>
    public void ExpectRest() => (_stream as IRangedStream)?.Expect(_stream.Position, long.MaxValue);

    /// <summary>Continues at another piece, and announces the bytes up to <paramref name="end"/>.</summary>
    public void MoveTo(PiecePosition piece, long end)
    {
        ((IRangedStream)_stream).Expect(piece.Offset, end);
        (Count, _isPeeked) = (piece.Ordinal, false);
    }

    /// <summary>
    /// Searches the end of the file for the piece with the totals: its header has the checksum of this backup, and its length reaches the last
    /// byte. Returns null if there is none. <see cref="MoveTo"/> must follow.
    /// </summary>
    public async Task<PiecePosition?> FindEndAsync(CancellationToken cancellationToken)
    {
        var (length, overhead) = (_stream.Length, PieceHeader.Size + (Header.Encryption is null ? sizeof(uint) : FileCipher.SealBytes));
        for (var (wanted, count) = (MinTailBytes, 0); wanted <= MaxTailBytes && count < length; wanted *= 8)
        {
            count = (int)Math.Min(wanted, length);
            ((IRangedStream)_stream).Expect(length - count, length);
            ReleaseFrame();
            await FillAsync(count, cancellationToken).ConfigureAwait(false);
            for (var at = count - overhead; at >= 0; at--)
            {
                if (_frame.Span[at] == (byte)PieceKind.End && PieceHeader.TryRead(_frame.Span[at..], _checksum, out var piece, out _)
                    && at + overhead + piece.Length == count)
                    return new(0, length - count + at, piece.Ordinal);
            }
        }

        return null;
    }

    /// <summary>Gives up the memory of <see cref="Frame"/>.</summary>
    public void ReleaseFrame() => _frame.ClearAndTrim();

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
