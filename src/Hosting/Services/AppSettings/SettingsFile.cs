using System.Security.Cryptography;
using System.Text;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting;

/// <summary>The last settings of a source, in the node's data directory. A start uses them if the cluster does not return any. Thread-safe.</summary>
/// <remarks>
/// Format: magic (8), version (4), [header of the cipher, seal], name and value of each setting (each length, bytes), CRC-32C (4).
/// Invariant: in an encrypted directory, names and values are encrypted: <c>AppSettingsTests</c>.
/// </remarks>
internal sealed class SettingsFile(DataDirectory directory, SettingsSource source)
{
    private const int SealOffset = FileFormat.HeadBytes + KeyRing.FileHeaderBytes;

    private static readonly FileFormat Format = new($"{DataDirectory.SettingsPrefix}*", "RAFTKVAS", oldest: 1, newest: 1);

    /// <summary>Equal sources have the same file.</summary>
    private static readonly Lock Gate = new();

    // With the incarnation, a node never reads the file of an earlier node in its directory.
    private readonly byte[] _id = SHA256.HashData(
        [.. Encoding.UTF8.GetBytes(FormattableString.Invariant($"{directory.Identity.Incarnation} {source.Tenant} ")), .. source.Prefix.Span]);

    private string FullPath => Path.Combine(directory.FullPath, DataDirectory.SettingsPrefix + Convert.ToHexStringLower(_id, 0, 8));

    private int BodyOffset => directory.Keys is null ? FileFormat.HeadBytes : SealOffset + FileCipher.SealBytes;

    /// <summary>Replaces the file; durable on return.</summary>
    /// <exception cref="IOException">The disk is full, or has failed.</exception>
    public void Write(Dictionary<string, string?> settings)
    {
        using var content = new MemoryStream();
        using var writer = new BinaryWriter(content);
        content.Write(Format.Head(1));
        content.Write(new byte[BodyOffset - FileFormat.HeadBytes]);
        foreach (var (name, value) in settings)
        {
            writer.Write(name);
            writer.Write(value!);
        }

        var bytes = content.GetBuffer().AsSpan(0, (int)content.Length);
        directory.Keys?.CreateCipher(bytes[FileFormat.HeadBytes..]).Seal(bytes[BodyOffset..], _id, bytes[BodyOffset..], bytes[SealOffset..]);
        writer.Write(Crc32C.Compute(bytes));
        lock (Gate)
            AtomicFile.Replace(directory.Files, FullPath, content.ToArray());
    }

    /// <summary>Returns null if there is no file.</summary>
    /// <exception cref="InvalidDataException">The file is damaged, or of a later version.</exception>
    /// <exception cref="IOException">The disk has failed.</exception>
    public Dictionary<string, string?>? Read()
    {
        if (AtomicFile.Peek(directory.Files, FullPath, 2 * SettingsScan.MaxBytes) is not { } content)
            return null;
        if (!Format.IsWhole(content) || !Format.Reads(content) || content.Length < BodyOffset + sizeof(uint))
            throw Unreadable();
        var body = content.AsSpan(BodyOffset..^sizeof(uint));
        if (directory.Keys is { } keys
            && keys.OpenCipher(content.AsSpan(FileFormat.HeadBytes))?.TryOpen(body, content.AsSpan(SealOffset), _id, body) != true)
            throw Unreadable();
        var settings = new Dictionary<string, string?>(StringComparer.OrdinalIgnoreCase);
        using var reader = new BinaryReader(new MemoryStream(content, BodyOffset, body.Length));
        while (reader.BaseStream.Position < body.Length)
            settings[reader.ReadString()] = reader.ReadString();
        return settings;
    }

    private InvalidDataException Unreadable() => new($"{FullPath} is damaged, or of a later version");
}
