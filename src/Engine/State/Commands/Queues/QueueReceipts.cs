using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// A receipt is the empty key PREFIX:due:done:NUMBER. A transaction over several groups writes it instead of changing the queue, and so holds
/// one message. The entry that ends the transaction redeems the receipt: it removes it with its message.
/// </summary>
/// <remarks>Invariant: a message whose receipt is held or stored is neither delivered nor moved (<c>QueueReceiptTests</c>).</remarks>
internal static class QueueReceipts
{
    /// <summary>Receipts, and bytes of their keys, that one command redeems. Constants of the format.</summary>
    private const int MaxRedeemed = 10_000, MaxRedeemedBytes = 1 << 20;

    public static byte[] KeyOf(ReadOnlySpan<byte> due, ReadOnlySpan<byte> number) => [.. due, .. ":done:"u8, .. number];

    /// <summary>In a vote, notes that the end of the transaction has to redeem the receipts of this queue.</summary>
    public static void RedeemAfterVote(CommandContext context, ReadOnlySpan<byte> keys)
    {
        if (context.Tracker.IsActive)
            context.Tracker.NoteQueue(context.PartitionNumber, keys);
    }

    /// <summary>True if the message has a receipt that this command cannot remove. A vote changes only keys that it has declared.</summary>
    public static bool IsHeld(CommandContext context, WorkQueue queue, ReadOnlySpan<byte> number) =>
        KeyOf(queue.Elements.Key, number) is var key && (IsHeld(context, key) || (context.Staged.IsActive && Exists(context, key)));

    public static bool IsHeldOrStored(CommandContext context, WorkQueue queue, ReadOnlySpan<byte> number) =>
        KeyOf(queue.Elements.Key, number) is var key && (IsHeld(context, key) || Exists(context, key));

    /// <summary>Removes a receipt that is not held. Returns false if there is none.</summary>
    public static bool TryRemove(CommandContext context, WorkQueue queue, ReadOnlySpan<byte> number)
    {
        var key = KeyOf(queue.Elements.Key, number);
        if (!Exists(context, key))
            return false;
        context.Cause.Set(KeyEvent.Delete);
        context.Keys.RemoveStored(key);
        return true;
    }

    /// <summary>Does nothing while a transaction holds the queue, because the end of that one calls it again.</summary>
    public static void Redeem(CommandContext context, ReadOnlySpan<byte> keys)
    {
        var list = new ByteReader(keys);
        foreach (var key in new CommandKeys(list))
        {
            if (IsHeld(context, key))
                return;
        }

        if (!list.TryReadBytes(out var due) || List(context, KeyOf(due, [])) is not [_, ..] numbers)
            return;
        using var queue = WorkQueue.TryOpen(context, keys);
        if (queue is null)
            return;
        foreach (var number in numbers)
        {
            if (!context.Meter.HasRoom || !TryRemove(context, queue, number))
                continue;
            if (queue.Timed.Contains(number))
                queue.Timed.Remove(number);
            else if (QueueNames.FindSequence(number, queue.Head.FirstRevision) is { } sequence && queue.Log.FindLease(sequence) is { } lease)
                queue.Log.Remove(sequence, lease);
        }

        queue.Save();
    }

    private static List<byte[]> List(CommandContext context, byte[] prefix)
    {
        var numbers = new List<byte[]>();
        using var key = new PooledBuffer();
        var left = prefix.Length > CommandLimits.KeyCeiling ? 0 : Math.Min(MaxRedeemed, MaxRedeemedBytes / prefix.Length);
        for (var last = prefix; left-- > 0 && context.Keys.TryListNextKey(last, exclusive: true, key, out _) && key.Span.StartsWith(prefix);)
        {
            last = key.Span.ToArray();
            if (context.Keys.CountListed(last) && QueueNames.IsNumber(last.AsSpan(prefix.Length)) && !IsHeld(context, last))
                numbers.Add(last[prefix.Length..]);
        }

        return numbers;
    }

    private static bool IsHeld(CommandContext context, ReadOnlySpan<byte> key) =>
        context.Holds.Any && context.Holds.IsHeld(HeldKey.HashOf(context.PartitionNumber, key));

    private static bool Exists(CommandContext context, ReadOnlySpan<byte> key) =>
        key.Length <= CommandLimits.KeyCeiling && context.Staged.GetValueLength(new Space(context.PartitionNumber, Keyspace.User), key) == 0;
}
