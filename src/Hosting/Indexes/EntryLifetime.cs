using System.Buffers.Binary;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>The expiry of a record's entries.</summary>
/// <param name="Options">Options of their puts.</param>
/// <param name="Mark">Their mark of <see cref="EntryMargin"/>; null if the margin is unknown, or they do not expire.</param>
internal readonly record struct EntryExpiry(WriteOptions Options, uint? Mark = null);

/// <summary>Decides how long the entries of a record live, and what an entry proves about its record. See docs/inside/index-reads.md.</summary>
/// <remarks>Invariant: in one partition a new entry ends with its record, and in several after it (<c>ExpiringRecordTests</c>).</remarks>
internal static class EntryLifetime
{
    private static readonly TimeSpan Margin = TimeSpan.FromMilliseconds(EntryMargin.Least);

    /// <summary>An entry that cannot join its record's lease gets this time to live, so that readers check and remove it.</summary>
    private static readonly TimeSpan BeyondAnyLease = TimeSpan.FromDays(36_500);

    /// <summary>True if records, entries and definitions are in one partition now.</summary>
    public static bool IsInOnePartition(this RecordStore store) => store.Client.Keys.Partitions == 1 || store.Keys.HasTag;

    /// <summary>Returns the expiry for the entries of a record that has been read.</summary>
    public static EntryExpiry ExpiryOfEntries(this RecordStore store, ReadOnlyMemory<byte> key, Entry? record)
    {
        if (record?.ExpiresAt is not { } end)
            return record is { IsLeased: true } ? new(new WriteOptions { ExpiresAfter = BeyondAnyLease }) : default;
        var left = end - store.NowAt(key);
        return Outlasting(left > TimeSpan.Zero ? left : TimeSpan.Zero);
    }

    /// <summary>Returns the expiry for the entries of a record that is about to be written.</summary>
    public static EntryExpiry ExpiryOfEntries(this RecordStore store, TenantTransaction transaction, byte[] key, WriteOptions options)
    {
        if (options.KeepExpiry && transaction.Writes.TryGetValue(key, out var earlier))
            options = earlier.Options;
        return options.KeepExpiry ? store.ExpiryOfEntries(key, transaction.Reads.GetValueOrDefault(key))
            : options.ExpiresAfter is not { } time ? new(new WriteOptions { Lease = options.Lease })
            : !store.IsInOnePartition() || store.Client.Executor.FeatureLevel < EntryMargin.Level ? Outlasting(time)
            : new(new WriteOptions { ExpiresAfter = time }, store.Keys.HasTag ? EntryMargin.ExactUnderTag : EntryMargin.Exact);
    }

    /// <summary>Writes an entry. A mark replaces the first half of the hash in its value.</summary>
    public static void PutEntry(this RecordStore store, TenantTransaction transaction, byte[] key, byte[] value, EntryExpiry expiry)
    {
        if (expiry.Mark is { } mark && store.Client.Executor.FeatureLevel >= EntryMargin.Level)
            BinaryPrimitives.WriteUInt32BigEndian(value, mark);
        transaction.Put(key, value, expiry.Options);
    }

    /// <summary>True if only the second half of an entry's hash is valid.</summary>
    public static bool IsMarked(Entry entry) => ExcessSecondsOf(entry) is not null;

    /// <summary>True if an entry ends too early for its record. A move or a restore converts equal times separately, so they can differ.</summary>
    public static bool EndsBefore(Entry entry, Entry record) => !record.IsLeased
        && (record.ExpiresAt ?? DateTimeOffset.MaxValue) - entry.ExpiresAt > TimeSpan.FromSeconds(2);

    /// <summary>True if a repair should give an entry another expiry.</summary>
    public static bool HasUnfitExpiry(this RecordStore store, Entry entry, Entry record) => record.IsLeased
        ? !entry.IsLeased && entry.ExpiresAt is null
        : entry.ExpiresAt.HasValue != record.ExpiresAt.HasValue || (!store.IsInOnePartition() && entry.ExpiresAt - record.ExpiresAt < Margin / 2)
            || (entry.ExpiresAt - record.ExpiresAt)?.TotalSeconds > ExcessSecondsOf(entry) + 2;

    /// <summary>Returns a test that is true for each entry that can be without its record within a time from now.</summary>
    public static Func<Entry, bool> MayOutliveRecord(this RecordStore store, TimeSpan within)
    {
        // The rounding lets the attempts of a transaction ask for the same records.
        var horizon = 10 * Math.Ceiling((store.NowAt(store.Keys.Definitions).ToUnixTimeSeconds() + within.TotalSeconds + Margin.TotalSeconds) / 10);
        var isTogether = store.IsInOnePartition();
        return entry => entry.ExpiresAt is { } end
            && (ExcessSecondsOf(entry) is not { } excess || (!(excess == 0 && isTogether) && end.ToUnixTimeSeconds() - excess <= horizon));
    }

    private static double? ExcessSecondsOf(Entry entry) => EntryMargin.ExcessSecondsOf(entry.Value.Span);

    private static DateTimeOffset NowAt(this RecordStore store, ReadOnlyMemory<byte> key)
    {
        var time = store.Client.Executor.TimeOf(store.Client.RouteOf(key.Span).Group);
        return DateTimeOffset.FromUnixTimeMilliseconds(time.Now == 0 ? store.Client.WallNow : time.ToWall(time.Now));
    }

    private static EntryExpiry Outlasting(TimeSpan time)
    {
        var margin = EntryMargin.For((long)time.TotalMilliseconds);
        return time > TimeSpan.MaxValue / 2 ? default
            : new(new WriteOptions { ExpiresAfter = time + TimeSpan.FromMilliseconds(margin) }, EntryMargin.MarkOf(margin));
    }
}
