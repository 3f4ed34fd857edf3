using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Decides how long the entries of a record live.</summary>
/// <remarks>Invariant: an entry never expires before its record (<c>RecordSetTests</c>).</remarks>
internal static class EntryLifetime
{
    // Two groups stamp a transaction at different times, and each log time can run 1 % fast or slow.
    private const int DriftDivisor = 40;
    private static readonly TimeSpan Margin = TimeSpan.FromSeconds(30);

    /// <summary>Returns the expiry for the entries of a record that has been read.</summary>
    public static WriteOptions ExpiryOfEntries(this RecordStore store, ReadOnlyMemory<byte> key, Entry? record)
    {
        if (record?.ExpiresAt is not { } end)
            return default;
        var time = store.Client.Executor.TimeOf(store.Client.RouteOf(key.Span).Group);
        var left = end - DateTimeOffset.FromUnixTimeMilliseconds(time.Now == 0 ? store.Client.WallNow : time.ToWall(time.Now));
        return Outlasting(left > TimeSpan.Zero ? left : TimeSpan.Zero);
    }

    /// <summary>Returns the expiry for the entries of a record that is about to be written.</summary>
    public static WriteOptions ExpiryOfEntries(this RecordStore store, TenantTransaction transaction, byte[] key, WriteOptions options)
    {
        if (options.KeepExpiry && transaction.Writes.TryGetValue(key, out var earlier))
            options = earlier.Options;
        return options.KeepExpiry ? store.ExpiryOfEntries(key, transaction.Reads.GetValueOrDefault(key))
            : options.ExpiresAfter is { } time ? Outlasting(time)
            : new WriteOptions { Lease = options.Lease };
    }

    private static WriteOptions Outlasting(TimeSpan time) =>
        time > TimeSpan.MaxValue / 2 ? default : new WriteOptions { ExpiresAfter = time + (time / DriftDivisor) + Margin };
}
