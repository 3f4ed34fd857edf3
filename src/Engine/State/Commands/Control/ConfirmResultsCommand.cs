using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Drops results that their node no longer waits for. Unlike the envelope's field acknowledged-below, it needs no further write, and it
/// passes requests that are still outstanding.
/// Result: Ok. Body: any number of ranges, each with a session (8), and the first and the last sequence number (8 each).
/// </summary>
public static class ConfirmResultsCommand
{
    public const int RangeBytes = 3 * sizeof(ulong);

    internal static CommandDefinition Definition { get; } = new(
        CommandKind.ConfirmResults,
        CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.Internal | CommandTraits.Urgent | CommandTraits.KeepsData,
        null);

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.ConfirmResults);

    /// <summary>Appends a range to an encoded command, unless the range is empty.</summary>
    public static void AddRange(PooledBuffer into, ulong session, ulong first, ulong last)
    {
        if (first > last)
            return;
        into.WriteUInt64(session);
        into.WriteUInt64(first);
        into.WriteUInt64(last);
    }

    internal static bool IsValid(ReadOnlySpan<byte> body) => body.Length % RangeBytes == 0;

    internal static void Apply(CommandContext context, SessionTable sessions, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        while (reader.TryReadUInt64(out var session) && reader.TryReadUInt64(out var first) && reader.TryReadUInt64(out var last))
            sessions.Confirm(session, first, last);
        context.Reply.Write(ResultStatus.Ok);
    }
}
