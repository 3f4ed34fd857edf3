using System.Buffers.Binary;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>One take from a <see cref="WorkQueue"/>. It merges the log with the timed messages that are due, by time and then by number.</summary>
internal ref struct QueueTaking(CommandContext context, WorkQueue queue, QueueTakeCommand take)
{
    /// <summary>Milliseconds for which a take postpones a message that a prepared transaction completes. A constant of the format.</summary>
    private const int HeldDelay = 100;

    private readonly QueueTakeCommand _take = take;
    private uint _taken;
    private uint _moved;
    private long _bytes;

    /// <summary>Takes the messages, saves the queue, and appends the body of a <see cref="QueueTakeCommand"/>'s result to a begun result.</summary>
    /// <remarks>Call <see cref="TryOpenTarget"/> first.</remarks>
    public void Run()
    {
        var result = context.Reply.Buffer;
        var start = result.Length;
        result.WriteInt64(0);
        result.WriteUInt32(0);
        if (_take.Count > 0 && !TakeDue())
            return;
        if ((queue.Head.Waiting <= 0 || queue.Reserved is not null) && !queue.Flush())
            return;
        BinaryPrimitives.WriteInt64LittleEndian(result.WritableSpan[start..], queue.GetWait());
        BinaryPrimitives.WriteUInt32LittleEndian(result.WritableSpan[(start + sizeof(long))..], _moved);
        queue.Save();
    }

    /// <summary>Opens the target if a message may move there. Returns false if the command ends here.</summary>
    public readonly bool TryOpenTarget() => _take.Count == 0 || _take.MaxAttempts is null
        || (_take.MaxAttempts > 0 && queue.Head.Timed <= 0 && queue.Log.FindFirstEnd() > queue.Now) || queue.TryOpenTarget();

    private bool TakeDue()
    {
        DetachExpired();
        var needed = _take.MaxAttempts == 0 ? (long)_take.Steps : _take.Count;
        if ((queue.Elements.HasUnsavedSets || queue.StoredWaiting < Math.Min(needed, queue.Head.Waiting)) && !queue.Flush())
            return false;
        Span<byte> number = stackalloc byte[QueueNames.NumberDigits];
        var (timedIndex, datedIndex) = (0, 0);
        var (timed, dated) = (FindTimed(timedIndex), FindDated(datedIndex));
        for (var step = 0; step < _take.Steps && _taken < _take.Count && _bytes < QueueTakeCommand.PageBytes; step++)
        {
            var sequence = queue.Head.Cursor;
            var logged = default(LoggedMessage);
            if (queue.Head.Waiting > 0 && !queue.Log.TryReadFrom(ref sequence, out logged))
                queue.Head.Waiting = 0;
            QueueNames.WriteNumber(number, queue.Head.FirstRevision, sequence);
            var isDated = dated is not null && (timed is null || dated.AsSpan().SequenceCompareTo(timed) < 0);
            if (queue.Head.Waiting > 0 && sequence <= queue.Barrier
                && ((isDated ? dated : timed) is not { } other || other.AsSpan().SequenceCompareTo(QueueNames.PlaceOf(logged.AddedAt, number)) > 0))
            {
                TakeLogged(sequence, number, logged);
            }
            else if (isDated)
            {
                TakeTimed(SortedSetFormat.MemberOf(dated));
                dated = FindDated(++datedIndex);
            }
            else if (timed is not null)
            {
                queue.Elements.Remove(timed);
                TakeTimed(SortedSetFormat.MemberOf(timed));
                timed = FindTimed(++timedIndex);
            }
            else
            {
                break;
            }
        }

        queue.Timed.Convert(_take.Steps);
        return true;
    }

    /// <summary>The messages of an ended lease keep their token, so their worker can still complete those that this take does not reach.</summary>
    private readonly void DetachExpired()
    {
        if (queue.Log.FindFirstEnd() > queue.Now)
            return;
        var count = 0;
        foreach (var stored in queue.Log.ListLeases())
        {
            if (stored.End > queue.Now || count >= _take.Steps)
                return;
            var lease = queue.Log.GetLease(stored.Block, stored.Token);
            foreach (var sequence in lease.SequencesOf(lease.Messages))
            {
                queue.Detach(sequence, lease);
                count++;
            }
        }
    }

    private readonly byte[]? FindTimed(int index) => queue.Head.Timed > 0 && queue.Elements.TryFind([QueueNames.Due], out var name, index)
        && SortedSetFormat.ScoreOf(name, []) <= queue.Now ? name.ToArray() : null;

    private readonly byte[]? FindDated(int index) =>
        queue.Head.Timed > 0 && queue.Dated.FindPlace(index) is { } place && queue.Now >= SortedSetFormat.ScoreOf(place, []) ? place : null;

    private void TakeLogged(ulong sequence, scoped ReadOnlySpan<byte> number, scoped LoggedMessage message)
    {
        if (_take.MaxAttempts == 0)
        {
            queue.Detach(sequence, null);
            queue.Head.Cursor = sequence + 1;
            TakeTimed(number);
            return;
        }

        var state = message.StateOf(context.Revision, queue.Elements.Shift);
        Deliver(number, state, message.IsApart ? queue.Timed.GetValue(number) : message.Value);
        queue.FreeId(number, state.Id.Span);
        queue.Log.Take(sequence, queue.Now + _take.Lease);
    }

    private void TakeTimed(scoped ReadOnlySpan<byte> number)
    {
        var found = queue.Timed.Find(number, out _);
        if (found is { } held && QueueReceipts.IsHeld(context, queue, number))
        {
            queue.Timed.Set(number, held, queue.Now + HeldDelay);
            return;
        }

        if (found is not { } state || QueueReceipts.TryRemove(context, queue, number))
        {
            _bytes += number.Length;
            queue.Timed.Remove(number);
            return;
        }

        queue.FreeId(number, state.Id.Span);
        if (state.Token != 0)
            state = queue.WithError(state, _take.Error);
        if (state.Attempts >= _take.MaxAttempts)
        {
            _bytes += queue.Timed.GetLength(number);
            _moved++;
            queue.Move(number, state);
            return;
        }

        state = state with { Attempts = Math.Min(state.Attempts + 1, int.MaxValue), Token = context.Revision };
        queue.Timed.Set(number, state, (double)queue.Now + QueueLease.Of(_take.Lease, number, state.Attempts));
        Deliver(number, state, queue.Timed.GetValue(number));
    }

    private void Deliver(scoped ReadOnlySpan<byte> number, in MessageState state, scoped ReadOnlySpan<byte> value)
    {
        var result = context.Reply.Buffer;
        state.Write(context.Scratch);
        result.WriteBytes(number);
        result.WriteBytes(context.Scratch.Span);
        result.WriteBytes(value);
        _bytes += value.Length + context.Scratch.Length;
        _taken++;
    }
}
