using System.Buffers.Binary;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using static RaftKv.Engine.State.Commands.Queues.QueueNames;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>The messages of a queue that wait for their first attempt or are in it, in the order of their sequence numbers.</summary>
/// <remarks>Invariant: each message below the cursor is in exactly one lease, and no other message is in any (<c>QueueModelTests</c>).</remarks>
internal readonly struct MessageLog(CommandContext context, QueueElements elements, QueueHead head)
{
    // The leases that the command has read or changed.
    private readonly List<RangeLease> _leases = [];

    public void Append(in MessagePlace place, ReadOnlySpan<byte> id, ReadOnlySpan<byte> value)
    {
        var (sequence, isApart) = (place.Sequence, value.Length > LoggedMessage.MaxInlineValue);
        var message = new LoggedMessage { AddedAt = place.AddedAt, Origin = place.Origin, Id = id, IsApart = isApart, Value = value };
        elements.Put(Of(stackalloc byte[MaxFixed], Log, sequence), message.Encode(context.Scratch));
        if (isApart)
        {
            elements.Put([Value, .. head.NumberOf(sequence)], value);
            head.HasLongValues = true;
        }

        if (head.Waiting++ == 0 || sequence < head.Cursor)
            head.Cursor = sequence;
    }

    /// <summary>The message is valid until the next read.</summary>
    public bool TryRead(ulong sequence, out LoggedMessage message)
    {
        var isFound = elements.Reader.TryGet(Of(stackalloc byte[MaxFixed], Log, sequence), out var bytes);
        message = LoggedMessage.Read(bytes);
        return isFound;
    }

    /// <summary>Reads the first message from a sequence number on. Delayed and removed messages leave gaps.</summary>
    public bool TryReadFrom(scoped ref ulong sequence, out LoggedMessage message)
    {
        if (TryRead(sequence, out message))
            return true;
        if (!elements.TryFind(Of(stackalloc byte[MaxFixed], Log, sequence), out var name) || PartOf(name, 0) <= sequence)
            return false;
        sequence = PartOf(name, 0);
        return TryRead(sequence, out message);
    }

    /// <summary>Moves the cursor past the first waiting message, and adds that to the lease of this entry.</summary>
    public void Take(ulong sequence, long end)
    {
        var lease = GetLease(sequence / RangeLease.BlockSize, context.Revision);
        lease.End = lease.Messages == 0 ? end : Math.Max(lease.End, end);
        lease.Messages |= RangeLease.BitOf(sequence);
        head.Cursor = sequence + 1;
        head.Waiting--;
        head.Leased++;
    }

    /// <param name="lease">Null for a waiting message.</param>
    /// <param name="keepsValue">True to leave a value that is apart.</param>
    public void Remove(ulong sequence, RangeLease? lease, bool keepsValue = false)
    {
        elements.Remove(Of(stackalloc byte[MaxFixed], Log, sequence));
        if (head.HasLongValues && !keepsValue && (byte[])[Value, .. head.NumberOf(sequence)] is var apart && elements.GetLength(apart) >= 0)
            elements.Remove(apart);
        if (lease is null)
        {
            head.Waiting--;
            return;
        }

        lease.Messages &= ~RangeLease.BitOf(sequence);
        head.Leased--;
    }

    /// <summary>Returns the lease if it has the message.</summary>
    public RangeLease? FindLease(ulong sequence, ulong token) =>
        GetLease(sequence / RangeLease.BlockSize, token) is var lease && lease.Has(sequence) ? lease : null;

    /// <summary>Searches the stored leases of the message's block.</summary>
    public RangeLease? FindLease(ulong sequence)
    {
        var block = Of(stackalloc byte[MaxFixed], Lease, sequence / RangeLease.BlockSize);
        for (var i = 0; i < RangeLease.BlockSize && elements.TryFind(block, out var name, i) && name.StartsWith(block); i++)
        {
            if (FindLease(sequence, PartOf(name, 1)) is { } lease)
                return lease;
        }

        return null;
    }

    /// <summary>Returns the end of the first stored lease; infinity if there is none.</summary>
    public double FindFirstEnd() =>
        head.Leased > 0 && elements.TryFind([LeaseEnd], out var name) ? SortedSetFormat.ReadScore(name[1..]) : double.PositiveInfinity;

    /// <summary>Reads the stored leases that end at or after a time, in the order of their ends.</summary>
    public IEnumerable<RangeLease> ListLeases(double from = double.NegativeInfinity)
    {
        var first = Of(new byte[MaxFixed], LeaseEnd, ScoreOf(from)).ToArray();
        for (var i = 0L; elements.TryFind(first, out var name, i); i++)
            yield return ReadLease(PartOf(name, 1), PartOf(name, 2));
    }

    /// <summary>Returns a lease whose changes <see cref="WriteLeases"/> stores. An unknown one has no messages.</summary>
    public RangeLease GetLease(ulong block, ulong token)
    {
        for (var i = _leases.Count - 1; i >= 0; i--)
        {
            if (_leases[i].Block == block && _leases[i].Token == token)
                return _leases[i];
        }

        _leases.Add(ReadLease(block, token));
        return _leases[^1];
    }

    public void WriteLeases()
    {
        Span<byte> name = stackalloc byte[MaxFixed], value = stackalloc byte[2 * sizeof(ulong)];
        foreach (var lease in _leases)
        {
            if (lease.Stored == (lease.End, lease.Messages))
                continue;
            var (existed, exists, isMoved) = (lease.Stored.Messages != 0, lease.Messages != 0, lease.Stored.End != lease.End);
            if (existed && (isMoved || !exists))
                elements.Remove(Of(name, LeaseEnd, ScoreOf(lease.Stored.End), lease.Block, lease.Token));
            if (exists && (isMoved || !existed))
                elements.Put(Of(name, LeaseEnd, ScoreOf(lease.End), lease.Block, lease.Token), []);
            BinaryPrimitives.WriteInt64LittleEndian(value, lease.End);
            BinaryPrimitives.WriteUInt64LittleEndian(value[sizeof(long)..], lease.Messages);
            if (exists)
                elements.Put(Of(name, Lease, lease.Block, lease.Token), value);
            else
                elements.Remove(Of(name, Lease, lease.Block, lease.Token));
        }

        _leases.Clear();
    }

    private RangeLease ReadLease(ulong block, ulong token)
    {
        var reader = new ByteReader(elements.Reader.TryGet(Of(stackalloc byte[MaxFixed], Lease, block, token), out var bytes) ? bytes : []);
        return reader.TryReadInt64(out var end) && reader.TryReadUInt64(out var messages)
            ? new(block, token) { End = end, Messages = messages, Stored = (end, messages) } : new(block, token);
    }
}
