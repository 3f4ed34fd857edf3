using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Sessions;

/// <summary>
/// The client sessions of a group, which make repeated requests harmless. Kept in memory; <see cref="Save"/> writes them to
/// <see cref="Keyspace.System"/> before every checkpoint and snapshot.
/// Records have the key prefix 0x53 and no expiry. Prefix alone: index at which the table was saved (8). Prefix and session (8,
/// big-endian): <see cref="Session.WriteHead"/>. Prefix, session and page (1): <see cref="Session.WritePage"/>. The revision of a
/// session's records is its number. A long page continues in records whose keys end with the number of the part (1), from 1.
/// Invariant: from <see cref="NoRoomResult.Level"/> on, no result displaces that of a node which still waits (<c>FullSessionTests</c>).
/// Invariant: a command is applied only if its sequence number is in the window and has no outcome. Otherwise it is answered
/// without being applied (<c>SessionTests</c>).
/// Invariant: sessions are ordered by LastIndex, and the longest idle one is evicted first, so all replicas evict the same
/// sessions (<c>SessionProperties</c>).
/// Invariant: a loaded table was saved at the applied index of the state, so it contains every command that the state contains
/// (<c>SessionTests</c>).
/// </summary>
/// <param name="level">Returns the feature level of the group.</param>
internal sealed class SessionTable(Func<int> level) : IDisposable
{
    private const byte Prefix = 0x53;
    private const int HeadKeySize = 9;

    /// <summary>Longest record of a page. It fits into the store, and no page is longer below <see cref="NoRoomResult.Level"/>.</summary>
    private const int PartBytes = SessionLimits.MaxRetainedBytes + (32 * SessionLimits.PageSize);

    /// <summary>Bytes from which a session is full while the group exceeds <see cref="SessionLimits.MaxRetainedInAll"/>.</summary>
    private const int ReducedBytes = 1 << 20;

    /// <summary>Milliseconds of log time after which a silent session is abandoned. A node that waits for a result repeats its request.</summary>
    private const long AbandonedAfter = 60_000;

    private readonly Dictionary<ulong, Session> _sessions = [];
    private readonly List<Session> _dirty = [];
    private readonly List<Session> _evicted = [];
    private readonly PooledBuffer _value = new();
    private readonly PooledBuffer _key = new();
    private readonly PooledBuffer _nextKey = new();
    private Session? _oldest;
    private Session? _newest;
    private ulong _savedAt;
    private long _retainedBytes;

    public int Count => _sessions.Count;

    /// <summary>Bytes of the result bodies that clients have not acknowledged.</summary>
    public long RetainedBytes => _retainedBytes;

    public ResultSizes ResultSizes { get; } = new();

    /// <summary>Memory of the sessions' outcomes.</summary>
    public long OutcomeBytes
    {
        get
        {
            var bytes = 0L;
            for (var session = _oldest; session is not null; session = session.Newer)
                bytes += session.OutcomeBytes;
            return bytes;
        }
    }

    public bool Contains(ulong number) => _sessions.ContainsKey(number);

    /// <summary>Opens a session. If there are too many, evicts the longest idle one of the owner with the most. The nodes are one owner.</summary>
    public void Open(ulong number, ulong index, long time)
    {
        // The numbers of an owner repeat after 2^32 entries.
        if (OwnedSession.IsOwned(number) && _sessions.TryGetValue(number, out var namesake))
            Evict(namesake);
        if (OwnedSession.IsOfClient(number) && _sessions.Count >= SessionLimits.MaxClientSessions
            && ListClients().Count() >= SessionLimits.MaxClientSessions)
            Evict(FindOldestOfLargestOwner(static _ => 1)!);
        if (_sessions.Count == SessionLimits.MaxSessions)
            Evict(ListAll().GroupBy(static s => OwnedSession.OwnerOf(s.Number)).MaxBy(static owned => owned.Count())!.First());
        var session = new Session(number, ResultSizes);
        session.Touch(index, time);
        Invariant.That(_sessions.TryAdd(number, session), $"session {number} opened twice");
        Append(session);
        MarkDirty(session);
    }

    /// <summary>Evicts all sessions that have been idle too long.</summary>
    public void EvictIdle(long time)
    {
        while (_oldest is { } session && IsIdle(session, time))
            Evict(session);
    }

    /// <summary>
    /// True if a client's write must be cancelled: it is a probe, or the client has yet to collect long results, or the write before it was
    /// cancelled. The client sends cancelled writes again, and the last rule keeps their order.
    /// </summary>
    public bool MustCancel(Session session, ReadOnlySpan<byte> command)
    {
        var sequence = CommandEnvelope.Sequence(command);
        if (CommandEnvelope.Kind(command) == CommandKind.ResolveOutcome)
            return true;
        return CommandLink.AcknowledgedBelow(command) < sequence
            && (IsFull(session) || (session.TryFind(sequence - 1, out var previous, out _) && previous.Status == ResultStatus.Cancelled));
    }

    /// <summary>Lists the sessions that retain more than a number of bytes.</summary>
    public IEnumerable<KeptResults> ListKeptResults(long leastBytes) =>
        ListAll().Where(s => s.RetainedBytes > leastBytes).Select(static s => new KeptResults(s.Number, s.Highest, s.LastIndex));

    /// <inheritdoc cref="Session.ListDroppable"/>
    public IEnumerable<(ulong Sequence, uint? Partition)> ListDroppable(ulong number) => _sessions[number].ListDroppable();

    private IEnumerable<Session> ListAll()
    {
        for (var session = _oldest; session is not null; session = session.Newer)
            yield return session;
    }

    private IEnumerable<Session> ListClients() => ListAll().Where(static s => s.IsOfClient);

    private Session? FindOldestOfLargestOwner(Func<Session, long> sizeOf) =>
        ListClients().Where(s => sizeOf(s) > 0).GroupBy(static s => OwnedSession.OwnerOf(s.Number)).MaxBy(owned => owned.Sum(sizeOf))?.First();

    private static bool IsIdle(Session session, long time) => time - session.LastTime >= SessionLimits.IdleTime;

    private void Drop(Session session, ulong below)
    {
        var before = session.RetainedBytes;
        session.DropBelow(below);
        _retainedBytes += session.RetainedBytes - before;
    }

    /// <summary>
    /// Returns true if the command must be applied; then the caller records its outcome in the session. Otherwise writes the stored result
    /// or a refusal. Changes nothing.
    /// </summary>
    /// <param name="session">The command's session, or null if it does not exist.</param>
    public bool ShouldApply(ReadOnlySpan<byte> command, CommandContext context, out Session? session)
    {
        if (!_sessions.TryGetValue(CommandEnvelope.Session(command), out session) || IsIdle(session, context.Time))
        {
            session = null;
            context.Reply.Write(ResultStatus.UnknownSession);
            return false;
        }
        var sequence = CommandEnvelope.Sequence(command);
        if (session.TryFind(sequence, out var outcome, out var forgotten))
        {
            Sometimes.Reached(Sometimes.DuplicateAnswered);
            if (!session.TryWriteResult(outcome, context.Reply.Buffer))
                context.Reply.Write(ResultStatus.Forgotten);
            return false;
        }
        // A client may fetch the result of a vote, but must not change the node's session.
        if (forgotten || (OwnedSession.IsOwned(session.Number) && !session.IsOfClient && CommandEnvelope.Kind(command) == CommandKind.ResolveOutcome))
        {
            Sometimes.Reached(Sometimes.DuplicateForgotten);
            context.Reply.Write(sequence == 0 ? ResultStatus.Malformed : ResultStatus.Forgotten);
            return false;
        }
        return true;
    }

    /// <summary>True if a session forgets requests with this number after at most a quarter of a window.</summary>
    public bool IsForgottenSoon(ulong number, ulong sequence) =>
        _sessions.TryGetValue(number, out var session) && session.Highest >= sequence + (SessionLimits.Window / 4 * 3);

    /// <summary>True if it is certain that no copy of a request was applied so far.</summary>
    public bool IsUnapplied(ulong number, ulong sequence) =>
        _sessions.TryGetValue(number, out var session) && !session.TryFind(sequence, out _, out var forgotten) && !forgotten;

    /// <summary>True if a session takes no further long result until its node or client has confirmed some.</summary>
    public bool IsFull(Session session)
    {
        // Clients are many, so they begin to save room earlier.
        var isScarce = _retainedBytes > (session.IsOfClient ? SessionLimits.MaxRetainedBytes : SessionLimits.MaxRetainedInAll);
        return session.RetainedBytes >= (isScarce ? ReducedBytes : SessionLimits.MaxRetainedBytes) && level() >= NoRoomResult.Level;
    }

    /// <summary>True if a request has an outcome already, or its session has stopped its partition.</summary>
    public bool HasAnswer(ulong number, ulong sequence, uint partition) =>
        _sessions.TryGetValue(number, out var session) && (session.HasStopped(partition) || session.TryFind(sequence, out _, out _));

    /// <summary>Drops the results of a range of requests.</summary>
    public void Confirm(ulong number, ulong first, ulong last)
    {
        if (!_sessions.TryGetValue(number, out var session))
            return;
        var before = session.RetainedBytes;
        session.DropRange(first, last);
        _retainedBytes += session.RetainedBytes - before;
        MarkDirty(session);
    }

    /// <summary>Updates the session after a command, whether the command was applied or not.</summary>
    public void RecordUse(Session session, ReadOnlySpan<byte> command, ulong index, long time)
    {
        Touch(session, index, time);
        // A client cannot have received the result of the command that it is sending.
        Drop(session, Math.Min(CommandLink.AcknowledgedBelow(command), CommandEnvelope.Sequence(command)));
    }

    /// <summary>
    /// Stores the result of a command. If all sessions together retain too much, the bodies of the longest idle ones are dropped.
    /// </summary>
    public void Record(Session session, ulong sequence, ulong revision, ReadOnlySpan<byte> result, uint? partition)
    {
        var before = session.RetainedBytes;
        var canDrop = level() < NoRoomResult.Level;
        session.Record(sequence, revision, result, partition, canDrop);
        _retainedBytes += session.RetainedBytes - before;
        for (var oldest = _oldest; _retainedBytes > SessionLimits.MaxRetainedInAll && oldest is not null; oldest = oldest.Newer)
        {
            if (!canDrop && session.LastTime - oldest.LastTime < AbandonedAfter)
                break;
            if (oldest.RetainedBytes == 0)
                continue;
            Drop(oldest, oldest.Highest + 1);
            MarkDirty(oldest);
        }

        // An idle client confirms nothing, and one tenant can open many sessions. So the results of clients have a hard limit.
        while (session.IsOfClient && _retainedBytes > SessionLimits.MaxRetainedInAll
            && ListClients().Sum(static s => (long)s.RetainedBytes) > SessionLimits.MaxRetainedInAll)
        {
            var client = FindOldestOfLargestOwner(static s => s.RetainedBytes)!;
            Drop(client, client.Highest + 1);
            MarkDirty(client);
        }
    }

    /// <summary>
    /// Returns the outcome of an earlier request, or cancels the request. The status is Ok, Forgotten, UnknownSession, or Malformed for an
    /// impossible sequence number.
    /// </summary>
    public ResultStatus Resolve(ulong number, ulong sequence, ulong index, out RequestOutcome outcome, out ResultStatus status, out ulong revision)
    {
        (outcome, status, revision) = (default, default, 0);
        if (!_sessions.TryGetValue(number, out var session))
            return ResultStatus.UnknownSession;
        // Cancelling a request moves the window up to it. A request far ahead would push out outcomes that clients still need.
        if (!session.IsOfClient && sequence > session.Highest && sequence - session.Highest > SessionLimits.Window / 2)
            return ResultStatus.Malformed;
        // A client could get that far in several steps, and push out a vote that its coordinator has not released.
        if (OwnedSession.IsOwned(number) && !session.IsOfClient && sequence > session.Highest
            && sequence >= session.DroppedBelow + SessionLimits.Window)
            return ResultStatus.Malformed;
        if (!session.TryFind(sequence, out var found, out var forgotten))
        {
            if (forgotten)
                return ResultStatus.Forgotten;
            Sometimes.Reached(Sometimes.OutcomeCancelled);
            Span<byte> cancelled = stackalloc byte[CommandResult.HeadSize];
            cancelled[0] = (byte)ResultStatus.Cancelled;
            BinaryPrimitives.WriteUInt64LittleEndian(cancelled[1..], index);
            Record(session, sequence, index, cancelled, partition: null);
            MarkDirty(session);
            outcome = RequestOutcome.NeverApplied;
            return ResultStatus.Ok;
        }
        outcome = found.Status == ResultStatus.Cancelled ? RequestOutcome.NeverApplied : RequestOutcome.Applied;
        (status, revision) = outcome == RequestOutcome.Applied ? (found.Status, found.Revision) : (default, 0UL);
        return ResultStatus.Ok;
    }

    /// <summary>Changes the outcome of an applied request to cancelled, after its effects were undone.</summary>
    public void Cancel(ulong number, ulong sequence)
    {
        if (!_sessions.TryGetValue(number, out var session))
            return;
        var before = session.RetainedBytes;
        session.Cancel(sequence);
        _retainedBytes += session.RetainedBytes - before;
        MarkDirty(session);
    }

    /// <summary>
    /// Saves up to <paramref name="most"/> full pages and returns their number. <see cref="Save"/> must write everything at once and has
    /// less to do then.
    /// </summary>
    public int SaveFullPages(IGroupState state, int most)
    {
        var saved = 0;
        foreach (var session in _dirty)
        {
            if (saved == most)
                break;
            if (!session.IsDirty)
                continue;
            for (var page = -1; saved < most && (page = session.NextDirtyPage(page, isFull: true)) >= 0; saved++)
                SavePage(state, session, page);
        }

        return saved;
    }

    /// <summary>Writes all changes since the last call to the state.</summary>
    public void Save(IGroupState state)
    {
        foreach (var session in _evicted)
            RemoveRecords(state, session);
        _evicted.Clear();
        foreach (var session in _dirty)
        {
            // A session that was evicted after its last change has been removed above.
            if (session.IsDirty)
                SaveSession(state, session);
        }
        _dirty.Clear();
        var index = state.Applied.Index;
        if (_savedAt == index)
            return;
        _savedAt = index;
        _value.Clear();
        _value.WriteUInt64(index);
        state.Write(Keyspace.System, [Prefix], new RecordHeader(index, 0), _value.Span);
    }

    public void Load(IGroupState state)
    {
        Forget();
        _key.Clear();
        _key.WriteByte(Prefix);
        _value.Clear();
        if (state.Read(Keyspace.System, _key.Span, _value, out _))
            _savedAt = BinaryPrimitives.ReadUInt64LittleEndian(_value.Span);
        Invariant.That(
            _savedAt == state.Applied.Index,
            $"group {state.Group}: the state is at index {state.Applied.Index}, its sessions were saved at {_savedAt}: "
            + $"commands could be applied twice");
        var loaded = new List<Session>();
        var (key, next) = (_key, _nextKey);
        for (; state.TryGetNextKey(Keyspace.System, key.Span, true, next) && next.Span[0] == Prefix; (key, next) = (next, key))
        {
            if (next.Length > HeadKeySize + 1)
                continue;
            ReadParts(state, next.Span);
            var number = BinaryPrimitives.ReadUInt64BigEndian(next.Span[1..]);
            // The key of a session's head is a prefix of its pages' keys, so the head comes first.
            if (next.Length == HeadKeySize)
                loaded.Add(Session.ReadHead(number, _value.Span, ResultSizes));
            else
                loaded[^1].ReadPage(next.Span[HeadKeySize], _value.Span);
        }
        _value.ClearAndTrim();
        loaded.Sort((a, b) => a.LastIndex.CompareTo(b.LastIndex));
        foreach (var session in loaded)
        {
            _sessions.Add(session.Number, session);
            _retainedBytes += session.RetainedBytes;
            Append(session);
        }
    }

    public void Dispose()
    {
        Forget();
        _value.Dispose();
        _key.Dispose();
        _nextKey.Dispose();
    }

    private void SaveSession(IGroupState state, Session session)
    {
        session.IsDirty = false;
        _value.Clear();
        session.WriteHead(_value);
        state.Write(Keyspace.System, HeadKey(session), session.Header, _value.Span);
        for (var page = session.NextDirtyPage(-1); page >= 0; page = session.NextDirtyPage(page))
            SavePage(state, session, page);
    }

    private void SavePage(IGroupState state, Session session, int page)
    {
        _value.Clear();
        var wasSaved = session.WritePage(page, _value);
        var part = 0;
        for (var start = 0; start < _value.Length; start += PartBytes)
        {
            var bytes = _value.Span.Slice(start, Math.Min(PartBytes, _value.Length - start));
            state.Write(Keyspace.System, PageKey(session, page, part++), session.Header, bytes);
        }
        _value.ClearAndTrim();
        if (wasSaved)
            RemoveParts(state, session, page, part);
    }

    /// <summary>Reads a record and its further parts into <see cref="_value"/>.</summary>
    private void ReadParts(IGroupState state, ReadOnlySpan<byte> key)
    {
        _value.Clear();
        state.Read(Keyspace.System, key, _value, out _);
        for (byte part = 1; _value.Length == part * PartBytes; part++)
            state.Read(Keyspace.System, [.. key, part], _value, out _);
    }

    private void RemoveParts(IGroupState state, Session session, int page, int first)
    {
        for (var part = first; state.GetValueLength(Keyspace.System, PageKey(session, page, part)) >= 0; part++)
            state.Remove(Keyspace.System, PageKey(session, page, part));
    }

    private void RemoveRecords(IGroupState state, Session session)
    {
        state.Remove(Keyspace.System, HeadKey(session));
        for (var page = session.NextSavedPage(-1); page >= 0; page = session.NextSavedPage(page))
            RemoveParts(state, session, page, 0);
    }

    private ReadOnlySpan<byte> HeadKey(Session session)
    {
        _key.SetLength(HeadKeySize);
        _key.WritableSpan[0] = Prefix;
        BinaryPrimitives.WriteUInt64BigEndian(_key.WritableSpan[1..], session.Number);
        return _key.Span;
    }

    private ReadOnlySpan<byte> PageKey(Session session, int page, int part)
    {
        HeadKey(session);
        _key.WriteByte((byte)page);
        if (part > 0)
            _key.WriteByte((byte)part);
        return _key.Span;
    }

    private void MarkDirty(Session session)
    {
        if (session.IsDirty)
            return;
        session.IsDirty = true;
        _dirty.Add(session);
    }

    private void Touch(Session session, ulong index, long time)
    {
        session.Touch(index, time);
        MarkDirty(session);
        if (session == _newest)
            return;
        Unlink(session);
        Append(session);
    }

    private void Append(Session session)
    {
        Invariant.That(_newest is null || _newest.LastIndex < session.LastIndex,
            $"session {session.Number}: used at {session.LastIndex}, out of order");
        session.Older = _newest;
        session.Newer = null;
        if (_newest is null)
            _oldest = session;
        else
            _newest.Newer = session;
        _newest = session;
    }

    private void Unlink(Session session)
    {
        if (session.Older is null)
            _oldest = session.Newer;
        else
            session.Older.Newer = session.Newer;
        if (session.Newer is null)
            _newest = session.Older;
        else
            session.Newer.Older = session.Older;
    }

    private void Evict(Session session)
    {
        Sometimes.Reached(Sometimes.SessionEvicted);
        Unlink(session);
        _sessions.Remove(session.Number);
        session.IsDirty = false;
        _retainedBytes -= session.RetainedBytes;
        session.Release();
        _evicted.Add(session);
    }

    private void Forget()
    {
        foreach (var session in _sessions.Values)
            session.Release();
        _sessions.Clear();
        _dirty.Clear();
        _evicted.Clear();
        (_oldest, _newest, _savedAt, _retainedBytes) = (null, null, 0, 0);
    }
}
