using System.Collections.Concurrent;
using RaftKv.Hosting;

namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>Transactions on adjacent ranges of keys. Each one scans a range that no other is using, adds a key, and removes the oldest.</summary>
internal sealed class DisjointRanges(Tenant tenant, int ranges)
{
    private const int KeysInRange = 10;

    private readonly ConcurrentQueue<(string Prefix, int Added)> _free = new(Enumerable.Range(0, ranges).Select(i => ($"range/{i:D3}/", 0)));
    private long _repeats;

    /// <summary>Number of times that a delegate has run again.</summary>
    public long Repeats => _repeats;

    public async ValueTask TransactAsync()
    {
        if (!_free.TryDequeue(out var range))
            throw new InvalidOperationException("there are more callers than ranges");
        var runs = 0;
        await tenant.TransactAsync(async transaction =>
        {
            runs++;
            var keys = await transaction.ScanAsync(KeyRange.Prefix(range.Prefix)).ToListAsync();
            if (keys.Count != Math.Min(range.Added, KeysInRange))
                throw new InvalidDataException($"{range.Prefix} has {keys.Count} keys after {range.Added} transactions");
            if (keys.Count == KeysInRange)
                transaction.Delete(keys[0].Key);
            transaction.Put($"{range.Prefix}{range.Added:D9}", "taken");
        });
        Interlocked.Add(ref _repeats, runs - 1);
        _free.Enqueue((range.Prefix, range.Added + 1));
    }
}
