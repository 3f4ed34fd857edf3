using System.Buffers.Binary;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Sessions;

/// <summary>
/// The result of a write that a full session has cancelled: <see cref="ResultStatus.Cancelled"/> and the partition (4 bytes). No copy of the
/// request ever takes effect. While the session retains this result, it cancels its other writes to that partition too, so none overtakes.
/// </summary>
public static class NoRoomResult
{
    /// <summary>Feature level from which a full session cancels writes. Below it, the session drops its oldest results.</summary>
    public const int Level = 4;

    /// <summary>A full session still accepts results up to this length. A whole window of them takes 16 MiB.</summary>
    internal const uint ShortBytes = 256;

    public static bool Matches(ReadOnlySpan<byte> result) =>
        result.Length == CommandResult.HeadSize + sizeof(uint) && result[0] == (byte)ResultStatus.Cancelled;

    /// <summary>Returns the partition if a status and a body form such a result; otherwise null.</summary>
    internal static uint? PartitionOf(ResultStatus status, ReadOnlySpan<byte> body) =>
        status == ResultStatus.Cancelled && body.Length == sizeof(uint) ? BinaryPrimitives.ReadUInt32LittleEndian(body) : null;

    internal static void Write(CommandContext context, uint partition)
    {
        context.Reply.Buffer.Clear();
        context.Reply.Write(ResultStatus.Cancelled);
        context.Reply.Buffer.WriteUInt32(partition);
    }
}
