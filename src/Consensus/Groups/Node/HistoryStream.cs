using System.Buffers.Binary;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>Writes or reads the body of a <see cref="HistoryFile"/> in checked pieces. Not thread-safe.</summary>
/// <remarks>
/// A piece is its CRC-32C (4), or its seal if there is a cipher, and 64 KiB of the body. Only the last piece is shorter.
/// Invariant: a read returns only bytes that were written at this place, with the same <paramref name="identity"/> (HistoryFileTests).
/// </remarks>
/// <param name="file">The file, which the caller closes.</param>
/// <param name="offset">Place of the first piece.</param>
/// <param name="identity">Bytes that each checksum or seal covers too, followed by the piece's offset (8).</param>
/// <param name="cipher">Null for a plain file.</param>
/// <param name="cancellationToken">Prevents further writes to the file.</param>
internal sealed class HistoryStream(IFile file, long offset, byte[] identity, FileCipher? cipher, CancellationToken cancellationToken) : Stream
{
    private const int PieceBytes = 64 << 10;

    private readonly byte[] _associated = [.. identity, .. new byte[sizeof(long)]];
    private readonly byte[] _piece = new byte[FileCipher.SealBytes + PieceBytes];
    private readonly int _checkBytes = cipher is null ? sizeof(uint) : FileCipher.SealBytes;

    // Bytes in the present piece's body, and those of them that a reader has got.
    private int _length, _read;

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    private Span<byte> Body => _piece.AsSpan(_checkBytes, _length);

    /// <exception cref="InvalidDataException">The next piece is missing or damaged.</exception>
    public override int Read(Span<byte> buffer)
    {
        if (_read == _length && !buffer.IsEmpty)
            ReadPiece();
        var count = Math.Min(buffer.Length, _length - _read);
        Body.Slice(_read, count).CopyTo(buffer);
        _read += count;
        return count;
    }

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        while (!buffer.IsEmpty)
        {
            if (_length == PieceBytes)
                WritePiece();
            var count = Math.Min(buffer.Length, PieceBytes - _length);
            buffer[..count].CopyTo(_piece.AsSpan(_checkBytes + _length));
            _length += count;
            buffer = buffer[count..];
        }
    }

    /// <summary>Writes the last piece.</summary>
    public void Complete() => WritePiece();

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override void Flush()
    {
        // A short piece would end the file.
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    private void WritePiece()
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (cipher is null)
            BinaryPrimitives.WriteUInt32LittleEndian(_piece, ComputeChecksum());
        else
            cipher.Seal(Body, GetAssociated(), Body, _piece);
        file.Write(offset, _piece.AsSpan(0, _checkBytes + _length));
        offset += _checkBytes + _length;
        _length = 0;
    }

    private void ReadPiece()
    {
        (_length, _read) = (file.Read(offset, _piece.AsSpan(0, _checkBytes + PieceBytes)) - _checkBytes, 0);
        if (_length <= 0
            || !(cipher?.TryOpen(Body, _piece, GetAssociated(), Body) ?? BinaryPrimitives.ReadUInt32LittleEndian(_piece) == ComputeChecksum()))
            throw new InvalidDataException($"it is incomplete or damaged at byte {offset}, or belongs to another data directory");
        offset += _checkBytes + _length;
    }

    private uint ComputeChecksum() => Crc32C.Append(Crc32C.Compute(GetAssociated()), Body);

    private byte[] GetAssociated()
    {
        BinaryPrimitives.WriteInt64LittleEndian(_associated.AsSpan(^sizeof(long)..), offset);
        return _associated;
    }
}
