using FASTER.core;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Tests.Harness.Store;

/// <summary>Looks keys up as versions below feature level 6 do: from the hash index along the chains in the log.</summary>
public static class EarlierVersion
{
    /// <summary>Checks that such a version would find the live record of each key in the log, and no removed one. No write may run.</summary>
    public static void AssertFindsSameRecords(FasterStateStore store)
    {
        var index = new HashIndex((FasterKV<SpanByte, SpanByte>)FasterInternals.Get(store, "_kv")!, keys: 0);
        Dictionary<long, (byte[] Key, RecordInfo Info)> log = [];
        using (var scan = store.Scan(store.TailAddress - store.LogBytes, store.TailAddress))
        {
            while (scan.MoveNext(out var info))
                log.Add(scan.Address, (scan.Key.ToArray(), info));
        }

        foreach (var (stored, _) in log.Values)
        {
            if (!store.Spaces.TryGetValue(Incarnation.Read(stored), out var space))
                continue;
            var key = stored.AsSpan(Incarnation.Size);
            var address = index.Find(index.HashOf(space.Incarnation, key));
            while (log.TryGetValue(address, out var other) && !other.Key.AsSpan().SequenceEqual(stored))
                address = other.Info.PreviousAddress;
            var isFound = log.TryGetValue(address, out var record) && !record.Info.Tombstone && !space.Removed.Contains(key, address);
            Expect.Equal(space.Keys.TryGet(key, out var entry) ? entry.Address : 0, isFound ? address : 0);
        }
    }
}
