using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// The queue that a command has opened, from feature level 4 on. A message is in its <see cref="MessageLog"/> or one of its
/// <see cref="TimedMessages"/>. The first write gives the sorted set of level 3 the kind of a queue.
/// </summary>
/// <remarks>
/// Invariant: kinds, guards and the quota are checked before the first write, so a refused command changes nothing (<c>QueueCommandTests</c>).
/// Invariant: commands have the same effects before, during and after the conversion (<c>QueueModelTests</c>).
/// </remarks>
internal sealed class WorkQueue : IDisposable
{
    public const int Level = 4;

    private readonly CommandContext _context;
    private readonly ReadOnlyMemory<byte> _keys;
    private readonly QueueStorage _storage;
    private QueueHead _storedHead;
    private HashSet<byte[]>? _addedIds;
    private WorkQueue? _target;
    private long _errorBytes;

    private WorkQueue(CommandContext context, ReadOnlyMemory<byte> keys, QueueStorage storage, ulong? firstRevision = null)
    {
        (_context, _keys, _storage) = (context, keys, storage);
        Reserved = context.Prepared.FindReserved(storage.Main.Key);
        Head = QueueHead.Read(storage.Main.Reader, firstRevision ?? Reserved?.FirstRevision ?? context.Revision);
        _storedHead = Head with { };
        Log = new MessageLog(context, storage.Main, Head);
        Timed = new TimedMessages(context, storage, Head);
        Now = context.Time - storage.Main.Shift;
    }

    public QueueHead Head { get; }

    public MessageLog Log { get; }

    public TimedMessages Timed { get; }

    public DatedMessages Dated => new(_context, Elements, Now);

    /// <summary>The numbers that votes have reserved; null if there are none.</summary>
    public QueueNumbers? Reserved { get; }

    /// <inheritdoc cref="QueueNumbers.Barrier"/>
    public ulong Barrier => Reserved?.Barrier ?? QueueNumbers.NoBarrier;

    /// <summary>The place of the last message that the command has added.</summary>
    public MessagePlace LastPlace { get; private set; }

    /// <summary>The room that the added messages need. The first vote that adds has counted the keys of a new queue.</summary>
    public (int Keys, long Bytes, long Elements) Growth => Reserved is null ? _storage.GetGrowth() : _storage.GetGrowth() with { Keys = 0 };

    public QueueElements Elements => _storage.Main;

    /// <summary>The time of the entry in the scale of <see cref="QueueClock"/>.</summary>
    public long Now { get; }

    /// <summary>Number of the waiting messages that reads see.</summary>
    public long StoredWaiting => _storedHead.Waiting;

    /// <summary>True if the key can be removed. A queue with reserved numbers keeps its counters, so that no number is given twice.</summary>
    private bool IsUnused => Head.Count <= 0 && Reserved is null;

    /// <summary>Notifications name the changes like those of a sorted set.</summary>
    private KeyEvent Cause => Head.Count < _storedHead.Count ? KeyEvent.ZRem : KeyEvent.ZAdd;

    /// <summary>True if the key holds a value of the queue's kind.</summary>
    public static bool IsAt(CommandContext context, ReadOnlySpan<byte> key) => context.Level >= Level && key.Length <= CommandLimits.KeyCeiling
        && context.Keys.TryGetHeader(key, out var header) && header.Kind == ValueKind.Queue;

    /// <summary>Opens a queue for a write. Returns null if the command ends here; its result is written then.</summary>
    /// <param name="clears">True if <see cref="Save"/> is to remove all keys.</param>
    /// <param name="firstRevision">The <see cref="QueueHead.FirstRevision"/> for a new queue.</param>
    public static WorkQueue? TryOpen(CommandContext context, ReadOnlySpan<byte> keys, bool clears = false, ulong? firstRevision = null)
    {
        if (!QueueKeys.AreDistinct(keys))
        {
            context.Reply.Write(ResultStatus.Malformed);
            return null;
        }

        QueueReceipts.RedeemAfterVote(context, keys);
        return TryOpen(context, keys.ToArray(), 0, clears, firstRevision);
    }

    /// <summary>Opens a queue for which <see cref="IsAt"/> is true, without the keys that are not given.</summary>
    public static WorkQueue Read(CommandContext context, ReadOnlySpan<byte> due, ReadOnlySpan<byte> messages = default)
    {
        context.Scratch.Clear();
        context.Scratch.WriteBytes(due);
        context.Scratch.WriteBytes(messages);
        var keys = context.Scratch.Span.ToArray();
        var storage = new QueueStorage(context, keys, 0);
        // Only an exceeded ceiling can fail this, which replaces the result.
        storage.Main.TryOpen(ValueKind.Queue);
        return new WorkQueue(context, keys, storage);
    }

    /// <summary>Opens the queue to which <see cref="Move"/> leads. Returns false if the command ends here.</summary>
    public bool TryOpenTarget() => (_target ??= TryOpen(_context, _keys, QueueKeys.Target, clears: false)) is not null;

    /// <summary>Returns false if a message with the id waits, and null if the command ends here. Call <see cref="Reserve"/> after the last.</summary>
    public bool? Add(ReadOnlySpan<byte> value, ReadOnlySpan<byte> id, long delay, MessagePlace? reserved = null)
    {
        var ids = id.IsEmpty ? null : _storage.OpenIds();
        if (!id.IsEmpty && (ids is null ? null : IsIdFree(ids, id.ToArray())) is not true and var isFree)
            return isFree;
        if (!_context.Quota.AdmitsElement(_context.Partition, value.Length, -1) && !_context.Reply.Refuse(ResultStatus.QuotaExceeded))
            return null;
        var isDate = Dated.IsDate(delay);
        var place = LastPlace = reserved is { } given ? given with { AddedAt = Math.Min(given.AddedAt, Now) }
            : new MessagePlace(NextSequence(), Now, isDate && Dated.TimeOf(delay) <= Now ? 0 : delay, _context.Time);
        Head.Next = Math.Max(Head.Next, place.Sequence + 1);
        ids?.Set(id.ToArray(), Head.NumberOf(place.Sequence));
        if (place.Delay == 0)
        {
            Log.Append(place, id, value);
            return true;
        }

        var number = Head.NumberOf(place.Sequence);
        var state = new MessageState(0, 0, place.AddedAt + Elements.Shift, place.Origin, id.ToArray(), default);
        Timed.SetValue(number, value.ToArray());
        Timed.Set(number, state, isDate ? delay : (double)Now + delay);
        return true;
    }

    /// <summary>Adds the message of a <see cref="QueueImportCommand"/>. Returns false if the command ends here.</summary>
    public bool Import(ReadOnlySpan<byte> value, in MessageState state, long dueAt)
    {
        if (!_context.Quota.AdmitsElement(_context.Partition, value.Length, -1))
            return _context.Reply.Refuse(ResultStatus.QuotaExceeded);
        var addedAt = (long)Math.Min(Dated.TimeOf(DatedMessages.Base + QueueClock.Limit(state.AddedAt)), Now);
        var place = new MessagePlace(NextSequence(), addedAt, 0, _context.Time);
        var (number, isNew) = (Head.NumberOf(place.Sequence), state is { Attempts: 0, EarlierAttempts: 0, Error.IsEmpty: true });
        if (isNew && !state.Id.IsEmpty)
        {
            if (_storage.OpenIds() is not { } ids || IsIdFree(ids, state.Id.ToArray()) is not { } isFree)
                return false;
            // Of two messages with one id, the earlier one has released it: its first attempt had begun.
            if (isFree || Find(ids.Get(state.Id.ToArray(), OpenQueue.NumberCeiling), out _)?.AddedAt <= addedAt + Elements.Shift)
                ids.Set(state.Id.ToArray(), number);
        }

        if (isNew && dueAt < 0)
        {
            Log.Append(place, state.Id.Span, value);
            return true;
        }

        Timed.SetValue(number, value.ToArray());
        var imported = state with { Token = 0, AddedAt = addedAt + Elements.Shift, Origin = place.Origin };
        Timed.Set(number, imported, dueAt < 0 ? Now : DatedMessages.Base + dueAt);
        return true;
    }

    /// <summary>True unless the queue was replaced since a place was reserved, or a message from another queue has brought that number.</summary>
    public bool IsFree(ulong firstRevision, in MessagePlace place) =>
        firstRevision == Head.FirstRevision && !Timed.Contains(Head.NumberOf(place.Sequence)) && !Log.TryRead(place.Sequence, out _);

    /// <summary>Changes the key if messages wait, which wakes the workers that a reserved number has kept from them.</summary>
    public void Touch()
    {
        if (Head.Waiting > 0 && Head == _storedHead)
            Elements.Put([QueueNames.Head], Head.Encode(_context.Scratch));
    }

    /// <summary>Removes the message that waits under the caller's id, and returns whether there is one.</summary>
    public bool Cancel(ReadOnlySpan<byte> id)
    {
        if (_storage.Ids?.Get(id.ToArray(), OpenQueue.NumberCeiling) is not { } number || Find(number, out _)?.Id.Span.SequenceEqual(id) != true)
            return false;
        Detach(number);
        FreeId(number, id);
        Timed.Remove(number);
        return true;
    }

    /// <summary>Returns false, and refuses the command, if the added messages exceed the quota. No quota refuses other changes.</summary>
    public bool Reserve()
    {
        if (!Elements.Exists)
            Elements.Put([QueueNames.Head], Head.Encode(_context.Scratch));
        var (keys, bytes, elements) = Growth;
        return _context.Quota.Reserve(_context.Partition, keys, bytes, elements) || _context.Reply.Refuse(ResultStatus.QuotaExceeded);
    }

    /// <summary>Returns the lease of a valid delivery from the log; otherwise null.</summary>
    public RangeLease? FindLease(ReadOnlySpan<byte> number, ulong token, out ulong sequence)
    {
        var found = QueueNames.FindSequence(number, Head.FirstRevision);
        sequence = found ?? 0;
        return found is null || QueueLease.PrecedesRestore(token, _context) ? null : Log.FindLease(sequence, token);
    }

    /// <summary>Returns the room that <see cref="Complete"/> would free; null for an invalid delivery. Do not save the queue afterwards.</summary>
    public (int Keys, long Bytes, long Elements)? MeasureCompletion(ReadOnlySpan<byte> number, ulong token)
    {
        var old = Head.Timed > 0 ? _storage.OldMessages : null;
        Elements.MeasuresRemovals = true;
        old?.MeasuresRemovals = true;
        if (!Complete(number, token))
            return null;
        Log.WriteLeases();
        var (own, other) = (Elements.GetFreed(isEmpty: IsUnused), old?.GetFreed(isEmpty: false) ?? default);
        return (own.Keys + other.Keys, own.Bytes + other.Bytes, own.Elements + other.Elements);
    }

    /// <summary>Removes a message if the delivery is valid, and returns whether it is.</summary>
    public bool Complete(ReadOnlySpan<byte> number, ulong token)
    {
        if (FindLease(number, token, out var sequence) is { } lease)
            Log.Remove(sequence, lease);
        else if (Timed.Find(number, out _)?.Token == token)
            Timed.Remove(number);
        else
            return false;
        return true;
    }

    /// <summary>Reads the state and the due time of any message; null if it is absent. Does not see unsaved changes of the log.</summary>
    public MessageState? Find(ReadOnlySpan<byte> number, out double due)
    {
        if (Timed.Find(number, out due) is { } timed)
            return timed;
        if (QueueNames.FindSequence(number, Head.FirstRevision) is not { } sequence)
            return null;
        var lease = sequence < Head.Cursor ? Log.FindLease(sequence) : null;
        if ((lease is null && sequence < Head.Cursor) || !Log.TryRead(sequence, out var message))
            return null;
        due = lease?.End ?? Math.Min(message.AddedAt, Now);
        return QueueLease.AfterRestore(message.StateOf(lease?.Token ?? 0, Elements.Shift), _context);
    }

    /// <summary>Makes a message that exists a timed one.</summary>
    public void Detach(ReadOnlySpan<byte> number)
    {
        if (!Timed.Contains(number) && QueueNames.FindSequence(number, Head.FirstRevision) is { } sequence)
            Detach(sequence, sequence < Head.Cursor ? Log.FindLease(sequence) : null);
    }

    /// <summary>Makes a message of the log a timed one, with the same token. It keeps its due time unless another one is given.</summary>
    public void Detach(ulong sequence, RangeLease? lease, long? due = null)
    {
        var number = Head.NumberOf(sequence);
        if (Log.TryRead(sequence, out var message))
        {
            if (!message.IsApart)
                Timed.SetValue(number, message.Value.ToArray());
            Timed.Set(number, message.StateOf(lease?.Token ?? 0, Elements.Shift), due ?? lease?.End ?? message.AddedAt);
        }

        Log.Remove(sequence, lease, keepsValue: true);
    }

    /// <summary>Moves a timed message to the target. It is due there at once, and its attempts begin again.</summary>
    public void Move(ReadOnlySpan<byte> number, in MessageState state)
    {
        var target = _target!;
        var moved = target.Find(number, out _) is null ? number : target.Head.NumberOf(target.NextSequence());
        target.Timed.SetValue(moved, Timed.GetValue(number));
        target.Timed.Set(moved, state with { Attempts = 0, Token = 0, EarlierAttempts = state.Attempts }, target.Now);
        Timed.Remove(number);
    }

    /// <summary>Lets another message have the id of this one.</summary>
    public void FreeId(ReadOnlySpan<byte> number, ReadOnlySpan<byte> id)
    {
        if (!id.IsEmpty && _storage.Ids is { } ids && number.SequenceEqual(ids.Get(id.ToArray(), OpenQueue.NumberCeiling)))
            ids.Set(id.ToArray(), null);
    }

    /// <summary>Returns the state with an error, unless that is empty or exceeds twice the quota.</summary>
    public MessageState WithError(in MessageState state, ReadOnlySpan<byte> error) =>
        !error.IsEmpty && (_errorBytes += error.Length) <= _context.Quota.AllowOverdraft(_context.Partition)
            ? state with { Error = error.ToArray() } : state;

    /// <summary>Returns the milliseconds until a stored message is due: 0 if one is, and at most 2^31 - 1.</summary>
    public int GetWait()
    {
        var first = Head.Cursor;
        if (Head.Waiting > 0 && (Reserved is null || !Log.TryReadFrom(ref first, out _) || first <= Barrier))
            return 0;
        var due = Head.Timed > 0 && Elements.TryFind([QueueNames.Due], out var name) ? SortedSetFormat.ScoreOf(name, []) : double.PositiveInfinity;
        if (Head.Timed > 0)
            due = Math.Min(due, Dated.FindFirstTime());
        return (int)Math.Clamp(Math.Ceiling(Math.Min(due, Log.FindFirstEnd()) - Now), 0, int.MaxValue);
    }

    /// <summary>Writes the changes of the messages so far, so that all reads see them. Returns false if the command ends here.</summary>
    public bool Flush()
    {
        var cause = WriteHead();
        return !Elements.IsChanged || (Elements.Save(ValueKind.Queue, cause, IsUnused) && Elements.TryOpen(ValueKind.Queue));
    }

    /// <summary>Writes all changes. Returns false if the command ends here; its result is written then.</summary>
    public bool Save() => _storage.Save(WriteHead(), IsUnused) && _target?.Save() != false;

    public void Dispose()
    {
        _storage.Dispose();
        _target?.Dispose();
    }

    private static WorkQueue? TryOpen(CommandContext context, ReadOnlyMemory<byte> keys, int first, bool clears, ulong? firstRevision = null)
    {
        var storage = new QueueStorage(context, keys, first);
        if (storage.TryOpen(clears))
            return new WorkQueue(context, keys, storage, firstRevision);
        storage.Dispose();
        return null;
    }

    private KeyEvent WriteHead()
    {
        var cause = Cause;
        _context.Quota.Waive();
        Log.WriteLeases();
        if (Head == _storedHead)
            return cause;
        Elements.Put([QueueNames.Head], Head.Encode(_context.Scratch));
        _storedHead = Head with { };
        return cause;
    }

    /// <summary>A message that has moved here from another queue can have the next number.</summary>
    private ulong NextSequence()
    {
        Head.Next = Math.Max(Head.Next, Reserved?.End ?? 0);
        while (Head.Timed > 0 && Timed.Contains(Head.NumberOf(Head.Next)) && _context.Meter.CountAccess())
            Head.Next++;
        return Head.Next++;
    }

    /// <summary>Returns null, and refuses the command, for a field of the application. An id whose message is gone is free.</summary>
    private bool? IsIdFree(QueueElements ids, byte[] id)
    {
        var number = ids.Get(id, OpenQueue.NumberCeiling);
        if (!(_addedIds ??= new(BytesComparer.Instance)).Add(id) || (number is not null && Find(number, out _)?.Id.Span.SequenceEqual(id) == true))
            return false;
        return ids.GetLength(id) < 0 || QueueNames.IsNumber(number) || _context.Reply.Refuse(ResultStatus.WrongKind) ? true : null;
    }
}
