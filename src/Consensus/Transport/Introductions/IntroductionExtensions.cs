using System.Buffers.Binary;
using System.Text;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Transport.Introductions;

/// <summary>
/// Optional fields at the end of an <see cref="Introduction"/>: tag (1 byte), length (2 bytes) and content, in any
/// order. Empty and zero fields are left out. Readers skip unknown tags and additional bytes of a field. Version
/// 0.1.0 sends no fields and ignores them.
/// </summary>
internal sealed record IntroductionExtensions
{
    /// <summary>
    /// Maximum length of a text in bytes of UTF-8. All fields together stay below 300 bytes, so that every
    /// introduction fits <see cref="Introduction.MaxBytes"/>.
    /// </summary>
    public const int MaxTextBytes = 100;

    private const int HeadBytes = 3;

    /// <summary>Extensions of a node that sends none.</summary>
    public static IntroductionExtensions None { get; } = new();

    /// <summary>Highest feature level of the sender's program.</summary>
    public int Level { get; init; }

    /// <summary>Feature level of the cluster, as far as the sender knows it.</summary>
    public int ClusterLevel { get; init; }

    /// <summary>Version of the sender's program.</summary>
    public string Program { get; init; } = "";

    /// <summary>Start of the sender.</summary>
    public NodeStart Start { get; init; }

    /// <summary>Latest start of the receiver that the sender remembers.</summary>
    public NodeStart RememberedStart { get; init; }

    /// <summary>Incarnation of the data directory that had that start.</summary>
    public ulong RememberedIncarnation { get; init; }

    /// <summary>Address at which the sender listens for peers: IP address and port.</summary>
    public string Address { get; init; } = "";

    /// <summary>True if an operator raises the cluster's feature level.</summary>
    public bool IsUpgradeManual { get; init; }

    /// <summary>True if the sender holds writes until the feature level rises.</summary>
    public bool AwaitsUpgrade { get; init; }

    /// <summary>True if the sender uses TLS wherever its peer does.</summary>
    public bool UsesTls { get; init; }

    /// <summary>Encryption of the sender's data directory.</summary>
    public DataEncryption Encryption { get; init; }

    public PeerVersion Version => new(Level, Program) { IsUpgradeManual = IsUpgradeManual, AwaitsUpgrade = AwaitsUpgrade, Encryption = Encryption };

    /// <summary>Tags of the fields. Part of the wire format: append only.</summary>
    private enum Tag : byte
    {
        Level = 1,
        ClusterLevel = 2,
        Program = 3,
        Start = 4,
        Address = 5,
        Remembered = 6,
        ManualUpgrade = 7,
        Tls = 8,
        Encryption = 9,
        AwaitsUpgrade = 10,
    }

    public void Write(PooledBuffer into)
    {
        WriteLevel(into, Tag.Level, Level);
        WriteLevel(into, Tag.ClusterLevel, ClusterLevel);
        WriteText(into, Tag.Program, Program);
        WriteStart(into, Tag.Start, Start);
        WriteText(into, Tag.Address, Address);
        WriteStart(into, Tag.Remembered, RememberedStart, RememberedIncarnation);
        WriteLevel(into, Tag.ManualUpgrade, IsUpgradeManual ? 1 : 0);
        WriteLevel(into, Tag.Tls, UsesTls ? 1 : 0);
        WriteLevel(into, Tag.Encryption, (int)Encryption);
        WriteLevel(into, Tag.AwaitsUpgrade, AwaitsUpgrade ? 1 : 0);
    }

    /// <exception cref="ArgumentException">A field is too long or too short, or a text has control characters.</exception>
    public static IntroductionExtensions Read(ReadOnlySpan<byte> rest)
    {
        var read = None;
        while (!rest.IsEmpty)
        {
            var length = rest.Length < HeadBytes ? int.MaxValue : BinaryPrimitives.ReadUInt16LittleEndian(rest[1..]);
            if (length > rest.Length - HeadBytes)
                throw new ArgumentException("a field reaches past its end");
            var field = rest.Slice(HeadBytes, length);
            read = (Tag)rest[0] switch
            {
                Tag.Level => read with { Level = ReadLevel(field) },
                Tag.ClusterLevel => read with { ClusterLevel = ReadLevel(field) },
                Tag.Program => read with { Program = ReadText(field) },
                Tag.Start => read with { Start = ReadStart(field) },
                Tag.Address => read with { Address = ReadText(field) },
                Tag.Remembered => read with
                {
                    RememberedStart = ReadStart(field),
                    RememberedIncarnation = BinaryPrimitives.ReadUInt64LittleEndian(Fixed(field, 3 * sizeof(ulong))[(2 * sizeof(ulong))..]),
                },
                Tag.ManualUpgrade => read with { IsUpgradeManual = ReadLevel(field) != 0 },
                Tag.Tls => read with { UsesTls = ReadLevel(field) != 0 },
                Tag.Encryption => read with { Encryption = (DataEncryption)ReadLevel(field) },
                Tag.AwaitsUpgrade => read with { AwaitsUpgrade = ReadLevel(field) != 0 },
                _ => read,
            };
            rest = rest[(HeadBytes + length)..];
        }

        return read;
    }

    private static void WriteLevel(PooledBuffer into, Tag tag, int level)
    {
        Span<byte> value = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(value, level);
        if (level != 0)
            WriteField(into, tag, value);
    }

    private static void WriteStart(PooledBuffer into, Tag tag, NodeStart start, ulong? incarnation = null)
    {
        Span<byte> value = stackalloc byte[(incarnation is null ? 2 : 3) * sizeof(ulong)];
        if (incarnation is { } last)
            BinaryPrimitives.WriteUInt64LittleEndian(value[(2 * sizeof(ulong))..], last);
        BinaryPrimitives.WriteUInt64LittleEndian(value, start.Counter);
        BinaryPrimitives.WriteUInt64LittleEndian(value[sizeof(ulong)..], start.Number);
        if (start != default)
            WriteField(into, tag, value);
    }

    private static void WriteText(PooledBuffer into, Tag tag, string text)
    {
        if (text.Length > 0)
            WriteField(into, tag, Encoding.UTF8.GetBytes(text));
    }

    private static void WriteField(PooledBuffer into, Tag tag, ReadOnlySpan<byte> value)
    {
        var head = into.GetSpan(HeadBytes);
        head[0] = (byte)tag;
        BinaryPrimitives.WriteUInt16LittleEndian(head[1..], (ushort)value.Length);
        into.Advance(HeadBytes);
        into.Write(value);
    }

    private static int ReadLevel(ReadOnlySpan<byte> field) =>
        BinaryPrimitives.ReadInt32LittleEndian(Fixed(field, sizeof(int))) is >= 0 and var level
            ? level : throw new ArgumentException("a feature level is negative");

    private static NodeStart ReadStart(ReadOnlySpan<byte> field) =>
        new(BinaryPrimitives.ReadUInt64LittleEndian(Fixed(field, 2 * sizeof(ulong))),
            BinaryPrimitives.ReadUInt64LittleEndian(field[sizeof(ulong)..]));

    private static string ReadText(ReadOnlySpan<byte> field)
    {
        var text = field.Length <= MaxTextBytes
            ? Encoding.UTF8.GetString(field) : throw new ArgumentException($"a text of {field.Length} bytes is longer than {MaxTextBytes}");
        return text.Any(char.IsControl) ? throw new ArgumentException("a text has control characters") : text;
    }

    private static ReadOnlySpan<byte> Fixed(ReadOnlySpan<byte> field, int length) =>
        field.Length >= length ? field : throw new ArgumentException($"a field has {field.Length} bytes, {length} are needed");
}
