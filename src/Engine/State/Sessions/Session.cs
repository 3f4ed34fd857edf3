using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Sessions;

/// <summary>
/// Outcomes of one client's recent requests, in a ring ordered by sequence number.
/// Invariant: the session knows exactly the outcomes of sequence numbers in (Floor, Highest]. This range never exceeds
/// <see cref="SessionLimits.Window"/> (<c>SessionTests</c>).
/// Invariant: the session keeps no result body below DroppedBelow (<c>SessionTests</c>).
/// Invariant: sessions depend on the log only. Two replicas at the same index have equal sessions, however often they were saved
/// and loaded (<c>SessionProperties</c>).
/// </summary>
internal sealed class Session(ulong number, ResultSizes resultSizes)
{
    private OutcomeRing _ring = new();
    private Dictionary<ulong, Retained>? _retained;

    // Number of retained NoRoomResults of each partition.
    private Dictionary<uint, int>? _stops;
    private readonly PageSet _dirty = new();
    private readonly PageSet _saved = new();

    private readonly record struct Retained(byte[] Array, int Length, uint? Partition, uint? StoppedPartition)
    {
        public ReadOnlySpan<byte> Span => Array.AsSpan(0, Length);
    }

    /// <summary>Log index of the entry that opened the session.</summary>
    public ulong Number { get; } = number;

    /// <summary>Log time of the last request.</summary>
    public long LastTime { get; private set; }

    /// <summary>Log index of the last request. Sessions are evicted in this order.</summary>
    public ulong LastIndex { get; private set; }

    /// <summary>Outcomes up to this sequence number are forgotten.</summary>
    public ulong Floor { get; private set; }

    /// <summary>Highest sequence number used.</summary>
    public ulong Highest { get; private set; }

    /// <summary>Result bodies below this sequence number are dropped.</summary>
    public ulong DroppedBelow { get; private set; }

    /// <summary>Bytes of retained result bodies.</summary>
    public long RetainedBytes { get; private set; }

    /// <summary>Memory of the outcomes.</summary>
    public long OutcomeBytes => _ring.Bytes;

    /// <summary>Neighbour in the table's order of use.</summary>
    public Session? Older { get; set; }

    /// <inheritdoc cref="Older"/>
    public Session? Newer { get; set; }

    /// <summary>True if the session has changed since it was saved.</summary>
    public bool IsDirty { get; set; }

    /// <summary>True if a client without data numbers its writes in the session.</summary>
    public bool IsOfClient => OwnedSession.IsOfClient(Number);

    /// <summary>Header of the session's saved records.</summary>
    public RecordHeader Header => new(OwnedSession.IsOwned(Number) ? 1 : Number, 0);

    private ulong Window => IsOfClient ? SessionLimits.ClientWindow : (ulong)SessionLimits.Window;

    /// <summary>Records a request.</summary>
    public void Touch(ulong index, long time) => (LastIndex, LastTime) = (index, time);

    /// <summary>
    /// Returns the outcome of a request. <paramref name="forgotten"/> is true if the outcome may have existed and is no longer known.
    /// </summary>
    public bool TryFind(ulong sequence, out SessionOutcome outcome, out bool forgotten)
    {
        forgotten = sequence <= Floor;
        outcome = forgotten ? default : _ring.Read(sequence);
        return !forgotten && outcome.Sequence == sequence;
    }

    /// <summary>True if a request is known to have run, successfully or not. Its sender will not submit the command again.</summary>
    public bool HasRun(ulong sequence) =>
        TryFind(sequence, out var outcome, out _) && outcome.Status is not (ResultStatus.Cancelled or ResultStatus.Moved);

    public bool HasSucceeded(ulong sequence) => TryFind(sequence, out var outcome, out _) && outcome.Status == ResultStatus.Ok;

    /// <summary>True while the session retains a <see cref="NoRoomResult"/> of a partition.</summary>
    public bool HasStopped(uint partition) => _stops is { Count: > 0 } && _stops.ContainsKey(partition);

    /// <summary>Lists the retained results that a leader may drop, in any order, with their partitions if these are known.</summary>
    /// <remarks>A <see cref="NoRoomResult"/> keeps a node's writes in order, so only that node may confirm it.</remarks>
    public IEnumerable<(ulong Sequence, uint? Partition)> ListDroppable() =>
        _retained?.Where(static r => r.Value.StoppedPartition is null).Select(static r => (r.Key, r.Value.Partition)) ?? [];

    /// <summary>Appends the stored result of a request. Returns false if its body was dropped.</summary>
    public bool TryWriteResult(in SessionOutcome outcome, PooledBuffer into)
    {
        if (outcome.Body == OutcomeBody.Dropped)
            return false;
        if (outcome.Body == OutcomeBody.RetainedWhole)
        {
            into.Write(_retained![outcome.Sequence].Span);
            return true;
        }
        into.WriteByte((byte)outcome.Status);
        into.WriteUInt64(outcome.Revision);
        if (outcome.Body == OutcomeBody.Inline)
            into.WriteUInt64(outcome.Inline);
        else if (outcome.Body == OutcomeBody.Retained)
            into.Write(_retained![outcome.Sequence].Span);
        return true;
    }

    /// <summary>
    /// Stores the result of a request. Does nothing if the request is below the window: cancelling a later request may have moved the
    /// window past it.
    /// </summary>
    /// <param name="canDrop">True to drop results beyond <see cref="SessionLimits.MaxRetainedBytes"/>.</param>
    public void Record(ulong sequence, ulong revision, ReadOnlySpan<byte> result, uint? partition, bool canDrop)
    {
        Invariant.That(!TryFind(sequence, out _, out var forgotten), $"session {Number}: sequence {sequence} ended twice");
        if (forgotten)
            return;
        AdvanceTo(sequence);
        var head = new CommandResult(result);
        var body = head.Body;
        var outcome = new SessionOutcome { Sequence = sequence, Revision = revision, Status = head.Status };
        // The result of a read contains the revision of the record, not of the entry.
        if (head.Revision != revision)
            body = result;
        if (head.Revision == revision && body.Length == 8)
            (outcome.Body, outcome.Inline) = (OutcomeBody.Inline, BinaryPrimitives.ReadUInt64LittleEndian(body));
        else if ((canDrop && body.Length > SessionLimits.MaxRetainedBytes) || (body.Length > 0 && sequence < DroppedBelow))
            outcome.Body = OutcomeBody.Dropped;
        else if (body.Length > 0)
            outcome.Body = head.Revision == revision ? OutcomeBody.Retained : OutcomeBody.RetainedWhole;
        if (outcome.Body is OutcomeBody.Retained or OutcomeBody.RetainedWhole)
            Retain(outcome, body, partition);
        _ring.Change(sequence) = outcome;
        _dirty.Set(Page(sequence), true);
        if (canDrop && RetainedBytes > SessionLimits.MaxRetainedBytes)
            DropOldest();
    }

    /// <summary>Changes a known outcome to Cancelled.</summary>
    public void Cancel(ulong sequence)
    {
        if (!TryFind(sequence, out _, out _))
            return;
        Drop(sequence);
        ref var outcome = ref _ring.Change(sequence);
        (outcome.Status, outcome.Body, outcome.Inline) = (ResultStatus.Cancelled, OutcomeBody.Empty, 0);
        _dirty.Set(Page(sequence), true);
    }

    /// <summary>Drops result bodies below <paramref name="bound"/>, which the client has received.</summary>
    public void DropBelow(ulong bound)
    {
        if (bound <= DroppedBelow)
            return;
        DropRange(0, bound - 1);
        DroppedBelow = bound;
    }

    /// <summary>Drops the result bodies from one sequence number to another, inclusive.</summary>
    public void DropRange(ulong first, ulong last)
    {
        var below = Math.Max(Floor, Math.Max(Math.Max(first, DroppedBelow), 1) - 1);
        for (var sequence = Math.Min(last, Highest); sequence > below && _retained is { Count: > 0 }; sequence--)
            Drop(sequence);
    }

    /// <summary>Returns pooled memory. The session must not be used afterwards.</summary>
    public void Release()
    {
        // An evicted session stays in memory until the next checkpoint.
        _ring = new OutcomeRing();
        if (_retained is null)
            return;
        foreach (var retained in _retained.Values)
        {
            resultSizes.Add(retained.Partition, -retained.Length);
            PooledArrays.Return(retained.Array);
        }
        _retained = null;
    }

    /// <summary>Encodes the session without its outcomes: last time, last index, floor, highest, dropped-below (8 bytes each).</summary>
    public void WriteHead(PooledBuffer into)
    {
        into.WriteInt64(LastTime);
        into.WriteUInt64(LastIndex);
        into.WriteUInt64(Floor);
        into.WriteUInt64(Highest);
        into.WriteUInt64(DroppedBelow);
    }

    /// <summary>Decodes the format of <see cref="WriteHead"/>.</summary>
    public static Session ReadHead(ulong number, ReadOnlySpan<byte> bytes, ResultSizes resultSizes)
    {
        var reader = new ByteReader(bytes);
        var whole = reader.TryReadInt64(out var lastTime) & reader.TryReadUInt64(out var lastIndex) & reader.TryReadUInt64(out var floor)
            & reader.TryReadUInt64(out var highest) & reader.TryReadUInt64(out var droppedBelow);
        Invariant.That(whole && reader.AtEnd, $"session {number}: its saved head of {bytes.Length} bytes is damaged");
        var session = new Session(number, resultSizes)
        {
            LastTime = lastTime, LastIndex = lastIndex, Floor = floor, Highest = highest, DroppedBelow = droppedBelow,
        };
        session._ring.EnsureRoom(highest - floor, floor);
        return session;
    }

    /// <summary>
    /// Returns the next page after <paramref name="page"/> (-1 to start) that has changed since it was saved, or -1, and marks it as saved.
    /// Page numbers repeat after one window, so a session overwrites its records and their number stays constant.
    /// </summary>
    /// <param name="page">The previous page.</param>
    /// <param name="isFull">True to skip pages that will soon change again.</param>
    public int NextDirtyPage(int page, bool isFull = false)
    {
        var next = _dirty.Next(page);
        while (isFull && next >= 0 && ChangesSoon(next))
            next = _dirty.Next(next);
        if (next >= 0)
            _dirty.Set(next, false);
        return next;
    }

    /// <summary>
    /// Encodes a page. For each outcome in ascending order: sequence number (8), revision (8), status (1), body form (1), then 8 bytes if
    /// inline, or length and bytes if retained. Returns true if the state contains an earlier record of the page; from now on it contains
    /// one exactly if something was written.
    /// </summary>
    public bool WritePage(int page, PooledBuffer into)
    {
        var before = into.Length;
        // One page can contain the end of the previous lap around the ring and the start of the current one.
        var lap = (Floor + 1) & ~(ulong)(SessionLimits.Window - 1);
        WriteRun(lap + (ulong)(page * SessionLimits.PageSize), into);
        WriteRun(unchecked(lap + SessionLimits.Window + (ulong)(page * SessionLimits.PageSize)), into);
        var wasSaved = _saved.Contains(page);
        _saved.Set(page, into.Length > before);
        return wasSaved;
    }

    /// <summary>Returns the next page after <paramref name="page"/> that is stored in the state, or -1.</summary>
    public int NextSavedPage(int page) => _saved.Next(page);

    /// <summary>Decodes the format of <see cref="WritePage"/>.</summary>
    public void ReadPage(int page, ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        while (!reader.AtEnd)
        {
            var outcome = default(SessionOutcome);
            var whole = reader.TryReadUInt64(out outcome.Sequence) & reader.TryReadUInt64(out outcome.Revision)
                & reader.TryReadByte(out var status) & reader.TryReadByte(out var form);
            Invariant.That(
                whole && outcome.Sequence > Floor && outcome.Sequence <= Highest && Page(outcome.Sequence) == page
                    && form <= (byte)OutcomeBody.RetainedWhole,
                $"session {Number}: saved page {page} is damaged");
            (outcome.Status, outcome.Body) = ((ResultStatus)status, (OutcomeBody)form);
            if (outcome.Body == OutcomeBody.Inline)
                Invariant.That(reader.TryReadUInt64(out outcome.Inline), $"session {Number}: saved page {page} is damaged");
            if (outcome.Body is OutcomeBody.Retained or OutcomeBody.RetainedWhole)
            {
                Invariant.That(reader.TryReadBytes(out var body), $"session {Number}: saved page {page} is damaged");
                Retain(outcome, body, owner: null);
            }
            _ring.Change(outcome.Sequence) = outcome;
        }
        _saved.Set(page, true);
    }

    private bool ChangesSoon(int page)
    {
        const int Pages = SessionLimits.Window / SessionLimits.PageSize;
        var first = Page(_retained is { Count: > 0 } ? DroppedBelow : Highest);
        return ((page - first) & (Pages - 1)) <= ((Page(Highest) - first) & (Pages - 1));
    }

    private static int Page(ulong sequence) => (int)(sequence % SessionLimits.Window / SessionLimits.PageSize);

    private void WriteRun(ulong first, PooledBuffer into)
    {
        for (var i = 0UL; i < SessionLimits.PageSize; i++)
        {
            var sequence = unchecked(first + i);
            if (sequence > Highest || !TryFind(sequence, out var outcome, out _))
                continue;
            into.WriteUInt64(sequence);
            into.WriteUInt64(outcome.Revision);
            into.WriteByte((byte)outcome.Status);
            into.WriteByte((byte)outcome.Body);
            if (outcome.Body == OutcomeBody.Inline)
                into.WriteUInt64(outcome.Inline);
            else if (outcome.Body is OutcomeBody.Retained or OutcomeBody.RetainedWhole)
                into.WriteBytes(_retained![sequence].Span);
        }
    }

    private void AdvanceTo(ulong sequence)
    {
        if (sequence <= Highest)
            return;
        var floor = sequence > Window ? Math.Max(Floor, sequence - Window) : Floor;
        for (var forgotten = Floor + 1; forgotten <= floor && forgotten <= Highest; forgotten++)
        {
            Drop(forgotten);
            _dirty.Set(Page(forgotten), true);
        }
        _ring.EnsureRoom(sequence - floor, Floor);
        Floor = floor;
        Highest = sequence;
    }

    private void Retain(in SessionOutcome outcome, ReadOnlySpan<byte> body, uint? owner)
    {
        var array = PooledArrays.Rent(body.Length);
        body.CopyTo(array);
        var stopped = NoRoomResult.PartitionOf(outcome.Status, body);
        if (stopped is { } partition)
        {
            _stops ??= [];
            _stops[partition] = _stops.GetValueOrDefault(partition) + 1;
        }
        (_retained ??= []).Add(outcome.Sequence, new Retained(array, body.Length, owner, stopped));
        resultSizes.Add(owner, body.Length);
        RetainedBytes += body.Length;
    }

    private void Drop(ulong sequence)
    {
        if (_retained is null || !_retained.Remove(sequence, out var retained))
            return;
        if (retained.StoppedPartition is { } partition && --_stops![partition] == 0)
            _stops.Remove(partition);
        RetainedBytes -= retained.Length;
        resultSizes.Add(retained.Partition, -retained.Length);
        PooledArrays.Return(retained.Array);
        _ring.Change(sequence).Body = OutcomeBody.Dropped;
        _dirty.Set(Page(sequence), true);
    }

    private void DropOldest()
    {
        var sequence = Math.Max(DroppedBelow, Floor + 1);
        for (; RetainedBytes > SessionLimits.MaxRetainedBytes; sequence++)
            Drop(sequence);
        DroppedBelow = sequence;
    }
}
