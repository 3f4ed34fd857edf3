using System.Text;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>The key indexes of a recovered store must match its log, although they are filled in another order.</summary>
public class RecoveredRecordsTests
{
    [Theory]
    [InlineData(false, 5_000, 1_000_000)]
    [InlineData(true, 300, 1_000_000)]
    [InlineData(true, 100, 0)]
    public void The_last_record_of_each_key_wins(bool hasWorker, int batchRecords, long expectedKeys)
    {
        using var worker = hasWorker ? new WorkerThread("test") : null;
        var random = new Random(380);
        var usage = new LogUsage(1 << 20);
        var expectedUsage = new LogUsage(1 << 20);
        var spaces = CreateSpaces(usage);
        var expected = CreateSpaces(expectedUsage);
        using var records = new RecoveredRecords(spaces, expectedKeys, batchRecords, _ => { }, worker);
        for (var address = 64L; address < 64 + (8 * 50_000); address += 8)
        {
            // The fourth space was dropped.
            var space = new Incarnation((uint)random.Next(1, 5));
            var key = Stored(space, RandomKey(random));
            var entry = RandomEntry(random, address);
            records.Add(key, entry);
            if (expected.TryGetValue(space, out var live))
                Apply(live, key[Incarnation.Size..], entry);
        }

        records.Finish();
        Assert.Equal(expectedUsage.LiveBytes, usage.LiveBytes);
        Assert.Equal(spaces.Values.Sum(space => space.Keys.Bytes + space.Expiries.Bytes), usage.IndexBytes);
        foreach (var (incarnation, space) in spaces)
        {
            AssertEqual(expected[incarnation], space);
            // The built trees must also grow and shrink like others.
            for (var i = 1; i < 5_000; i++)
            {
                var key = Encoding.Latin1.GetBytes(RandomKey(random));
                var entry = RandomEntry(random, 8 * i);
                Apply(space, key, entry);
                Apply(expected[incarnation], key, entry);
            }

            AssertEqual(expected[incarnation], space);
        }
    }

    [Fact]
    public void Sorting_with_little_memory_merges_sooner()
    {
        static long MeasurePeak(long roomyBytes)
        {
            var (sorter, batch, peak) = (new KeySorter(new SlabPool(), 20_000, roomyBytes), new KeyBatch(200), 0L);
            for (var i = 1; i <= 60_000; i++)
            {
                if (batch.TryAdd(Stored(new Incarnation(1), $"key:{i % 20_000:D12}"), new IndexEntry(8 * i, 1)))
                    continue;
                sorter.Add(batch);
                batch.Clear();
                peak = Math.Max(peak, sorter.Bytes);
            }

            return peak;
        }

        Assert.InRange(MeasurePeak(1), 1, MeasurePeak(0) * 3 / 4);
    }

    [Fact]
    public void Sorting_takes_bounded_memory_however_many_records_are_overwritten()
    {
        const int Keys = 50_000;
        var random = new Random(1);
        var spaces = CreateSpaces(new LogUsage(1 << 20));
        var keys = Enumerable.Range(0, Keys).Select(i => Stored(new Incarnation(1), $"key:{i:D12}")).ToArray();
        var before = GC.GetAllocatedBytesForCurrentThread();
        using var records = new RecoveredRecords(spaces, Keys, 500, _ => { }, null);
        for (var i = 1; i <= 10 * Keys; i++)
            records.Add(keys[random.Next(Keys)], new IndexEntry(8 * i, 1));
        records.Finish();
        var allocated = GC.GetAllocatedBytesForCurrentThread() - before;

        var index = spaces[new Incarnation(1)].Keys.FreezeRoot().Bytes;
        Assert.InRange(index, 15 * Keys, 18 * Keys);
        Assert.InRange(allocated, index, Keys * 60);
    }

    [Fact]
    public void Long_keys_that_were_removed_do_not_pile_up()
    {
        const int Keys = 10_000, Lifetime = 100;
        var space = new Incarnation(1);
        var kept = Enumerable.Range(0, Keys).Select(i => Stored(space, $"key:{i}")).ToArray();
        var removed = Enumerable.Range(0, Keys).Select(i => Stored(space, $"{i}".PadRight(1000))).ToArray();
        var before = GC.GetAllocatedBytesForCurrentThread();
        using var records = new RecoveredRecords(CreateSpaces(new LogUsage(1 << 20)), Keys + Lifetime, 2000, _ => { }, null);
        for (var i = 0; i < Keys; i++)
        {
            records.Add(kept[i], new IndexEntry(64 + (24 * i), 1));
            records.Add(removed[i], new IndexEntry(72 + (24 * i), 1));
            if (i >= Lifetime)
                records.Add(removed[i - Lifetime], new IndexEntry(80 + (24 * i), KeySorter.Removed));
        }

        records.Finish();
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 4 << 20);
    }

    [Fact]
    public void A_failure_of_the_worker_reaches_the_caller()
    {
        using var worker = new WorkerThread("test");
        using var records = new RecoveredRecords(CreateSpaces(new LogUsage(1 << 20)), 1, 16, _ => throw new InsufficientMemoryException(), worker);
        records.Add(Stored(new Incarnation(1), "key"), new IndexEntry(64, 1));
        Assert.Throws<InsufficientMemoryException>(records.Finish);
    }

    private static Dictionary<Incarnation, StoreSpace> CreateSpaces(LogUsage usage) =>
        Enumerable.Range(1, 3).Select(i => new StoreSpace(new Incarnation((uint)i), 1, default, usage)).ToDictionary(space => space.Incarnation);

    private static IndexEntry RandomEntry(Random random, long address) => random.Next(4) == 0
        ? new IndexEntry(address, KeySorter.Removed)
        : new IndexEntry(address, random.Next(100), random.Next(2) * random.Next(1000), (ValueKind)random.Next(16));

    private static void Apply(StoreSpace space, byte[] key, IndexEntry entry)
    {
        if (space.Keys.TryGet(key, out var old) && old.HasExpiry)
            space.RemoveExpiry(old.ExpireAt, key);
        if (entry.ValueLength == KeySorter.Removed)
            space.Remove(key);
        else
            space.Set(key, entry);
        if (entry.HasExpiry)
            space.AddExpiry(entry.ExpireAt, key, entry.ValueLength, entry.Kind);
    }

    private static void AssertEqual(StoreSpace expected, StoreSpace found)
    {
        Assert.Equal(List(expected.Keys), List(found.Keys));
        Assert.Equal(List(expected.Expiries), List(found.Expiries));
        Assert.Equal(expected.DataBytes, found.DataBytes);
        Assert.Equal(expected.CountOfKind(ValueKind.Lock), found.CountOfKind(ValueKind.Lock));
    }

    private static List<string> List(KeyIndex index)
    {
        var found = new List<string>();
        for (var at = index.First(); at.IsValid; at.Next())
            found.Add($"{Convert.ToHexString(at.Key)} {at.Entry} {index.CountBelow(at.Key)}");
        return found;
    }

    /// <summary>
    /// Returns keys with long common prefixes, keys that are prefixes of others, keys that differ in trailing zeros, and keys that are
    /// longer than a leaf.
    /// </summary>
    private static string RandomKey(Random random) => random.Next(4) switch
    {
        0 => $"a-tenant's-long-prefix:{random.Next(2_000):D12}",
        1 => $"a-tenant's-long-prefix:{random.Next(200)}",
        2 when random.Next(10) == 0 => new string((char)random.Next(250, 256), 500 * random.Next(16)),
        2 => new string('\0', random.Next(20)),
        _ => $"k{random.Next(50)}{new string('\0', random.Next(3))}",
    };

    private static byte[] Stored(Incarnation space, string key)
    {
        var stored = new byte[Incarnation.Size + key.Length];
        space.Write(stored);
        Encoding.Latin1.GetBytes(key, stored.AsSpan(Incarnation.Size));
        return stored;
    }
}
