using System.IO.Compression;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Stores compressed blocks: the first ones in memory, and the others in a temporary file. Not thread-safe.
/// Invariant: the file is encrypted, with a key that is never stored (<c>RecordSorterTests</c>).
/// </summary>
internal sealed class BlockSpool(int memoryBytes, Func<Stream> createFile) : IDisposable
{
    /// <summary>A block begins with the lengths of its body and of its content. In the file, a seal follows the body.</summary>
    private const int HeadBytes = 2 * sizeof(int);

    private readonly PooledBuffer _memory = new();
    private readonly PooledBuffer _frame = new();
    private Stream? _file;

    /// <summary>Position of the next block.</summary>
    public long Length { get; private set; }

    private FileCipher Cipher => field ??= DataKey.Create().CreateCipher(FileCipher.CreateSalt());

    public void Add(ReadOnlySpan<byte> block)
    {
        var frame = _frame.GetSpan(HeadBytes + block.Length + FileCipher.SealBytes);
        var body = frame.Slice(HeadBytes, block.Length);
        if (BrotliEncoder.TryCompress(block, body[..^1], out var length, quality: 1, window: 18))
            body = body[..length];
        else
            block.CopyTo(body);
        MemoryMarshal.AsBytes<int>([body.Length, block.Length]).CopyTo(frame);
        var end = HeadBytes + body.Length;
        if (_file is null && Length + end <= memoryBytes)
        {
            _memory.Write(frame[..end]);
        }
        else
        {
            Cipher.Seal(body, frame[..HeadBytes], body, frame[end..]);
            end += FileCipher.SealBytes;
            _file ??= createFile();
            _file.Position = Length - _memory.Length;
            _file.Write(frame[..end]);
        }

        Length += end;
    }

    /// <summary>Appends a block to a buffer, and moves the position behind it.</summary>
    public void Read(ref long position, PooledBuffer into)
    {
        var isInFile = position >= _memory.Length;
        var frame = isInFile ? ReadFile(position - _memory.Length) : _memory.Span[(int)position..];
        var body = frame.Slice(HeadBytes, MemoryMarshal.Read<int>(frame));
        var length = MemoryMarshal.Read<int>(frame[sizeof(int)..]);
        if (body.Length == length)
            into.Write(body);
        else
            into.Advance(BrotliDecoder.TryDecompress(body, into.GetSpan(length), out _) ? length : throw Damaged());
        position += HeadBytes + body.Length + (isInFile ? FileCipher.SealBytes : 0);
    }

    public void Dispose()
    {
        _memory.Dispose();
        _frame.Dispose();
        _file?.Dispose();
    }

    private static TemporaryFileException Damaged() => new("a temporary file is damaged: check the disks of this machine");

    private ReadOnlySpan<byte> ReadFile(long offset)
    {
        // Each block has passed through this buffer, so it fits.
        var frame = _frame.GetSpan();
        _file!.Position = offset;
        Fill(frame[..HeadBytes]);
        var length = MemoryMarshal.Read<int>(frame);
        if ((uint)length > frame.Length - HeadBytes - FileCipher.SealBytes)
            throw Damaged();
        Fill(frame.Slice(HeadBytes, length + FileCipher.SealBytes));
        var body = frame.Slice(HeadBytes, length);
        return Cipher.TryOpen(body, frame[(HeadBytes + length)..], frame[..HeadBytes], body) ? frame : throw Damaged();
    }

    private void Fill(Span<byte> buffer)
    {
        try
        {
            _file!.ReadExactly(buffer);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // A verification would take these exceptions for damage of a backup.
            throw new TemporaryFileException($"a temporary file cannot be read: {e.Message}");
        }
    }
}
