using System.Buffers.Binary;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Fixed head of every encoded command: kind (1 byte), feature level that the group must have (1), then little-endian partition
/// (4 bytes), session, sequence and acknowledged-below (8 bytes each). The body follows. The router writes the partition in
/// place, and the node that accepts a write writes session and sequence in place. Session 0 means none; it is valid for queries
/// and internal commands. In a command of level 4 or higher, acknowledged-below has 6 bytes, and the tenure (2) follows.
/// </summary>
public static class CommandEnvelope
{
    /// <summary>Bytes before the body.</summary>
    public const int Size = 30;

    /// <summary>First feature level at which a write names the tenure of its partition.</summary>
    public const int TenureLevel = 4;

    private const ulong SixBytes = (1UL << 48) - 1;

    public static CommandKind Kind(ReadOnlySpan<byte> command) => (CommandKind)command[0];

    /// <summary>Feature level that a group must have before the command may stand in its log.</summary>
    public static int Level(ReadOnlySpan<byte> command) => command[1];

    /// <summary>Raises the level of a command to that of a command that it contains.</summary>
    public static void RequireLevel(Span<byte> command, int level) => command[1] = Math.Max(command[1], (byte)level);

    /// <summary>The command's partition; 0 for the group's own.</summary>
    public static uint Partition(ReadOnlySpan<byte> command) => BinaryPrimitives.ReadUInt32LittleEndian(command[2..]);

    public static ulong Session(ReadOnlySpan<byte> command) => BinaryPrimitives.ReadUInt64LittleEndian(command[6..]);

    /// <summary>The command's number in its session, from 1.</summary>
    public static ulong Sequence(ReadOnlySpan<byte> command) => BinaryPrimitives.ReadUInt64LittleEndian(command[14..]);

    /// <summary>The client has received the results of all lower sequence numbers, so that the session can remove them.</summary>
    public static ulong AcknowledgedBelow(ReadOnlySpan<byte> command) =>
        BinaryPrimitives.ReadUInt64LittleEndian(command[22..]) & (Level(command) >= TenureLevel ? SixBytes : ulong.MaxValue);

    /// <summary>The only tenure of its partition in which the command takes effect; 0 for any.</summary>
    public static ushort Tenure(ReadOnlySpan<byte> command) =>
        Level(command) >= TenureLevel ? BinaryPrimitives.ReadUInt16LittleEndian(command[28..]) : default;

    public static void SetTenure(Span<byte> command, ushort tenure)
    {
        if (tenure != 0)
            RequireLevel(command, TenureLevel);
        BinaryPrimitives.WriteUInt16LittleEndian(command[28..], tenure);
    }

    /// <summary>Changes the kind of a command to one with the same body.</summary>
    public static void SetKind(Span<byte> command, CommandKind kind)
    {
        command[0] = (byte)kind;
        RequireLevel(command, FeatureLevel.Of(kind));
    }

    public static void SetPartition(Span<byte> command, uint partition) => BinaryPrimitives.WriteUInt32LittleEndian(command[2..], partition);

    /// <summary>Writes the session and sequence number of a command, which make retries safe.</summary>
    public static void SetIdentity(Span<byte> command, ulong session, ulong sequence, ulong acknowledgedBelow)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(command[6..], session);
        BinaryPrimitives.WriteUInt64LittleEndian(command[14..], sequence);
        if (Level(command) >= TenureLevel)
            acknowledgedBelow = Math.Min(acknowledgedBelow, SixBytes) | ((ulong)Tenure(command) << 48);
        BinaryPrimitives.WriteUInt64LittleEndian(command[22..], acknowledgedBelow);
    }
}
