using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// A new message of a transaction over several groups. The vote reserves its place and stages it as a record, and the commit puts it into the
/// queue. Only a backup between the two stores the record under its key.
/// Format: <see cref="QueueHead.FirstRevision"/> and <see cref="MessagePlace"/> (8 for each number), the body of a <see cref="QueuePostCommand"/>.
/// </summary>
/// <remarks>Invariant: no quota, guard, ceiling or other transaction refuses a committed parcel (<c>QueueReceiptTests</c>).</remarks>
internal static class QueueParcel
{
    private const int DelayOffset = 3 * sizeof(long);

    /// <summary>The vote's form of <see cref="WorkQueue.Add"/>, with its result.</summary>
    public static bool? Stage(CommandContext context, QueuePostCommand post)
    {
        var partition = context.PartitionNumber;
        foreach (var name in new CommandKeys(new ByteReader(post.Keys)))
            context.Tracker.NoteAddition(partition, name);
        context.Tracker.NoteHash(UsedQueue.ParcelsOf(context.Request), isExclusive: true);
        // The vote does not hold the keys that it reads here, and does not save the queue.
        context.Tracker.End();
        using var queue = WorkQueue.TryOpen(context, post.Keys);
        var isAdded = queue?.Add(post.Value, post.Id, post.Delay);
        context.Tracker.Resume();
        if (queue is null || isAdded != true)
            return isAdded;
        if (!queue.Reserve())
            return null;
        var (first, place, growth) = (queue.Head.FirstRevision, queue.LastPlace, queue.Growth);
        var reserved = new QueueNumbers(first, place.Sequence + 1, place.Delay == 0 ? place.Sequence : QueueNumbers.NoBarrier);
        if (!context.Tracker.TryReserve(partition, post.Keys, post.Id, reserved))
            context.Meter.Exceed(CeilingKind.Writes);
        using var parcel = new PooledBuffer();
        foreach (var number in (ReadOnlySpan<long>)[(long)first, (long)place.Sequence, place.AddedAt, place.Delay, place.Origin])
            parcel.WriteInt64(number);
        parcel.Write(post.Body);
        var key = UsedQueue.ParcelKeyOf(queue.Elements.Key, place.Sequence);
        var users = new Space(partition, Keyspace.User);
        if (context.Staged.GetValueLength(users, key) >= 0 && !context.Reply.Refuse(ResultStatus.WrongKind))
            return null;
        context.Meter.CountWritten(key.Length + parcel.Length);
        context.Staged.Write(users, key, new RecordHeader(context.Revision, 0), parcel.Span);
        // The quota counts the message in the place of its parcel.
        context.Staged.WillRemove(partition, 1 - growth.Keys, key.Length + parcel.Length - growth.Bytes, -growth.Elements);
        return true;
    }

    /// <summary>Adds the message of a parcel to its queue. Other bytes only release reserved numbers.</summary>
    public static void Deliver(CommandContext context, ReadOnlySpan<byte> keys, ReadOnlySpan<byte> parcel)
    {
        var isMessage = TryRead(parcel, out var first, out var place, out var post) && post.Keys.SequenceEqual(keys);
        context.Guards.IgnoreAll();
        context.Quota.Waive();
        using var queue = WorkQueue.TryOpen(context, keys, firstRevision: isMessage ? first : null);
        if (queue is not null && (!isMessage || queue.Add(post.Value, post.Id, place.Delay, queue.IsFree(first, place) ? place : null) is not null))
        {
            queue.Touch();
            queue.Save();
        }

        context.Guards.SelectPartition(context.PartitionNumber);
    }

    /// <summary>Returns the next key of the partition that is named like a parcel; null if there is none.</summary>
    public static byte[]? FindStored(CommandContext context, byte[]? behind = null)
    {
        using var key = new PooledBuffer();
        return context.Level >= FeatureLevel.Of(CommandKind.QueuePost)
            && context.Keys.TryListNextKey(behind is null ? UsedQueue.ParcelPrefix : behind, exclusive: true, key, out _)
            && key.Span.StartsWith(UsedQueue.ParcelPrefix) ? key.Span.ToArray() : null;
    }

    /// <summary>Delivers and removes the parcels that a restore has loaded.</summary>
    public static void DeliverStored(CommandContext context)
    {
        using PooledBuffer parcel = new(), body = new();
        var length = context.Reply.Buffer.Length;
        for (var key = FindStored(context); key is not null; key = FindStored(context, key))
        {
            context.Meter.Renew();
            parcel.Clear();
            if (!context.Keys.TryReadStored(key, parcel, out var header) || header.Kind != ValueKind.Bytes
                || !TryRead(parcel.Span, out _, out var place, out var post) || QueueKeys.TargetOf(post.Keys) != QueueTarget.None
                || !new ByteReader(post.Keys).TryReadBytes(out var due) || !key.AsSpan().SequenceEqual(UsedQueue.ParcelKeyOf(due, place.Sequence)))
                continue;
            context.Keys.RemoveStored(key);
            // A past date would overtake the restored messages. The shortest delay keeps the message out of the log, where it has no place.
            if (place.Delay >= DatedMessages.Base && place.Delay <= QueuePostCommand.DelayUntil(context.Time + context.WallLead.Milliseconds))
                BinaryPrimitives.WriteInt64LittleEndian(parcel.WritableSpan[DelayOffset..], 1);
            body.Clear();
            body.WriteBytes(post.Keys);
            body.WriteBytes(parcel.Span);
            context.RunInBatch(CommandKind.QueueRedeem, body.Span);
            context.Reply.Buffer.SetLength(length);
        }
    }

    public static bool TryRead(ReadOnlySpan<byte> parcel, out ulong first, out MessagePlace place, out QueuePostCommand post)
    {
        var reader = new ByteReader(parcel);
        var isWhole = reader.TryReadUInt64(out first) & reader.TryReadUInt64(out var sequence) & reader.TryReadInt64(out var addedAt)
            & reader.TryReadInt64(out var delay) & reader.TryReadInt64(out var origin);
        place = new(sequence, addedAt, delay, origin);
        return QueuePostCommand.TryRead(reader.Rest, out post) && isWhole && post.Mode == PostMode.Shared;
    }
}
