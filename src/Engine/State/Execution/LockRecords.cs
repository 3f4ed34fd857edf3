using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>Reads and writes locks. A lock is the value of a key; only lock commands change it, and it ends by the lease clock.</summary>
/// <remarks>
/// Invariant: a lock's record expires, by log time, no later than its first claim. The leader's expiry scan therefore visits the lock in
/// time and grants it to the next waiter (<c>LeaseTests</c>).
/// Invariant: records that depend on a lease are removed soon after it ends, by consecutive entries, and never before (<c>LeasedKeyTests</c>).
/// </remarks>
internal sealed class LockRecords(CommandContext context, IGroupState state) : IDisposable
{
    /// <summary>Maximum number of a lease's keys that one entry removes for one lock. The next entries remove the rest.</summary>
    private const int MaxRemovedKeys = 1_000;

    /// <summary>Milliseconds until the next check of an ended lease whose keys a transaction holds.</summary>
    private const long RetryInterval = 100;

    /// <summary>Locks with at least this many claims are cached.</summary>
    private const int CachedFromClaims = 8;

    /// <summary>Limits of a search for locks: a number of keys, and twice the longest time to live in milliseconds.</summary>
    private const long MaxSearchedKeys = 1_000, SearchedTime = 2 * 86_400_000;

    private PooledBuffer _value = new();

    // The lock written last, and its bytes. Consecutive entries often use the same crowded lock, and decoding it is most of their cost.
    private PooledBuffer _cachedBytes = new();
    private LockValue? _cached;
    private readonly ExpiryCursor _leased = new();
    private readonly LockWaits _waits = new(context, state);

    // Waiters of the lock that was read last.
    private List<byte[]> _waiters = [];

    /// <summary>The lease clock; null if the group has never had a lock.</summary>
    public LeaseClock? Clock { get; private set; }

    /// <summary>
    /// Log time up to which the group is known to have had a leader: the time of the last entry in a term whose leader has reported the
    /// outage before it. After a restart, the time of the last entry. Valid only with a <see cref="Clock"/>.
    /// </summary>
    public long LedUntil { get; private set; }

    /// <summary>Claims that were granted since the last check, by <see cref="HashOfClaim"/>.</summary>
    public List<uint> Granted { get; } = [];

    /// <summary>Total milliseconds for which the lease clock has been paused.</summary>
    public long Paused => Clock?.Paused ?? 0;

    /// <summary>Time of the lease clock, in milliseconds.</summary>
    public long Now => context.Time - Paused;

    /// <summary>Returns a hash that identifies a claim for the requests that wait for it. Two claims can have the same hash.</summary>
    public static uint HashOfClaim(uint partition, ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner) =>
        Crc32C.Append(Crc32C.Append(partition, name), owner);

    private Space Users => new(context.PartitionNumber, Keyspace.User);

    public void Load() => Clock = LeaseClock.Read(state);

    /// <summary>Loads the clock after recovery or a snapshot. <paramref name="time"/> is the log time of the state.</summary>
    public void Load(long time)
    {
        Load();
        LedUntil = time;
    }

    /// <summary>Restores the clock, and the number of granted claims, from before an entry that runs again.</summary>
    public void UndoAttempt(LeaseClock? clock, int granted)
    {
        Clock = clock;
        Granted.RemoveRange(granted, Granted.Count - granted);
    }

    /// <summary>Records that an entry of a term was applied.</summary>
    public void OnApplied(ulong term, long time)
    {
        if (Clock is { } clock && clock.Term == term)
            LedUntil = time;
    }

    /// <summary>Returns the clock and creates it if the group has none.</summary>
    public LeaseClock EnsureClock()
    {
        if (Clock is null)
            SetClock(new LeaseClock(context.Term, 0));
        return Clock!.Value;
    }

    public void SetClock(LeaseClock clock)
    {
        _value.Clear();
        clock.Write(_value);
        context.Records.Write(LeaseClock.Space, LeaseClock.Key, new RecordHeader(context.Index, 0), _value.Span);
        Clock = clock;
    }

    public bool IsLock(Space space, ReadOnlySpan<byte> key) =>
        Clock is not null && state.TryGetListed(space, key, out var listed) && listed.IsLock;

    public bool IsLock(ReadOnlySpan<byte> key) => IsLock(Users, key);

    /// <summary>
    /// Returns the lock with expired claims removed and free permits granted, or a new lock if the key is absent. Returns null if the key
    /// contains another kind of value, or if a ceiling would be exceeded.
    /// </summary>
    public LockValue? Read(ReadOnlySpan<byte> name)
    {
        _value.Clear();
        _waiters = [];
        if (!context.Keys.TryReadStored(name, _value, out var header))
            return context.Meter.IsExceeded ? null : new LockValue();
        if (header.Kind != ValueKind.Lock)
            return header.ExpireAt != 0 && context.Keys.IsExpired(header) ? new LockValue() : null;
        var value = TakeCached() ?? LockValue.Read(_value.Span);
        _waiters = [.. value.Waiters.Select(w => w.Owner)];
        ExpireAndGrant(name, value);
        return value;
    }

    /// <summary>Returns the lock as it is stored, or a new one if the key contains none.</summary>
    public LockValue ReadStored(ReadOnlySpan<byte> name)
    {
        _value.Clear();
        return context.Keys.TryReadStored(name, _value, out var header) && header.Kind == ValueKind.Lock
            ? LockValue.Read(_value.Span) : new LockValue();
    }

    /// <summary>Returns only the claims that concern an owner: see <see cref="LockValue.ReadFor"/>.</summary>
    public LockValue ReadStored(ReadOnlySpan<byte> name, ReadOnlySpan<byte> owner)
    {
        _value.Clear();
        return context.Keys.TryReadStored(name, _value, out var header) && header.Kind == ValueKind.Lock
            ? LockValue.ReadFor(_value.Span, owner) : new LockValue();
    }

    /// <summary>Reads a lock into an empty buffer, for a list of locks.</summary>
    public bool TryReadForClient(ReadOnlySpan<byte> name, PooledBuffer value, out RecordHeader header)
    {
        if (!context.Keys.TryReadStored(name, value, out header))
            return false;
        value.SetLength(LockValue.WithoutRevisions(value.Span).Length);
        return true;
    }

    /// <summary>
    /// Returns true if the lock is held with this token. If it is held exclusively, the entry may then change the keys that the
    /// lock guards. <paramref name="found"/> is the first holder's token, or 0.
    /// </summary>
    public bool TryShowToken(ReadOnlySpan<byte> name, ulong token, out ulong found)
    {
        var value = ReadStored(name);
        value.Holders.RemoveAll(c => c.Deadline < Now);
        found = value.Holders.Count == 0 ? 0 : value.Holders[0].Token;
        var held = value.Holders.FindIndex(c => c.Token == token);
        if (held < 0)
            return false;
        var claim = value.Holders[held];
        // Holders that share the lock could write at the same time, so their tokens do not unlock guarded keys.
        if (claim.Permits == value.Permits)
            context.Guards.AddShownToken(name, token);
        return true;
    }

    /// <summary>Returns the cycle of waits that would form if the owner waited for the lock; null if there is none.</summary>
    public List<LockCycleStep>? FindCycle(ReadOnlySpan<byte> name, LockValue value, ReadOnlySpan<byte> owner) => _waits.FindCycle(name, value, owner);

    /// <summary>
    /// Stores the lock that was read last after a change, or removes it if it has no claims. Free permits are granted first.
    /// </summary>
    public void Write(ReadOnlySpan<byte> name, LockValue value)
    {
        ExpireAndGrant(name, value);
        var isDelayed = !RemoveLeased(value);
        if (value.IsFree && value.EndedLeases.Count == 0)
        {
            _waits.Update(context.PartitionNumber, name, _waiters, value.Waiters);
            context.Keys.RemoveStored(name);
            return;
        }

        var clock = EnsureClock();
        _value.Clear();
        value.Write(_value);
        var dueAt = value.IsFree ? long.MaxValue : value.Earliest + clock.Paused;
        // Keys whose lease has ended are left to remove: at once, or after a short pause if a transaction holds them.
        if (value.EndedLeases.Count > 0)
            dueAt = isDelayed ? Math.Min(dueAt, context.Time + RetryInterval) : Math.Max(1, context.Time);
        context.Keys.WriteStored(name, new RecordHeader(context.Revision, dueAt, ValueKind.Lock), _value.Span);
        // The partition's quota may have refused the write.
        if (!context.Reply.IsRefused)
            _waits.Update(context.PartitionNumber, name, _waiters, value.Waiters);
        if (value.Holders.Count + value.Waiters.Count >= CachedFromClaims)
            (_cached, _cachedBytes, _value) = (value, _value, _cachedBytes);
    }

    /// <summary>Ends the lease of a holder: records that depend on it must be removed.</summary>
    public void EndLease(ReadOnlySpan<byte> name, LockValue value, LockClaim claim)
    {
        var mark = LeaseMark.Of(name, claim.Token);
        context.Guards.RemoveShownToken(mark);
        if (claim.Permits == value.Permits && (context.Staged.IsActive || TryGetLeased(mark)))
            value.EndedLeases.Add(mark);
    }

    /// <summary>
    /// Ends all claims of a lock whose key is deleted. Returns false if no records depend on them, so that the caller can remove the key.
    /// </summary>
    public bool Delete(ReadOnlySpan<byte> name)
    {
        var value = ReadStored(name);
        _waits.Update(context.PartitionNumber, name, [.. value.Waiters.Select(w => w.Owner)], []);
        _waiters = [];
        foreach (var claim in value.Holders)
            EndLease(name, value, claim);
        value.Holders.Clear();
        value.Waiters.Clear();
        if (value.EndedLeases.Count > 0)
            Write(name, value);
        return value.EndedLeases.Count > 0;
    }

    /// <summary>Ends all claims in a stopped group. The locks are due at once, so the first expiry removes them with their leased keys.</summary>
    public void EndAll()
    {
        var locks = new List<(Space Space, byte[] Name)>();
        using var cursor = new ExpiryCursor();
        for (cursor.Reset(); state.TryMoveToNextExpiry(RecordHeader.FirstLeaseMark - 1, cursor); cursor.MovePastRecord())
        {
            if (IsLock(cursor.Space, cursor.Key.Span))
                locks.Add((cursor.Space, cursor.Key.Span.ToArray()));
        }

        foreach (var (space, name) in locks)
        {
            ForgetWaits(space, name);
            _value.Clear();
            state.Read(space, name, _value, out var header);
            var value = LockValue.Read(_value.Span);
            value.EndedLeases.AddRange(value.Holders.Select(claim => LeaseMark.Of(name, claim.Token)));
            value.Holders.Clear();
            value.Waiters.Clear();
            Rewrite(space, name, header with { ExpireAt = 1 }, value);
        }
    }

    /// <summary>Lengthens the claims of a lock by a time in which no owner could renew them: <see cref="LockValue.Extend"/>.</summary>
    public void Extend(Space space, ReadOnlySpan<byte> name, long by)
    {
        _value.Clear();
        if (by <= 0 || !IsLock(space, name) || !state.Read(space, name, _value, out var header))
            return;
        var value = LockValue.Read(_value.Span);
        if (value.Extend(by))
            Rewrite(space, name, header, value);
    }

    /// <summary>Stores a lock from <see cref="ReadStored(ReadOnlySpan{byte})"/> whose claims end later. Its revision stays.</summary>
    public void WriteDeadlines(ReadOnlySpan<byte> name, LockValue value)
    {
        _value.Clear();
        if (context.Keys.TryReadStored(name, _value, out var header))
            Rewrite(Users, name, header, value);
    }

    /// <summary>Returns false if the group has no lock. Searches the keys that expire next, and returns true if they are too many.</summary>
    public bool MayHaveLocks(long time)
    {
        using var cursor = new ExpiryCursor();
        cursor.Reset();
        for (var count = 0; state.TryMoveToNextExpiry(time + SearchedTime, cursor); cursor.MovePastRecord())
        {
            if (++count > MaxSearchedKeys || IsLock(cursor.Space, cursor.Key.Span))
                return true;
        }

        return false;
    }

    /// <summary>Removes the waits of a lock that a committed transaction has deleted or changed.</summary>
    public void ForgetWaits(Space space, ReadOnlySpan<byte> name)
    {
        if (!IsLock(space, name))
            return;
        _value.Clear();
        state.Read(space, name, _value, out _);
        _waits.Update(space.Partition, name, [.. LockValue.Read(_value.Span).Waiters.Select(w => w.Owner)], []);
    }

    /// <summary>Returns large buffers to the pool, except that of a lock with many claims.</summary>
    public void Trim()
    {
        _value.ClearAndTrim();
        if (_cached is null)
            _cachedBytes.ClearAndTrim();
    }

    public void Dispose()
    {
        _value.Dispose();
        _cachedBytes.Dispose();
        _leased.Dispose();
        _waits.Dispose();
    }

    /// <summary>Removes expired claims and grants free permits.</summary>
    public void ExpireAndGrant(ReadOnlySpan<byte> name, LockValue value)
    {
        var key = name.ToArray();
        value.ExpireAndGrant(Now, context.Time, context.Revision, claim => EndLease(key, value, claim),
            claim => Granted.Add(HashOfClaim(context.PartitionNumber, key, claim.Owner)));
    }

    /// <summary>
    /// Returns the cached lock if its bytes equal <see cref="_value"/>. The caller may change it; <see cref="Write"/> caches it again.
    /// </summary>
    private LockValue? TakeCached()
    {
        var cached = _cached is not null && _cachedBytes.Span.SequenceEqual(_value.Span) ? _cached : null;
        _cached = null;
        return cached;
    }

    /// <summary>The record's own expiry stays: the next scan finds no expired claim, and sets it anew.</summary>
    private void Rewrite(Space space, ReadOnlySpan<byte> name, in RecordHeader header, LockValue value)
    {
        _value.Clear();
        value.Write(_value);
        context.Records.Rewrite(space, name, header, _value.Span);
    }

    /// <summary>True if a record depends on the lease. <see cref="_leased"/> then points to the first one.</summary>
    private bool TryGetLeased(long mark)
    {
        _leased.MoveTo(mark, Users, []);
        return state.TryMoveToNextExpiry(mark, _leased, inSpace: true);
    }

    /// <summary>Removes records whose lease has ended. Returns false if transactions hold the remaining ones.</summary>
    private bool RemoveLeased(LockValue value)
    {
        // Staged writes have no expiry index yet; after the commit their records are due at once.
        if (context.Staged.IsActive)
            return true;
        var (removed, isDelayed) = (0, false);
        for (var i = value.EndedLeases.Count - 1; i >= 0; i--)
        {
            var isHeld = false;
            for (var isThere = TryGetLeased(value.EndedLeases[i]); isThere;
                isThere = state.TryMoveToNextExpiry(value.EndedLeases[i], _leased, inSpace: true))
            {
                if (removed == MaxRemovedKeys || !context.Meter.HasRoom)
                    return removed > 0;
                if (context.Keys.IsHeldByOther(_leased.Key.Span))
                {
                    // The transaction depends on this key, so it stays until the transaction ends. The lease's other keys do not wait for
                    // it.
                    isHeld = true;
                    context.Meter.CountAccess();
                    _leased.MovePastRecord();
                    continue;
                }

                context.Keys.RemoveStored(_leased.Key.Span);
                removed++;
            }

            if (!isHeld)
                value.EndedLeases.RemoveAt(i);
            isDelayed |= isHeld;
        }

        return !isDelayed;
    }
}
