using System.Buffers.Binary;
using System.IO.Compression;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Writes a backup to a stream: the header, the tenants, the records in the order of partitions and keys, and the totals. The stream stays
/// open. Not thread-safe.
/// </summary>
internal sealed class BackupWriter : IDisposable
{
    private readonly Stream _stream;
    private readonly FileCipher? _cipher;
    private readonly uint _checksum;
    private readonly int _pieceBytes;
    private readonly BackupTally _tally = new();
    private readonly PooledBuffer _frame = new();
    private readonly PooledBuffer _compressed = new();
    private readonly List<PiecePosition> _index = [];
    private uint? _firstPartition;
    private uint _pieces;

    private BackupWriter(Stream stream, BackupHeader header, FileCipher? cipher, uint checksum) =>
        (_stream, _cipher, _checksum, _pieceBytes) =
            (stream, cipher, checksum, header.Previous is null ? BackupFormat.PieceBytes : BackupFormat.IncrementPieceBytes);

    /// <summary>Bytes written so far.</summary>
    public long Length { get; private set; }

    /// <summary>False to write the following pieces without compression.</summary>
    public bool ShouldCompress { get; set; } = true;

    /// <summary>Writes the header and the tenants.</summary>
    /// <param name="stream">Gets the backup.</param>
    /// <param name="header">Its header, without the description of the encryption.</param>
    /// <param name="tenants">Tenants with their partitions.</param>
    /// <param name="master">The key that encrypts the backup; null for a plain one.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    public static async Task<BackupWriter> BeginAsync(
        Stream stream, BackupHeader header, IReadOnlyList<BackupTenant> tenants, MasterKey? master, CancellationToken cancellationToken)
    {
        var cipher = default(FileCipher);
        if (master is not null)
        {
            (cipher, var encryption) = BackupEncryption.Create(master, header.Id);
            header = header with { Encryption = encryption };
        }

        var json = JsonSerializer.SerializeToUtf8Bytes(header, BackupJson.Default.BackupHeader);
        Invariant.That(json.Length <= BackupFormat.MaxHeaderBytes, $"the header of a backup has {json.Length} bytes");
        var bytes = new byte[FileFormat.HeadBytes + sizeof(int) + json.Length + sizeof(uint)];
        BackupFormat.File.Head(1).CopyTo(bytes, 0);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(FileFormat.HeadBytes), json.Length);
        json.CopyTo(bytes, FileFormat.HeadBytes + sizeof(int));
        var checksum = Crc32C.Compute(bytes.AsSpan(..^sizeof(uint)));
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(^sizeof(uint)..), checksum);
        await stream.WriteAsync(bytes, cancellationToken).ConfigureAwait(false);
        var writer = new BackupWriter(stream, header, cipher, checksum)
        {
            Length = bytes.Length, _firstPartition = tenants.SelectMany(t => t.Partitions).Min(p => (uint?)p.Number),
        };
        foreach (var tenant in tenants)
        {
            Invariant.That(writer._tally.TryAdd(tenant), $"tenant {tenant.Name} is twice in a backup");
            await writer.WriteJsonAsync(PieceKind.Tenant, tenant, BackupJson.Default.BackupTenant, cancellationToken).ConfigureAwait(false);
        }

        return writer;
    }

    /// <summary>Writes records of a partition (<see cref="TransferredRecords"/>).</summary>
    /// <param name="partition">Its number; never smaller than that of the call before.</param>
    /// <param name="records">Records in the order of their keys, behind those of the call before. They may be empty.</param>
    /// <param name="replaces">
    /// For the first records of a partition in an increment: they are all of its records, not changes since the previous backup.
    /// </param>
    /// <param name="cancellationToken">Ends the call. The backup is incomplete then.</param>
    public async ValueTask WriteAsync(uint partition, ReadOnlyMemory<byte> records, bool replaces, CancellationToken cancellationToken)
    {
        Invariant.That(_tally.TryCount(partition, records.Span), $"partition {partition} has malformed records");
        var flags = replaces ? PieceFlags.Replaces : PieceFlags.None;
        do
        {
            var length = LengthOfPiece(records.Span);
            if (length > 0 || flags != 0)
                await WritePieceAsync(PieceKind.Records, flags, partition, records[..length], cancellationToken).ConfigureAwait(false);
            records = records[length..];
            flags = PieceFlags.None;
        }
        while (records.Length > 0);
    }

    /// <summary>Writes a piece of another backup, whose body is decrypted. Its records are not counted.</summary>
    public ValueTask ForwardAsync(PieceHeader piece, ReadOnlyMemory<byte> body, CancellationToken cancellationToken) =>
        WriteFrameAsync(piece with { Ordinal = _pieces }, body, cancellationToken);

    /// <summary>Writes a piece without records to a full backup, and flushes the stream.</summary>
    public async Task SendEmptyPieceAsync(CancellationToken cancellationToken)
    {
        if ((_index is [.., var last] ? last.Partition : _firstPartition) is { } partition)
            await WritePieceAsync(PieceKind.Records, PieceFlags.None, partition, default, cancellationToken).ConfigureAwait(false);
        await _stream.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc cref="BackupTally.FindDifference"/>
    public string? FindDifference() => _tally.FindDifference();

    /// <summary>Writes the totals. Without them, a backup counts as incomplete.</summary>
    public Task<BackupSummary> CompleteAsync(CancellationToken cancellationToken) => CompleteAsync(_tally.Summarize(), cancellationToken);

    /// <summary>Writes given totals, for forwarded pieces.</summary>
    public async Task<BackupSummary> CompleteAsync(IReadOnlyList<TenantSummary> totals, CancellationToken cancellationToken)
    {
        var summary = new BackupSummary { Pieces = _pieces, Tenants = totals, Index = totals.Count > 1 ? _index : null };
        await WriteJsonAsync(PieceKind.End, summary, BackupJson.Default.BackupSummary, cancellationToken).ConfigureAwait(false);
        await _stream.FlushAsync(cancellationToken).ConfigureAwait(false);
        return summary;
    }

    /// <summary>Ends the backup with the reason why it is incomplete. A reader reports it.</summary>
    public async Task FailAsync(string reason, CancellationToken cancellationToken)
    {
        await WritePieceAsync(PieceKind.Failure, PieceFlags.None, 0, Encoding.UTF8.GetBytes(reason), cancellationToken).ConfigureAwait(false);
        await _stream.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    public void Dispose()
    {
        _frame.Dispose();
        _compressed.Dispose();
    }

    /// <summary>Returns the length of the first records that make up a piece.</summary>
    private int LengthOfPiece(ReadOnlySpan<byte> records)
    {
        if (records.Length <= _pieceBytes)
            return records.Length;
        var length = 0;
        var record = new TransferredRecords(records);
        while (record.MoveNext() && (length == 0 || length + record.Encoded.Length <= _pieceBytes))
            length += record.Encoded.Length;
        return length;
    }

    private ValueTask WriteJsonAsync<T>(PieceKind kind, T value, JsonTypeInfo<T> type, CancellationToken cancellationToken) =>
        WritePieceAsync(kind, PieceFlags.None, 0, JsonSerializer.SerializeToUtf8Bytes(value, type), cancellationToken);

    private ValueTask WritePieceAsync(
        PieceKind kind, PieceFlags flags, uint partition, ReadOnlyMemory<byte> body, CancellationToken cancellationToken)
    {
        Invariant.That(body.Length <= BackupFormat.MaxPieceBytes, $"a piece of a backup has {body.Length} bytes");
        var contentLength = body.Length;
        if (kind != PieceKind.Failure && ShouldCompress && TryCompress(body.Span))
            body = _compressed.Memory;
        return WriteFrameAsync(new(kind, flags, partition, _pieces, body.Length, contentLength), body, cancellationToken);
    }

    private async ValueTask WriteFrameAsync(PieceHeader piece, ReadOnlyMemory<byte> body, CancellationToken cancellationToken)
    {
        if (piece.Kind == PieceKind.Records && (_index is [] || _index[^1].Partition != piece.Partition))
            _index.Add(new(piece.Partition, Length, _pieces));
        _frame.Clear();
        var checksum = piece.Write(_frame.GetSpan(PieceHeader.Size), _checksum);
        _frame.Advance(PieceHeader.Size);
        if (_cipher is null || piece.Kind == PieceKind.Failure)
        {
            checksum = Crc32C.Append(checksum, body.Span);
            // A long value goes in parts, so that neither the frame nor a pipe holds a copy of it.
            for (; body.Length > BackupFormat.PieceBytes; body = body[BackupFormat.PieceBytes..])
            {
                _frame.Write(body.Span[..BackupFormat.PieceBytes]);
                await SendFrameAsync(cancellationToken).ConfigureAwait(false);
            }

            _frame.Write(body.Span);
            BinaryPrimitives.WriteUInt32LittleEndian(_frame.GetSpan(sizeof(uint)), checksum);
            _frame.Advance(sizeof(uint));
        }
        else
        {
            _frame.Write(body.Span);
            Seal(_frame.GetSpan(FileCipher.SealBytes));
            _frame.Advance(FileCipher.SealBytes);
        }

        await SendFrameAsync(cancellationToken).ConfigureAwait(false);
        _pieces++;
    }

    private async ValueTask SendFrameAsync(CancellationToken cancellationToken)
    {
        await _stream.WriteAsync(_frame.Memory, cancellationToken).ConfigureAwait(false);
        Length += _frame.Length;
        _frame.Clear();
    }

    private void Seal(Span<byte> seal)
    {
        var body = _frame.WritableSpan[PieceHeader.Size..];
        _cipher!.Seal(body, _frame.Span[..PieceHeader.Size], body, seal);
    }

    /// <summary>Compresses a piece, unless that saves less than an eighth. Brotli's quality 1 gives up early on random bytes.</summary>
    private bool TryCompress(ReadOnlySpan<byte> body)
    {
        const int Quality = 1, Window = 20;
        var room = body.Length - (body.Length / 8) - 1;
        if (room <= 0)
            return false;
        _compressed.Clear();
        if (!BrotliEncoder.TryCompress(body, _compressed.GetSpan(room)[..room], out var length, Quality, Window))
            return false;
        _compressed.Advance(length);
        return true;
    }
}
