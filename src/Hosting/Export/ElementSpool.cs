using System.Runtime.InteropServices;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Backup;

namespace RaftKv.Hosting.Export;

/// <summary>Keeps the first elements in memory, and the others in a file that does not outlive the process. Additions precede all reads.</summary>
/// <remarks>Invariant: the file is encrypted, with a key that is never stored (<c>SpoolTests</c>).</remarks>
/// <param name="createFile">Replaces the temporary file in tests.</param>
internal sealed class ElementSpool(Func<Stream>? createFile = null) : IElementSpool, IDisposable
{
    private const int MaxMemory = 4 << 20;

    private readonly MemoryStream _memory = new();
    private Stream? _file;

    public long Length { get; private set; }

    private FileCipher Cipher => field ??= DataKey.Create().CreateCipher(FileCipher.CreateSalt());

    public void Add(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        AddPiece(name);
        AddPiece(value);
    }

    public IEnumerable<(byte[] Name, byte[] Value)> Read(long first, long behind)
    {
        while (first < behind)
            yield return (ReadPiece(ref first), ReadPiece(ref first));
    }

    /// <summary>Returns a name or a value, and moves the position behind it.</summary>
    public byte[] ReadPiece(ref long position)
    {
        var (stream, start) = position < _memory.Length ? (_memory, 0) : (_file!, _memory.Length);
        stream.Position = position - start;
        Span<int> length = [0];
        stream.ReadExactly(MemoryMarshal.AsBytes(length));
        var piece = new byte[length[0]];
        stream.ReadExactly(piece);
        if (stream == _file)
        {
            Span<byte> seal = stackalloc byte[FileCipher.SealBytes];
            stream.ReadExactly(seal);
            if (!Cipher.TryOpen(piece, seal, [], piece))
                throw new IOException("The temporary file of the export is damaged.");
        }

        position = start + stream.Position;
        return piece;
    }

    public void Dispose()
    {
        _memory.Dispose();
        _file?.Dispose();
    }

    private void AddPiece(ReadOnlySpan<byte> piece)
    {
        if (Length + piece.Length > MaxMemory)
            _file ??= createFile?.Invoke() ?? new BufferedStream(new TemporaryFile(TemporaryFile.DirectoriesAfter(null)));
        var stream = _file ?? _memory;
        stream.Write(MemoryMarshal.AsBytes<int>([piece.Length]));
        stream.Write(_file is null ? piece : Encrypt(piece));
        Length = _memory.Length + (_file?.Position ?? 0);
    }

    private byte[] Encrypt(ReadOnlySpan<byte> piece)
    {
        var encrypted = new byte[piece.Length + FileCipher.SealBytes];
        Cipher.Seal(piece, [], encrypted.AsSpan(0, piece.Length), encrypted.AsSpan(piece.Length));
        return encrypted;
    }
}
