using System.Buffers.Binary;
using System.IO.Enumeration;
using System.Text;

namespace RaftKv.Engine.Io;

/// <summary>
/// A file format and the versions that this program reads. In every version, a file starts with <c>magic (8) version (4)</c>, and the file
/// or its header ends with the CRC-32C of all bytes before. So a program can name an unknown version, and a changed bit in the version
/// counts as damage.
/// </summary>
/// <param name="name">Name of the files; <c>*</c> stands for any text.</param>
/// <param name="magic">First eight characters of the files.</param>
/// <param name="oldest">Oldest version that this program reads.</param>
/// <param name="newest">Newest version that this program reads.</param>
public sealed class FileFormat(string name, string magic, uint oldest, uint newest)
{
    /// <summary>Length of magic and version in bytes.</summary>
    public const int HeadBytes = 12;

    private readonly byte[] _magic = Encoding.ASCII.GetBytes(magic);

    /// <summary>Name of the files; <c>*</c> stands for any text.</summary>
    public string Name => name;

    /// <summary>The versions that this program reads, as text for a message.</summary>
    public string Versions => oldest == newest ? $"version {newest}" : $"versions {oldest} to {newest}";

    /// <summary>Length of the header including its checksum, or 0 if the checksum covers the whole file.</summary>
    public int HeaderBytes { get; init; }

    /// <summary>Offset at which an encrypted file has the number of its data key.</summary>
    public int KeyOffset { get; init; }

    /// <summary>Returns the first bytes of a file: magic and version.</summary>
    public byte[] Head(uint version)
    {
        var head = new byte[HeadBytes];
        _magic.CopyTo(head, 0);
        BinaryPrimitives.WriteUInt32LittleEndian(head.AsSpan(8), version);
        return head;
    }

    /// <summary>True if the content starts with the magic and ends with a valid checksum.</summary>
    public bool IsWhole(ReadOnlySpan<byte> content) =>
        content.Length >= HeadBytes + sizeof(uint) && content.StartsWith(_magic)
        && BinaryPrimitives.ReadUInt32LittleEndian(content[^4..]) == Crc32C.Compute(content[..^4]);

    /// <summary>True if this program reads the content's version.</summary>
    public bool Reads(ReadOnlySpan<byte> content) =>
        BinaryPrimitives.ReadUInt32LittleEndian(content[8..]) is var version && version >= oldest && version <= newest;

    /// <summary>Returns the version of a file's content.</summary>
    /// <exception cref="UnsupportedFormatException">This program does not read the version.</exception>
    public uint ReadVersion(string path, ReadOnlySpan<byte> content)
    {
        var version = BinaryPrimitives.ReadUInt32LittleEndian(content[8..]);
        return Reads(content) ? version : throw new UnsupportedFormatException(
            $"{path} has format version {version}; this program reads {Versions}: start the version of RaftKv that wrote the file, or a later one");
    }

    /// <summary>Checks the version of a file. Accepts damaged and unreadable files, whose readers handle the damage.</summary>
    /// <exception cref="UnsupportedFormatException">This program does not read the version.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public void CheckFile(IFileSystem files, string path)
    {
        using var file = files.OpenForReading(path);
        Span<byte> head = stackalloc byte[HeadBytes];
        if (!TryRead(file, 0, head) || !head.StartsWith(_magic) || Reads(head))
            return;
        var content = new byte[HeaderBytes == 0 ? file.Length : HeaderBytes];
        if (TryRead(file, 0, content) && IsWhole(content))
            ReadVersion(path, content);
    }

    public bool IsOf(string fileName) => FileSystemName.MatchesSimpleExpression(name, fileName, ignoreCase: false);

    /// <summary>Reads a part of a file. Returns false if the file is too short or the part is unreadable.</summary>
    internal static bool TryRead(IFile file, long offset, Span<byte> content)
    {
        try
        {
            return file.Read(offset, content) == content.Length;
        }
        catch (IOException)
        {
            // A sector cannot be read.
            return false;
        }
    }
}
