using System.Numerics;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Makes a command depend on an earlier request of its session, its predecessor. Unless the predecessor has run, the command ends as
/// <see cref="ResultStatus.Cancelled"/> and has no effect. So a chain of commands runs in its order and without a gap.
/// For a batch of scripts, the predecessor must also have succeeded.
/// </summary>
/// <remarks>
/// A link replaces the envelope's field acknowledged-below. Bits 0 to 23: sequence number minus acknowledged-below. Bits 24 to 39:
/// <see cref="Distance"/>. Bits 40 to 44: binary logarithm of <see cref="MaxResultBytes"/>, or 0. Bit 45: <see cref="IsFirst"/>.
/// Bit 46: <see cref="IsRead"/>. Bit 47 is set.
/// </remarks>
/// <param name="Distance">Sequence number of the command minus that of its predecessor. 0 cancels a command that is not the first.</param>
/// <param name="MaxResultBytes">A power of two, or 0 for no limit. A command with a longer result is undone and cancelled.</param>
/// <param name="IsRead">True if the command changes nothing. It is in the log only to run at its place among writes.</param>
/// <param name="IsFirst">True if the command has no predecessor, so that the link only limits its result.</param>
public readonly record struct CommandLink(ushort Distance, uint MaxResultBytes, bool IsRead, bool IsFirst = false)
{
    /// <summary>Feature level from which a command can have a link.</summary>
    public const int Level = 4;

    private const ulong LinkFlag = 1UL << 47, ReadFlag = 1UL << 46, FirstFlag = 1UL << 45, MaxUnacknowledged = (1UL << 24) - 1;

    /// <summary>Returns the link of a write without a predecessor.</summary>
    public static CommandLink First(uint maxResultBytes) => new(0, maxResultBytes, IsRead: false, IsFirst: true);

    /// <summary>Returns the lowest limit that allows a result of this length.</summary>
    public static uint LimitFor(long resultBytes) => BitOperations.RoundUpToPowerOf2((uint)Math.Clamp(resultBytes, 2, int.MaxValue));

    /// <summary>Returns the length of the result that a command would have had, if its limit has cancelled it; otherwise 0.</summary>
    public static int NeededBytes(ReadOnlySpan<byte> result) =>
        result is [(byte)ResultStatus.Cancelled, ..] && result.Length == CommandResult.HeadSize + sizeof(long)
            ? (int)new CommandResult(result).Number : 0;

    public static bool IsIn(ReadOnlySpan<byte> command) =>
        (CommandEnvelope.AcknowledgedBelow(command) & LinkFlag) != 0 && CommandEnvelope.Level(command) >= Level
        && CommandEnvelope.Session(command) != 0;

    /// <summary>Returns the link of an encoded command; null if it has none.</summary>
    public static CommandLink? Of(ReadOnlySpan<byte> command)
    {
        if (command.Length < CommandEnvelope.Size || !IsIn(command))
            return null;
        var bits = CommandEnvelope.AcknowledgedBelow(command);
        var logarithm = (int)((bits >> 40) & 31);
        var distance = (ushort)((bits >> 24) & ushort.MaxValue);
        return new CommandLink(distance, logarithm == 0 ? 0 : 1u << logarithm, (bits & ReadFlag) != 0, (bits & FirstFlag) != 0);
    }

    /// <summary>Returns a copy of a command that has its identity, with a link that cancels it.</summary>
    public static ReadOnlySpan<byte> CopyAsCancelled(ReadOnlySpan<byte> command, PooledBuffer scratch)
    {
        scratch.Clear();
        scratch.Write(command);
        (Of(command).GetValueOrDefault() with { Distance = 0, IsFirst = false }).WriteTo(scratch.WritableSpan);
        return scratch.Span;
    }

    /// <summary>Writes the link into a command that has its identity. <see cref="CommandEnvelope.SetIdentity"/> removes it again.</summary>
    public void WriteTo(Span<byte> command)
    {
        var sequence = CommandEnvelope.Sequence(command);
        var unacknowledged = Math.Min(sequence - Math.Min(sequence, AcknowledgedBelow(command)), MaxUnacknowledged);
        var flags = LinkFlag | (IsRead ? ReadFlag : 0) | (IsFirst ? FirstFlag : 0);
        var bits = flags | ((ulong)BitOperations.Log2(MaxResultBytes) << 40) | ((ulong)Distance << 24) | unacknowledged;
        CommandEnvelope.SetIdentity(command, CommandEnvelope.Session(command), sequence, bits);
        CommandEnvelope.RequireLevel(command, Level);
    }

    /// <summary>Returns acknowledged-below of a command with or without a link.</summary>
    internal static ulong AcknowledgedBelow(ReadOnlySpan<byte> command)
    {
        var sequence = CommandEnvelope.Sequence(command);
        var stored = CommandEnvelope.AcknowledgedBelow(command);
        return IsIn(command) ? sequence - Math.Min(sequence, stored & MaxUnacknowledged) : stored;
    }
}
