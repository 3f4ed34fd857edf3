using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Watches;

/// <summary>
/// Read-only: returns the changes after a revision, of keys with a prefix.
/// Result: Ok, then the revision up to which the changes are complete (8), and the changes (<see cref="ChangedEntries"/>): at
/// least one entry, then as many as fit. The result's revision is the partition's latest. NotYet without changes: the node then
/// keeps the read until the partition changes or the read has waited long enough. Compacted if changes after that revision are no
/// longer stored, and the first revision after which they are (8). Malformed as an entry, because replicas do not store the same
/// changes.
/// Body: the revision (8; 0: only returns the latest revision), maximum bytes of changes (4), whether the prefix is a whole key
/// (1), the prefix (the rest).
/// </summary>
public static class WatchCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.Watch,
        CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions | CommandTraits.RunsAtOnce,
        TryApply)
    {
        ForClients = static (ref check, body) => body.Length >= HeadBytes && check.CheckKey(body[HeadBytes..]),
    };

    /// <summary>Upper limit for the bytes of a page, unless one entry is longer.</summary>
    public const uint PageCeiling = 4 << 20;

    /// <summary>Bytes of the body before the prefix.</summary>
    internal const int HeadBytes = 13;

    private const int PrefixOffset = CommandEnvelope.Size + HeadBytes;

    public static void Encode(PooledBuffer into, ulong from, uint maxBytes, bool isWhole, ReadOnlySpan<byte> prefix)
    {
        into.WriteEnvelope(CommandKind.Watch);
        WriteBody(into, from, maxBytes, isWhole, prefix);
    }

    internal static void WriteBody(PooledBuffer into, ulong from, uint maxBytes, bool isWhole, ReadOnlySpan<byte> prefix)
    {
        into.WriteUInt64(from);
        into.WriteUInt32(maxBytes);
        into.WriteByte(isWhole ? (byte)1 : (byte)0);
        into.Write(prefix);
    }

    /// <summary>
    /// Replaces the start revision of an encoded command after the node has found no matching change before it.
    /// </summary>
    public static void SetStartRevision(Span<byte> command, ulong from) =>
        BinaryPrimitives.WriteUInt64LittleEndian(command[CommandEnvelope.Size..], from);

    /// <summary>Returns the start revision of an encoded command.</summary>
    public static ulong StartRevisionOf(ReadOnlySpan<byte> command) => BinaryPrimitives.ReadUInt64LittleEndian(command[CommandEnvelope.Size..]);

    public static ReadOnlySpan<byte> PrefixOf(ReadOnlySpan<byte> command) => command[PrefixOffset..];

    /// <summary>Writes the result of a read that has waited long enough: no matching change up to a revision.</summary>
    public static void WriteNoChanges(PooledBuffer into, ulong through)
    {
        into.Clear();
        into.WriteByte((byte)ResultStatus.NotYet);
        into.WriteUInt64(through);
        into.WriteUInt64(through);
    }

    /// <summary>Reads the body of a result that ended as Ok or NotYet.</summary>
    /// <exception cref="InvalidDataException">The bytes are not such a result.</exception>
    public static ChangedEntries ReadResult(in CommandResult result, out ulong through)
    {
        var reader = new ByteReader(result.Body);
        return reader.TryReadUInt64(out through) ? new ChangedEntries(reader.Rest) : throw CommandResult.InvalidResult();
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (context.MayWrite || !reader.TryReadUInt64(out var from) || !reader.TryReadUInt32(out var maxBytes)
            || !reader.TryReadByte(out var isWhole) || isWhole > 1)
            return false;
        if (context.Reply.RefusesSize(reader.Rest.Length, 0))
            return true;
        var (history, current) = (context.Records.History, context.Revision);
        history.OnWatched();
        var since = history.WasSkipped(context.PartitionNumber, from) ? current : history.SinceOf(context.Partition);
        // A revision above the latest one comes from before the partition was restored.
        if (from != 0 && (from < since || from > current))
        {
            Sometimes.Reached(Sometimes.WatchCompacted);
            context.Reply.Write(ResultStatus.Compacted);
            context.Reply.Buffer.WriteUInt64(Math.Min(since, current));
            return true;
        }

        var start = context.Reply.Buffer.Length;
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteUInt64(current);
        if (from == 0)
            return true;
        var changesAt = context.Reply.Buffer.Length;
        var through = history.Read(context.PartitionNumber, from, current, new ChangeFilter(reader.Rest, isWhole == 1),
            Math.Min(maxBytes, PageCeiling), context.Reply.Buffer);
        BinaryPrimitives.WriteUInt64LittleEndian(context.Reply.Buffer.WritableSpan[(changesAt - 8)..], through);
        if (context.Reply.Buffer.Length == changesAt && through == current)
            context.Reply.Buffer.WritableSpan[start] = (byte)ResultStatus.NotYet;
        return true;
    }
}
