using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Reads the records of a partition that moves to another group, and writes the records of a partition that arrives. Format:
/// <see cref="TransferredRecords"/>.
/// </summary>
internal sealed class RecordTransfer(IGroupState state, RecordWriter records, CommandMeter meter, LockRecords locks)
{
    /// <summary>Maximum number of keys for one command. All replicas must use the same number.</summary>
    public const int MaxKeys = 10_000;

    /// <summary>
    /// Lists keys of a partition in order and then its elements, without reading from disk: all, or only the changed ones. Returns at least one,
    /// then as many as fit <paramref name="maxBytes"/> with their records.
    /// </summary>
    /// <param name="behind">The last one of the previous page; null for the first page.</param>
    /// <returns>True if more follow.</returns>
    public bool ListKeys(uint partition, bool onlyChanged, RecordName? behind, uint maxBytes, List<RecordName> keys, int maxKeys = MaxKeys)
    {
        using var next = new PooledBuffer();
        var bytes = 0L;
        foreach (var isElement in behind is { IsElement: true } ? [true] : (ReadOnlySpan<bool>)[false, true])
        {
            var space = onlyChanged ? ChangesOf(partition, isElement) : new RecordName([], isElement).SpaceIn(partition);
            for (var last = behind?.IsElement == isElement ? behind.Value.Key : null; state.TryGetNextKey(space, last, last is not null, next);)
            {
                if (keys.Count == maxKeys || (keys.Count > 0 && bytes >= maxBytes) || !meter.CountAccess())
                    return true;
                keys.Add(new RecordName(last = next.Span.ToArray(), isElement));
                bytes += next.Length + RecordHeader.Size + Math.Max(0, state.GetValueLength(keys[^1].SpaceIn(partition), next.Span));
            }
        }

        return false;
    }

    /// <summary>Returns the number of a partition's records: its keys, and the elements of its large collections.</summary>
    public long Count(uint partition) => state.Count(new(partition, Keyspace.User)) + state.Count(new(partition, Keyspace.Elements));

    /// <summary>Appends keys in the place of their records, which another thread reads.</summary>
    public static void WriteKeys(IReadOnlyList<RecordName> keys, PooledBuffer into)
    {
        foreach (var (key, isElement) in keys)
            TransferredRecords.WriteRemoved(into, key, isElement);
    }

    /// <summary>
    /// Appends the current records of the keys. Any thread may call it: a record that changes meanwhile is sent again, or the transfer
    /// starts again, so either value is correct.
    /// </summary>
    /// <param name="time">Log time; records that have expired by then count as removed.</param>
    /// <param name="tellsRemoved">True to include keys without a record, because the other group may have an earlier record of them.</param>
    public static void Read(IGroupState state, uint partition, long time, IReadOnlyList<RecordName> keys, bool tellsRemoved, PooledBuffer into)
    {
        using var value = new PooledBuffer();
        using var shifted = new PooledBuffer();
        foreach (var name in keys)
        {
            value.Clear();
            var found = state.Read(name.SpaceIn(partition), name.Key, value, out var header)
                && (header.ExpireAt == 0 || time <= header.ExpireAt || header.Kind == ValueKind.Lock);
            if (!found)
            {
                if (tellsRemoved)
                    TransferredRecords.WriteRemoved(into, name.Key, name.IsElement);
                continue;
            }

            // During a transfer, the deadlines of locks are log times, like expiries.
            shifted.Clear();
            if (header.Kind == ValueKind.Lock)
                LockValue.Shift(value.Span, LeaseClock.Read(state)?.Paused ?? 0, shifted);
            TransferredRecords.Write(into, name.Key, header, header.Kind == ValueKind.Lock ? shifted.Span : value.Span, name.IsElement);
        }
    }

    /// <summary>Replaces the keys in the result of an Export by their current records. Any thread may call it.</summary>
    public static void ReplaceKeysByRecords(IGroupState state, long time, ReadOnlySpan<byte> command, bool tellsRemoved, PooledBuffer result)
    {
        var prepared = new CommandResult(result.Span);
        if (prepared.Status != ResultStatus.Ok)
            return;
        var listed = ExportPage.Read(prepared).Records;
        var keys = ReadKeys(listed);
        result.SetLength(result.Length - listed.Length);
        Read(state, CommandEnvelope.Partition(command), time, keys, tellsRemoved, result);
    }

    /// <summary>
    /// Appends number and digest of the keys' records. Records with a time to live of up to <paramref name="shortLife"/> milliseconds at log
    /// time <paramref name="time"/> do not count.
    /// </summary>
    public void WriteDigest(uint partition, IReadOnlyList<RecordName> keys, long time, long shortLife, PooledBuffer into) =>
        WriteDigest(state, partition, keys, time, shortLife, into);

    /// <summary>Replaces the keys in the result of a Digest by the digest of their records. Any thread may call it.</summary>
    public static void ReplaceKeysByDigest(IGroupState state, ReadOnlySpan<byte> command, PooledBuffer result)
    {
        var prepared = new CommandResult(result.Span);
        if (prepared.Status != ResultStatus.Ok)
            return;
        var reader = new ByteReader(prepared.Body);
        var isRead = reader.TryReadByte(out _) & reader.TryReadBytes(out _);
        var listed = reader.Rest.Length;
        isRead &= reader.TryReadInt64(out var time) & reader.TryReadInt64(out var shortLife);
        Invariant.That(isRead, "the prepared result of a Digest cannot be read");
        var keys = ReadKeys(reader.Rest);
        result.SetLength(result.Length - listed);
        WriteDigest(state, CommandEnvelope.Partition(command), keys, time, shortLife, result);
    }

    /// <summary>True if the bytes have the format that <see cref="Read"/> writes at a feature level.</summary>
    public static bool IsReadable(ReadOnlySpan<byte> bytes, int level)
    {
        var read = new TransferredRecords(bytes);
        while (read.MoveNext())
        {
            // Groups rise one by one, and one that has not risen would not count the key of a large collection.
            if (level < LargeCollections.Level && (read.IsElement || CollectionHead.TryRead(read.Header.Kind, read.Value, out _)))
                return false;
            if (level < ElementRun.Level && read.IsRun)
                return false;
        }

        return read.AtEnd;
    }

    /// <summary>
    /// Writes records that another group has read. That group's log time is <paramref name="timeShift"/> milliseconds behind.
    /// </summary>
    /// <param name="renewsLocks">True if no owner could renew the locks since they were read.</param>
    public void Write(uint partition, long timeShift, ReadOnlySpan<byte> bytes, bool renewsLocks = false)
    {
        var expired = new Space(partition, Keyspace.Changes);
        var anyExpired = state.Count(expired) > 0;
        var read = new TransferredRecords(bytes);
        var users = new Space(partition, Keyspace.User);
        var plain = new NewRecords(bytes);
        records.IsTransfer = true;
        while (read.MoveNext() && meter.CountAccess() && meter.CountWritten(read.Key.Length + (long)read.Value.Length))
        {
            var isPlain = !anyExpired && read is { Exists: true, IsElement: false, Header: { Kind: ValueKind.Bytes, ExpireAt: 0 } };
            if (isPlain && plain.TryAppend(read.Key, read.Header.Revision, read.Value))
                continue;
            WriteAndClear(users, ref plain);
            if (isPlain && plain.TryAppend(read.Key, read.Header.Revision, read.Value))
                continue;
            var space = new Space(partition, read.IsElement ? Keyspace.Elements : Keyspace.User);
            // The sending group reports the key's last change to watchers.
            if (anyExpired && !read.IsElement)
                records.Remove(expired, read.Key, revision: 0);
            if (!read.Exists)
            {
                records.Remove(space, read.Key, revision: 0);
                continue;
            }

            using var shifted = new PooledBuffer();
            if (read.Header.Kind == ValueKind.Lock)
                LockValue.Shift(read.Value, timeShift - locks.EnsureClock().Paused, shifted, renewsLocks ? locks.Now : null);
            var header = read.Header.IsExpiring ? read.Header with { ExpireAt = Math.Max(1, read.Header.ExpireAt + timeShift) } : read.Header;
            records.Write(space, read.Key, header, read.Header.Kind == ValueKind.Lock ? shifted.Span : read.Value);
        }

        WriteAndClear(users, ref plain);
        records.IsTransfer = false;
    }

    /// <summary>
    /// Removes records that have expired in the sending group, according to its latest changes (<see cref="ChangedEntries"/>). After the
    /// release no list of changed keys reports them, and they would expire a second time here.
    /// </summary>
    /// <returns>
    /// False if one entry cannot remove so many. They then expire here, and the changes must not be used. Groups below feature level 3 end
    /// as LimitExceeded instead.
    /// </returns>
    public bool TryRemoveExpired(uint partition, ReadOnlySpan<byte> changes, int level)
    {
        var (users, listed) = (new Space(partition, Keyspace.User), new Space(partition, Keyspace.Changes));
        var expired = new HashSet<byte[]>(BytesComparer.Instance);
        var lookup = expired.GetAlternateLookup<ReadOnlySpan<byte>>();
        for (var entries = new ChangedEntries(changes); entries.MoveNext();)
        {
            for (var keys = new ChangedKeys(entries.Changes); keys.MoveNext();)
            {
                // The last change of a key decides.
                if (keys.Kind == ChangeKind.Expired)
                    lookup.Add(keys.Key);
                else if (expired.Count > 0)
                    lookup.Remove(keys.Key);
            }
        }

        using var removed = new PooledBuffer();
        var count = 0;
        foreach (var key in expired)
        {
            var exists = state.TryGetListed(users, key, out var found);
            // The key may be a lock by now. Locks are not in the change history.
            if (exists && found.IsLock)
                continue;
            // Most keys expired while the partition was copied, and were removed here by the copy.
            if (level >= 3 && !exists && !state.TryGetListed(listed, key, out _))
                continue;
            removed.WriteBytes(key);
            removed.WriteByte(0);
            if (++count > MaxKeys && level >= 3)
                return false;
        }

        Write(partition, timeShift: 0, removed.Span);
        return true;
    }

    /// <summary>
    /// Removes keys up to <paramref name="last"/> from the list of changed keys, unless they changed again after the entry <paramref
    /// name="through"/>.
    /// </summary>
    public void ForgetChanges(uint partition, RecordName last, ulong through)
    {
        ForgetChanges(ChangesOf(partition, isElement: false), last.IsElement ? null : last.Key, through);
        if (last.IsElement)
            ForgetChanges(ChangesOf(partition, isElement: true), last.Key, through);
    }

    private static Space ChangesOf(uint partition, bool isElement) => new(partition, isElement ? Keyspace.ChangedElements : Keyspace.Changes);

    private static List<RecordName> ReadKeys(ReadOnlySpan<byte> written)
    {
        var keys = new List<RecordName>();
        for (var read = new TransferredRecords(written); read.MoveNext();)
            keys.Add(new RecordName(read.Key.ToArray(), read.IsElement));
        return keys;
    }

    private void ForgetChanges(Space changes, byte[]? last, ulong through)
    {
        using var key = new PooledBuffer();
        using var next = new PooledBuffer();
        for (var visited = 0; visited <= MaxKeys && state.TryGetNextKey(changes, key.Span, visited > 0, next)
            && (last is null || next.Span.SequenceCompareTo(last) <= 0) && meter.CountAccess(); visited++)
        {
            key.Clear();
            key.Write(next.Span);
            if (state.TryGetHeader(changes, key.Span, out var header) && header.Revision <= through)
                records.Remove(changes, key.Span, revision: 0);
        }
    }

    private static void WriteDigest(
        IGroupState state, uint partition, IReadOnlyList<RecordName> keys, long time, long shortLife, PooledBuffer into)
    {
        var (count, digest) = (0L, default(ContentDigest));
        using var value = new PooledBuffer();
        foreach (var name in keys)
        {
            value.Clear();
            if (!state.Read(name.SpaceIn(partition), name.Key, value, out var header)
                || (header.IsExpiring && header.ExpireAt - time <= shortLife))
                continue;
            count++;
            digest.Add(name.Key, header, value.Span, time, name.IsElement);
        }

        into.WriteInt64(count);
        BinaryPrimitives.WriteUInt128LittleEndian(into.GetSpan(16), digest.Value);
        into.Advance(16);
    }

    private void WriteAndClear(Space users, ref NewRecords plain)
    {
        if (plain.Count == 0)
            return;
        var added = plain;
        var next = 0;
        if (records.TryKeepNew(users, ref added))
        {
            records.Add(users, added);
            next = added.Count;
        }

        for (; next < plain.Count; next++)
            records.Write(users, plain.KeyAt(next), plain.HeaderAt(next), plain.ValueAt(next));
        plain.Clear();
    }
}
