using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Turns a page of a restored queue's past dates into ordinary due times. The <see cref="QueueClock"/> has stood still since the backup, so
/// these dates would overtake earlier messages. The command is a part of the import, and repeating it does no harm, however late.
/// Result: Ok and 1 if another page must follow, else Ok and 0; ConditionFailed as for an <see cref="ImportCommand"/>.
/// Body: the numbers below in their order (8 each; 4 for the page), the queue's first key (the rest).
/// </summary>
/// <remarks>Invariant: messages that were ready at the backup keep their order, and later dates follow (<c>RestoredDateTests</c>).</remarks>
/// <param name="Number">Number of the transfer.</param>
/// <param name="Part">Number of the part.</param>
/// <param name="LastRevision">The queue gets a revision above this one.</param>
/// <param name="Clock">The time in the <see cref="BeginImportCommand"/>.</param>
/// <param name="Date">The date that the queue's group had at the backup.</param>
/// <param name="Page">Number of the earlier pages of this queue.</param>
public readonly record struct RestoreDatesCommand(ulong Number, ulong Part, ulong LastRevision, long Clock, long Date, uint Page)
{
    /// <summary>Messages in a page. A constant of the format.</summary>
    private const int PageSize = 256;

    internal static CommandDefinition Definition { get; } = new(
        CommandKind.RestoreDates,
        CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.IgnoresTransactions | CommandTraits.NeedsNoMemory,
        TryApply);

    /// <summary>True for the key of a large queue, and of a small one with a date.</summary>
    public static bool MayHaveDates(in TransferredRecords record)
    {
        if (record.IsElement || record.Header.Kind != ValueKind.Queue)
            return false;
        if (record.Value is not [CollectionHead.SmallForm, .. var elements])
            return true;
        for (var list = new ElementList(elements); list.MoveNext();)
        {
            if (list.Name is [QueueNames.Due, ..] && SortedSetFormat.ScoreOf(list.Name, []) >= DatedMessages.Base)
                return true;
        }

        return false;
    }

    public void Encode(PooledBuffer into, ReadOnlySpan<byte> key)
    {
        into.WriteEnvelope(CommandKind.RestoreDates);
        into.WriteUInt64(Number);
        into.WriteUInt64(Part);
        into.WriteUInt64(LastRevision);
        into.WriteInt64(Clock);
        into.WriteInt64(Date);
        into.WriteUInt32(Page);
        into.Write(key);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        return reader.TryReadUInt64(out var number) && reader.TryReadUInt64(out var part) && reader.TryReadUInt64(out var last) && last >> 59 == 0
            && reader.TryReadInt64(out var clock) && reader.TryReadInt64(out var date) && reader.TryReadUInt32(out var page)
            && new RestoreDatesCommand(number, part, last, clock, date, page).Apply(context, reader.Rest);
    }

    private bool Apply(CommandContext context, ReadOnlySpan<byte> key)
    {
        var transfer = context.Partition.Transfer;
        if (!transfer.IsImport(BeginImportCommand.Backup, Number) || Part > transfer.Parts + 1)
            return context.Reply.Write(ResultStatus.ConditionFailed);
        // The first answer is lost, so the next page has to find out whether dates are left.
        if (Part <= transfer.Parts)
            return context.Reply.WriteNumber(1);
        context.PartitionWriter.Write(LastRevision + 1, default, transfer with { Parts = Part });
        if (!WorkQueue.IsAt(context, key))
            return context.Reply.WriteNumber(0);
        context.Guards.IgnoreAll();
        using var queue = WorkQueue.Read(context, key);
        var stoppedAt = (double)Clock + transfer.TimeShift - queue.Elements.Shift;
        // A queue whose expiry a client has changed runs in log time, which has not stood still.
        var count = QueueClock.IsSet(queue.Elements.Reader.Header) ? ConvertPage(queue, stoppedAt) : 0;
        return (count > 0 && !queue.Save()) || context.Reply.WriteNumber(count == PageSize ? 1 : 0);
    }

    /// <summary>Returns the number of converted dates. <paramref name="stoppedAt"/> is the queue's time at the backup.</summary>
    private int ConvertPage(WorkQueue queue, double stoppedAt)
    {
        // A score has too few digits for the distances between the dates since the backup, so these get consecutive scores.
        var step = Math.BitIncrement(stoppedAt + int.MaxValue) - (stoppedAt + int.MaxValue);
        var first = QueueNames.PlaceOf(DatedMessages.Base, []);
        var count = 0;
        for (; count < PageSize && queue.Elements.TryFind(first, out var name, count); count++)
        {
            var place = name.ToArray();
            var score = SortedSetFormat.ScoreOf(place, []);
            var sinceBackup = score - DatedMessages.Base - Date;
            var due = stoppedAt + (sinceBackup <= 0 ? sinceBackup : (((double)Page * PageSize) + count + 1) * step);
            if (sinceBackup > 0 && queue.Dated.TimeOf(score) > due)
                break;
            var number = SortedSetFormat.MemberOf(place);
            queue.Elements.Remove(place);
            if (queue.Timed.Find(number, out _) is { } state)
                queue.Timed.Set(number, state, due);
            else
                queue.Timed.Remove(number);
        }

        return count;
    }
}
