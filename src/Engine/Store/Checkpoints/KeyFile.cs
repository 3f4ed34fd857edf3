using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>Describes the part of the log whose keys a file has.</summary>
/// <param name="From">The first address. The part ends with its page.</param>
/// <param name="LastBlock">Address of the block in which the last record begins.</param>
/// <param name="Checksum">CRC-32C of that block. It tells the file from one of another log.</param>
internal readonly record struct KeyFileScope(long From, long LastBlock, uint Checksum);

/// <summary>
/// Writes or reads <c>keys.N</c>, the keys of page N of the store's log. Numbers are little-endian. The file has <c>magic (8) version (4)</c>,
/// <see cref="KeyRing.FileHeaderBytes"/> of the key ring, and frames of <c>length (4) content check</c>. The first frame is
/// <c>from (8) last block (8) checksum (4) length of the file (8)</c>, and each further one is a <see cref="SortedRun"/>, the oldest first.
/// The check is the CRC-32C of <c>N (8) offset of the frame (8)</c> and the content. Version 2 is encrypted, and has a seal instead.
/// Bytes behind the file's length say that its page has damage.
/// </summary>
/// <remarks>Invariant: each damaged, missing or misplaced byte is noticed before its frame is used (KeyFileTests).</remarks>
internal sealed class KeyFile(IFile file, long page, KeyRing? keys) : IDisposable
{
    public const string Prefix = "keys.";

    public static readonly FileFormat Format = new(Prefix + "*", "RAFTKVKF", oldest: 1, newest: 2) { KeyOffset = FileFormat.HeadBytes };

    private const int HeaderBytes = FileFormat.HeadBytes + KeyRing.FileHeaderBytes, ScopeBytes = 28, MaxFrameBytes = 8 << 20;

    private readonly PooledBuffer _frame = new();
    private readonly byte[] _place = new byte[2 * sizeof(long)];
    private readonly int _checkBytes = keys is null ? sizeof(uint) : FileCipher.SealBytes;
    private FileCipher? _cipher;
    private long _offset = HeaderBytes;
    private long _end;

    public long Length => file.Length;

    public bool IsAtEnd => _offset == _end;

    /// <summary>Valid after <see cref="TryReadScope"/>.</summary>
    public bool IsOfDamagedPage => file.Length > _end;

    private byte[] Head => Format.Head(keys is null ? 1u : 2u);

    public void BeginWriting()
    {
        byte[] header = [.. Head, .. new byte[KeyRing.FileHeaderBytes]];
        _cipher = keys?.CreateCipher(header.AsSpan(FileFormat.HeadBytes));
        file.Write(0, header);
        _offset += sizeof(int) + ScopeBytes + _checkBytes;
    }

    public void Write(SortedRun run)
    {
        _frame.SetLength(sizeof(int));
        run.MoveTo(_frame);
        WriteFrame();
    }

    /// <summary>Makes the file valid.</summary>
    public void EndWriting(KeyFileScope scope)
    {
        _frame.SetLength(sizeof(int) + ScopeBytes);
        var content = _frame.WritableSpan[sizeof(int)..];
        BinaryPrimitives.WriteInt64LittleEndian(content, scope.From);
        BinaryPrimitives.WriteInt64LittleEndian(content[8..], scope.LastBlock);
        BinaryPrimitives.WriteUInt32LittleEndian(content[16..], scope.Checksum);
        BinaryPrimitives.WriteInt64LittleEndian(content[20..], _offset);
        _offset = HeaderBytes;
        WriteFrame();
    }

    /// <summary>Sets <see cref="IsOfDamagedPage"/> for a finished file, and syncs it: the log no longer has its keys.</summary>
    public void NoteDamage()
    {
        file.Write(file.Length, [0]);
        file.SyncData();
    }

    /// <summary>Begins to read. Null if the file is damaged, unfinished or of another version.</summary>
    public KeyFileScope? TryReadScope()
    {
        Span<byte> header = stackalloc byte[HeaderBytes];
        if (!FileFormat.TryRead(file, 0, header) || !header.StartsWith(Head))
            return null;
        _cipher = keys?.OpenCipher(header[FileFormat.HeadBytes..]);
        if (!TryReadFrame(out var content) || content.Length != ScopeBytes)
            return null;
        _end = BinaryPrimitives.ReadInt64LittleEndian(content[20..]);
        return new(
            BinaryPrimitives.ReadInt64LittleEndian(content),
            BinaryPrimitives.ReadInt64LittleEndian(content[8..]),
            BinaryPrimitives.ReadUInt32LittleEndian(content[16..]));
    }

    /// <summary>Reads the next frame, which is valid until the next call. False if it is damaged.</summary>
    public bool TryReadFrame(out Span<byte> content)
    {
        content = default;
        Span<byte> prefix = stackalloc byte[sizeof(int)];
        var length = FileFormat.TryRead(file, _offset, prefix) ? BinaryPrimitives.ReadInt32LittleEndian(prefix) : 0;
        if (length is <= 0 or > MaxFrameBytes)
            return false;
        var frame = _frame.GetSpan(length + _checkBytes)[..(length + _checkBytes)];
        content = frame[..length];
        var isIntact = FileFormat.TryRead(file, _offset + sizeof(int), frame) && (keys is null
            ? BinaryPrimitives.ReadUInt32LittleEndian(frame[length..]) == ChecksumOf(content)
            : _cipher?.TryOpen(content, frame[length..], PlaceOfFrame(), content) is true);
        _offset += isIntact ? sizeof(int) + frame.Length : 0;
        return isIntact;
    }

    public void Dispose()
    {
        _frame.Dispose();
        file.Dispose();
    }

    private void WriteFrame()
    {
        _frame.SetLength(_frame.Length + _checkBytes);
        var frame = _frame.WritableSpan;
        var content = frame[sizeof(int)..^_checkBytes];
        BinaryPrimitives.WriteInt32LittleEndian(frame, content.Length);
        if (_cipher is null)
            BinaryPrimitives.WriteUInt32LittleEndian(frame[^_checkBytes..], ChecksumOf(content));
        else
            _cipher.Seal(content, PlaceOfFrame(), content, frame[^_checkBytes..]);
        file.Write(_offset, frame);
        _offset += frame.Length;
    }

    private uint ChecksumOf(ReadOnlySpan<byte> content) => Crc32C.Append(Crc32C.Compute(PlaceOfFrame()), content);

    private byte[] PlaceOfFrame()
    {
        BinaryPrimitives.WriteInt64LittleEndian(_place, page);
        BinaryPrimitives.WriteInt64LittleEndian(_place.AsSpan(sizeof(long)), _offset);
        return _place;
    }
}
