using System.Globalization;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;
using static RaftKv.Engine.State.Commands.Queues.QueueKeys;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>The queue that a command has opened at feature level 3. Changes are collected, and reads do not see them.</summary>
/// <remarks>
/// Invariant: kinds, guards and the quota are checked for all keys before the first write, so a command changes all of them or none
/// (<c>QueueCommandTests</c>).
/// Invariant: no content of the collections blocks the queue, because Redis clients can change them (<c>QueueCommandTests</c>).
/// Invariant: a queue without its sorted set or its messages is empty, and <see cref="Save"/> removes its other keys (<c>QueueCommandTests</c>).
/// </remarks>
internal sealed class OpenQueue
{
    /// <summary>Maximum length of a message's number, in bytes. A longer member of the sorted set is no message.</summary>
    public const int NumberCeiling = 64;

    /// <summary>Most bytes that an element adds to a collection beside its name and value.</summary>
    private const int ElementOverhead = 8;

    private readonly CommandContext _context;
    private readonly List<StoredKey> _keys = [];
    private readonly List<(byte[] Key, long Bytes)> _leftovers = [];
    private readonly List<(int Key, byte[] Name, byte[]? Value)> _changes = [];
    private int _open = -1;
    private long _counter;
    private long _errorBytes;

    private OpenQueue(CommandContext context) => _context = context;

    /// <summary>Bytes of the names and values of the changes.</summary>
    public long ChangedBytes { get; private set; }

    /// <summary>Returns null if the command ends here; its result is written then.</summary>
    public static OpenQueue? TryOpen(CommandContext context, ReadOnlySpan<byte> keys)
    {
        var queue = new OpenQueue(context);
        for (var list = new ByteReader(keys); list.TryReadBytes(out var key);)
        {
            var copy = key.ToArray();
            if (queue._keys.Exists(other => other.Name.AsSpan().SequenceEqual(copy)))
            {
                context.Reply.Write(ResultStatus.Malformed);
                return null;
            }

            if (!context.Collection.TryOpen(key, KindOf(queue._keys.Count)) || !context.Keys.GuardsAllow(key))
                return null;
            queue._keys.Add(new StoredKey(copy, context.Collection.Header, context.Collection.Record.ToArray(), context.Collection.Bytes));
        }

        for (var first = 0; first < queue._keys.Count; first += Target)
            queue.HideLeftovers(first);
        return queue;
    }

    /// <summary>Returns the milliseconds until the first message of the opened sorted set is due: 0 if it is, and at most 2^31 - 1.</summary>
    public static int GetWait(CommandContext context)
    {
        var now = context.Time - QueueClock.ShiftOf(context.Collection.Header);
        return TryGetDue(context.Collection, 0, out var name)
            ? (int)Math.Clamp(Math.Ceiling(SortedSetFormat.ScoreOf(name, []) - now), 0, int.MaxValue) : int.MaxValue;
    }

    /// <summary>Returns the result of the other overload, after <see cref="Save"/>.</summary>
    public int GetWait()
    {
        // Only an exceeded ceiling can fail this, and the entry is undone then.
        _context.Collection.TryOpen(_keys[Due].Name, ValueKind.SortedSet);
        return GetWait(_context);
    }

    /// <summary>Removes the first messages that are due from the sorted set, and returns their numbers one by one.</summary>
    public IEnumerable<byte[]> TakeDue()
    {
        for (var index = 0; TryGetDue(Open(Due), index, out var found) && SortedSetFormat.ScoreOf(found, []) <= NowOf(Due); index++)
        {
            var (name, number) = (found.ToArray(), SortedSetFormat.MemberOf(found).ToArray());
            Change(Due, name, null);
            Change(Due, [SortedSetFormat.ByMember, .. number], null);
            yield return number;
        }
    }

    /// <summary>True if the message has a value.</summary>
    public bool Has(byte[] number) => number.Length <= NumberCeiling && Open(Messages).GetLength(ValueName(number)) >= 0;

    public byte[] GetValue(byte[] number) => Get(Messages, ValueName(number), CommandLimits.ValueCeiling) ?? [];

    public MessageState GetState(byte[] number)
    {
        var state = MessageState.Read(Get(Messages, StateName(number), MessageState.Ceiling));
        // Replicas of earlier versions take such bytes for no state.
        if (state.EarlierAttempts != 0)
            state = default;
        return state with { AddedAt = unchecked(state.AddedAt + ShiftOf(Due)) };
    }

    /// <summary>True if a message with this id waits. An id whose message a Redis client has damaged does not count.</summary>
    public bool IsWaiting(byte[] id) => Get(Ids, id, NumberCeiling) is { } number
        && Has(number) && GetState(number).Id.Span.SequenceEqual(id) && GetScore(Due, number) is not null;

    /// <summary>Adds a message with a new number.</summary>
    public void Add(byte[] value, byte[] id, long delay)
    {
        var number = NewNumber(Messages);
        Change(Messages, ValueName(number), value);
        Update(number, new MessageState(0, 0, _context.Time, _context.Time, id, default), delay);
        if (id.Length > 0)
            Change(Ids, id, number);
    }

    /// <summary>Sets the state of a message, and makes it due after some milliseconds.</summary>
    public void Update(byte[] number, in MessageState state, long delay)
    {
        SetState(Due, number, state);
        Schedule(number, delay);
    }

    public void Schedule(byte[] number, long delay) => Schedule(Due, number, delay);

    /// <summary>Lets another message have the id of this one.</summary>
    public void FreeId(byte[] number, in MessageState state)
    {
        if (!state.Id.IsEmpty && state.Id.ToArray() is var id && Get(Ids, id, NumberCeiling).AsSpan().SequenceEqual(number))
            Change(Ids, id, null);
    }

    public void Remove(byte[] number)
    {
        if (number.Length > NumberCeiling)
            return;
        Unschedule(Due, number);
        Change(Messages, ValueName(number), null);
        Change(Messages, StateName(number), null);
    }

    /// <summary>Moves a message to the target queue. It is due there at once, and has had no attempts.</summary>
    public void Move(byte[] number, in MessageState state)
    {
        var moved = Open(Target + Messages).GetLength(ValueName(number)) < 0 ? number : NewNumber(Target + Messages);
        Change(Target + Messages, ValueName(moved), GetValue(number));
        SetState(Target + Due, moved, state with { Attempts = 0, Token = 0 });
        Schedule(Target + Due, moved, 0);
        Remove(number);
    }

    /// <summary>Returns the state with an error, unless that is empty or exceeds twice the quota. Only errors make stored messages grow.</summary>
    public MessageState WithError(in MessageState state, ReadOnlySpan<byte> error) =>
        !error.IsEmpty && (_errorBytes += error.Length) <= _context.Quota.AllowOverdraft(_context.Partition)
            ? state with { Error = error.ToArray() } : state;

    /// <summary>Writes the changes. Returns false if the command ends here; its result is written then.</summary>
    /// <param name="isGrowth">False for the work on stored messages, which no quota refuses: it is the way to free space.</param>
    public bool Save(bool isGrowth = false)
    {
        var changes = _changes.GroupBy(static change => change.Key).ToList();
        var (keys, bytes) = (-_leftovers.Count, ChangedBytes + (_changes.Count * ElementOverhead) - _leftovers.Sum(static left => left.Bytes));
        foreach (var key in isGrowth ? changes : [])
        {
            var isNew = _keys[key.Key].Header.Revision == 0;
            (keys, bytes) = (keys + (isNew ? 1 : 0), bytes + CollectionHead.Size + (isNew ? _keys[key.Key].Name.Length : 0));
        }

        if (!_context.Quota.Reserve(_context.Partition, keys, isGrowth ? bytes : 0, 0))
            return _context.Reply.Refuse(ResultStatus.QuotaExceeded);
        _context.Cause.Set(KeyEvent.Delete);
        foreach (var (key, _) in _leftovers)
            _context.Keys.Remove(key);
        return changes.TrueForAll(Write);
    }

    private static ValueKind KindOf(int key) => key % Target == Due ? ValueKind.SortedSet : ValueKind.Hash;

    private static bool TryGetDue(CollectionReader due, int index, out ReadOnlySpan<byte> name) =>
        due.TryGetNameAt(due.CountBelow([SortedSetFormat.ByScore]) + index, out name);

    /// <summary>Makes all keys of a queue appear absent if a Redis client has removed one that each message needs.</summary>
    private void HideLeftovers(int first)
    {
        if (_keys[first + Due].Header.Revision != 0 && _keys[first + Messages].Header.Revision != 0)
            return;
        for (var key = first; key < first + Target; key++)
        {
            var (name, header, _, bytes) = _keys[key];
            if (header.Revision != 0)
                _leftovers.Add((name, name.Length + bytes));
            _keys[key] = new StoredKey(name, default, [], 0);
        }
    }

    private bool Write(IGrouping<int, (int Key, byte[] Name, byte[]? Value)> changes)
    {
        var (writer, key, kind, hasPut) = (_context.CollectionWriter, _keys[changes.Key], KindOf(changes.Key), false);
        if (!writer.TryOpen(key.Name, kind))
            return false;
        foreach (var (_, name, value) in changes)
        {
            _ = value is null ? writer.Remove(name) : writer.Put(name, value, isCopy: true);
            hasPut |= value is not null;
        }

        var isDue = kind == ValueKind.SortedSet;
        _context.Cause.Set(isDue ? (hasPut ? KeyEvent.ZAdd : KeyEvent.ZRem) : hasPut ? KeyEvent.HSet : KeyEvent.HDel);
        return writer.Save(key.Name, isDue ? QueueClock.ExpiryOf(key.Header) : Expiry.Keep);
    }

    private long ShiftOf(int due) => QueueClock.ShiftOf(_keys[due].Header);

    private long NowOf(int due) => _context.Time - ShiftOf(due);

    private void SetState(int due, byte[] number, in MessageState state) =>
        Change(due + Messages, StateName(number), (state with { AddedAt = unchecked(state.AddedAt - ShiftOf(due)) }).Encode(_context.Scratch));

    /// <summary>Returns the revision of the entry and a counter, in hexadecimal digits. So later numbers are greater in byte order too.</summary>
    private byte[] NewNumber(int key)
    {
        var messages = Open(key);
        var revision = Digits(_context.Revision, "x16");
        // Earlier commands of a batch have the same revision.
        _counter = Math.Max(_counter, messages.CountBelow([.. ValueName(revision), byte.MaxValue]) - messages.CountBelow(ValueName(revision)));
        while (true)
        {
            byte[] number = [.. revision, .. Digits((ulong)_counter++, "x5")];
            if (messages.GetLength(ValueName(number)) < 0 || !_context.Meter.CountAccess())
                return number;
        }

        static byte[] Digits(ulong number, string format) =>
            System.Text.Encoding.ASCII.GetBytes(number.ToString(format, CultureInfo.InvariantCulture));
    }

    private void Schedule(int key, byte[] number, long delay)
    {
        Unschedule(key, number);
        var score = new byte[SortedSetFormat.ScoreSize];
        SortedSetFormat.WriteScore(score, (double)NowOf(key) + delay);
        Change(key, [SortedSetFormat.ByMember, .. number], score);
        Change(key, [SortedSetFormat.ByScore, .. score, .. number], []);
    }

    private void Unschedule(int key, byte[] number)
    {
        if (GetScore(key, number) is not { } score)
            return;
        Change(key, [SortedSetFormat.ByMember, .. number], null);
        Change(key, [SortedSetFormat.ByScore, .. score, .. number], null);
    }

    private byte[]? GetScore(int key, byte[] number) => Get(key, [SortedSetFormat.ByMember, .. number], SortedSetFormat.ScoreSize);

    /// <summary>Returns null for an element that is absent or too long.</summary>
    private byte[]? Get(int key, byte[] name, int maxLength) =>
        Open(key) is var collection && collection.GetLength(name) <= maxLength && collection.TryGet(name, out var value) ? value.ToArray() : null;

    private void Change(int key, byte[] name, byte[]? value)
    {
        _changes.Add((key, name, value));
        ChangedBytes += name.Length + (value?.Length ?? 0);
    }

    /// <summary>Uses the copy of the key's record, so the length of the key counts only once. Not valid after <see cref="Save"/>.</summary>
    private CollectionReader Open(int key)
    {
        if (_open != key)
        {
            var (_, header, record, _) = _keys[key];
            _context.Collection.Open(header, _context.Meter.CountRead(record.Length) ? record : []);
        }

        _open = key;
        return _context.Collection;
    }

    /// <param name="Bytes">See <see cref="CollectionReader.Bytes"/>.</param>
    private readonly record struct StoredKey(byte[] Name, RecordHeader Header, byte[] Record, long Bytes);
}
