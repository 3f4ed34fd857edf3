using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Watches;

/// <summary>
/// Read-only: returns the partitions of the group in which a key may have changed after a log index. For partition 0. It concerns all tenants,
/// so only nodes send it.
/// Result: Ok, the applied index (8), and the partitions (4 each). NotYet if there are none: the node then keeps the read like any watch.
/// Body: that of <see cref="WatchCommand"/>, with the log index as its revision (0 for all partitions), and the maximum bytes of history to search.
/// </summary>
public static class WatchGroupCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.WatchGroup,
        CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, ulong from, ReadOnlySpan<byte> key, uint maxBytes = WatchCommand.PageCeiling, bool isWhole = true)
    {
        into.WriteEnvelope(CommandKind.WatchGroup);
        WatchCommand.WriteBody(into, from, maxBytes, isWhole, key);
    }

    /// <summary>Reads the partitions of a result that ended as Ok or NotYet.</summary>
    /// <exception cref="InvalidDataException">The bytes are not such a result.</exception>
    public static List<uint> ReadResult(in CommandResult result, out ulong through)
    {
        var reader = new ByteReader(result.Body);
        if (!reader.TryReadUInt64(out through))
            throw CommandResult.InvalidResult();
        var partitions = new List<uint>();
        while (reader.TryReadUInt32(out var partition))
            partitions.Add(partition);
        return partitions;
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (context.MayWrite || context.PartitionNumber != 0 || !reader.TryReadUInt64(out var from) || !reader.TryReadUInt32(out var maxBytes)
            || !reader.TryReadByte(out var isWhole) || isWhole > 1)
            return false;
        // An index above the applied one comes from before a recovery.
        var changed = context.Records.History.FindChanged(
            from > context.Index ? 0 : from, new ChangeFilter(reader.Rest, isWhole == 1), Math.Min(maxBytes, WatchCommand.PageCeiling));
        context.Reply.Write(changed.Count == 0 ? ResultStatus.NotYet : ResultStatus.Ok);
        context.Reply.Buffer.WriteUInt64(context.Index);
        foreach (var partition in changed)
            context.Reply.Buffer.WriteUInt32(partition);
        return true;
    }
}
