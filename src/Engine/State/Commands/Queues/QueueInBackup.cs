using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>Elements of a collection in the order of their names, which the owner may keep on disk.</summary>
public interface IElementSpool
{
    /// <summary>Position of the next added element.</summary>
    long Length { get; }

    void Add(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value);

    /// <summary>Returns the elements between two positions. Several such readers can be in use.</summary>
    IEnumerable<(byte[] Name, byte[] Value)> Read(long first, long behind);
}

/// <summary>
/// Reads the messages of a queue from the records of a backup. States, values and the log arrive one after the other, each in the order of the
/// numbers. So they are spooled, and then joined in constant memory. A delivery ends and returns its attempt, as in a restore.
/// </summary>
public sealed class QueueInBackup(IElementSpool spool)
{
    // The sections for the hash of level 3. The other sections have the numbers of QueueNames.
    private const int OldState = 256, OldValue = 257;

    private readonly Dictionary<int, (long First, long Behind)> _sections = [];
    private readonly HashSet<byte[]> _completed = new(BytesComparer.Instance);
    private readonly List<(MessagePlace Place, byte[] Id, byte[] Value)> _parcels = [];
    private QueueHead _head = new();

    /// <summary>Header of the queue's first key.</summary>
    public RecordHeader Header { get; set; }

    /// <summary>Returns the prefix of the queue that a key proves to exist: its first key, or a parcel. Returns null for other keys.</summary>
    public static byte[]? FindPrefix(in TransferredRecords record)
    {
        var due = record.Header.Kind switch
        {
            ValueKind.Queue => record.Key,
            ValueKind.SortedSet when QueueClock.IsSet(record.Header) => record.Key,
            ValueKind.Bytes when QueueParcel.TryRead(record.Value, out _, out _, out _) => UsedQueue.QueueOfParcel(record.Key),
            _ => default,
        };
        return due.EndsWith(QueueKeys.DueSuffix) ? due[..^QueueKeys.DueSuffix.Length].ToArray() : null;
    }

    /// <summary>Returns the prefix of the queue whose receipt or hash a key can be, or null. Such a key follows the first one.</summary>
    public static byte[]? FindOwner(in TransferredRecords record)
    {
        var key = record.Key;
        if (record.Header.Kind == ValueKind.Hash && (key.EndsWith(QueueKeys.IdsOf([])) || key.EndsWith(QueueKeys.MessagesOf([]))))
            return key[..key.LastIndexOf((byte)':')].ToArray();
        if (!record.Value.IsEmpty || key.Length < QueueNames.NumberDigits)
            return null;
        var suffix = QueueReceipts.KeyOf(QueueKeys.DueSuffix, key[^QueueNames.NumberDigits..]);
        return key.EndsWith(suffix) ? key[..^suffix.Length].ToArray() : null;
    }

    /// <summary>Adds a parcel or a receipt of a transaction that has committed.</summary>
    public void AddOutcome(in TransferredRecords record)
    {
        if (QueueParcel.TryRead(record.Value, out _, out var place, out var post))
            _parcels.Add((place, post.Id.ToArray(), post.Value.ToArray()));
        else
            _completed.Add(record.Key[^QueueNames.NumberDigits..].ToArray());
    }

    /// <summary>Adds an element of the first key.</summary>
    public void Add(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        if (name is [QueueNames.Head])
            _head = QueueHead.TryRead(value) ?? _head;
        else if (name is [QueueNames.State or QueueNames.Value, .. var number])
            Spool(name[0], number, value);
        else if (name is [QueueNames.Log, ..])
            Spool(QueueNames.Log, name, value);
    }

    /// <summary>Adds an element of the hash of level 3.</summary>
    public void AddOld(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value) =>
        Spool(name.StartsWith(QueueKeys.ValueName([])) ? OldValue : OldState, name[(name.IndexOf((byte)':') + 1)..], value);

    /// <summary>Returns the timed messages, and then those of the log.</summary>
    /// <param name="lead">Milliseconds by which dates are ahead of the log time.</param>
    public IEnumerable<DatedMessage> ReadMessages(long lead)
    {
        var shift = lead + QueueClock.ShiftOf(Header);
        var posted = _parcels.Select(p => new DatedMessage(
            new(0, 0, p.Place.AddedAt + shift, 0, p.Id, default),
            p.Place.Delay == 0 ? null : DateOf(p.Place.Delay + (p.Place.Delay < DatedMessages.Base ? p.Place.AddedAt : 0), shift), p.Value));
        var sequenced = _parcels.Select(p => p.Place.Sequence).Zip(posted).ToList();
        return ReadTimed(shift).Concat(sequenced.Select(p => p.Second).Where(m => m.DueAt is not null))
            .Concat(ReadLog(shift, new(sequenced.Where(p => p.Second.DueAt is null))));
    }

    private static long DateOf(double score, long shift) =>
        score >= DatedMessages.Base ? (long)(score - DatedMessages.Base) : QueueClock.Limit(score + shift);

    private IEnumerable<DatedMessage> ReadTimed(long shift)
    {
        var (values, oldValues, oldStates) = (Search(QueueNames.Value), Search(OldValue), Search(OldState));
        foreach (var (number, entry) in Read(QueueNames.State))
        {
            if (_completed.Contains(number) || (values(number) ?? oldValues(number)) is not { } value)
                continue;
            var state = MessageState.Read(entry.Length > SortedSetFormat.ScoreSize ? entry[SortedSetFormat.ScoreSize..] : oldStates(number));
            state = state with { AddedAt = state.AddedAt + shift };
            yield return state.Token == 0 ? new(state, DateOf(SortedSetFormat.ReadScore(entry), shift), value)
                : new(state with { Token = 0, Attempts = Math.Max(state.Attempts, 1) - 1 }, state.AddedAt, value);
        }
    }

    private IEnumerable<DatedMessage> ReadLog(long shift, Queue<(ulong Sequence, DatedMessage Message)> posted)
    {
        var values = Search(QueueNames.Value);
        foreach (var (name, entry) in Read(QueueNames.Log))
        {
            var sequence = QueueNames.PartOf(name, 0);
            while (posted.TryPeek(out var next) && next.Sequence < sequence)
                yield return posted.Dequeue().Message;
            var number = _head.NumberOf(sequence);
            var message = LoggedMessage.Read(entry);
            var (state, value) = (message.StateOf(0, shift), message.IsApart ? values(number) ?? [] : message.Value.ToArray());
            if (!_completed.Contains(number))
                yield return new(state, null, value);
        }

        foreach (var (_, message) in posted)
            yield return message;
    }

    private void Spool(int section, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        var first = _sections.TryGetValue(section, out var known) ? known.First : spool.Length;
        spool.Add(name, value);
        _sections[section] = (first, spool.Length);
    }

    private IEnumerable<(byte[] Name, byte[] Value)> Read(int section) =>
        _sections.TryGetValue(section, out var known) ? spool.Read(known.First, known.Behind) : [];

    /// <summary>Returns a function that finds the values of rising numbers in a section.</summary>
    private Func<byte[], byte[]?> Search(int section)
    {
        var elements = Read(section).GetEnumerator();
        var hasMore = elements.MoveNext();
        return number =>
        {
            while (hasMore && elements.Current.Name.AsSpan().SequenceCompareTo(number) < 0)
                hasMore = elements.MoveNext();
            return hasMore && elements.Current.Name.AsSpan().SequenceEqual(number) ? elements.Current.Value : null;
        };
    }
}
