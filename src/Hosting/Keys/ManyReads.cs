using System.Runtime.CompilerServices;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>Reads many plain keys as of one moment: on the calling thread if this node leads their groups, else with one batch.</summary>
/// <remarks>
/// Invariant: local reads count only if no group has applied an entry between its first read and the last read of all (<c>ManyReadTests</c>).
/// </remarks>
internal static class ManyReads
{
    /// <summary>A larger read waits for its tenant's share of a shard, and for memory.</summary>
    private const int MaxLocalKeys = 2_000, MaxLocalBytes = 2 << 20;

    public static ValueTask<IReadOnlyList<Entry?>> GetManyAsync(
        this TenantClient client, IEnumerable<ReadOnlyMemory<byte>> keys, ReadOptions options, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(keys);
        List<ReadOnlyMemory<byte>> all = [.. keys];
        all.ForEach(client.CheckKey);
        if (cancellationToken.IsCancellationRequested)
            return ValueTask.FromCanceled<IReadOnlyList<Entry?>>(cancellationToken);
        if (all.Count == 0)
            return ValueTask.FromResult<IReadOnlyList<Entry?>>([]);
        var operation = client.RentBatch<IReadOnlyList<Entry?>>(TenantChecks.Kind(options.Consistency), options.Timeout, all.Count);
        if (operation.QuotaRefusal is null && client.ReserveResult is null && all.Count <= MaxLocalKeys
            && TryReadLocal(operation, all) is { } entries)
        {
            operation.ReportLocalRead();
            operation.Return();
            return new(entries);
        }

        operation.Result.ClearAndTrim();
        KeyBatches.Encode(operation, all, default, static (into, key) => GetCommand.Encode(into, key.Span));
        return client.RunAsync(operation, ReadEntries, cancellationToken);
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static Entry?[]? TryReadLocal(PendingOperation<IReadOnlyList<Entry?>> operation, List<ReadOnlyMemory<byte>> keys)
    {
        var (client, value, bytes) = (operation.Client, operation.Result, 0);
        var (executor, layout) = (client.Executor, client.Keys.Layout);
        var stamps = new Dictionary<uint, ulong>();
        var entries = new Entry?[keys.Count];
        for (var i = 0; i < entries.Length; i++)
        {
            var route = client.RouteOf(keys[i].Span);
            if (!stamps.TryGetValue(route.Group, out var stamp))
                stamps[route.Group] = stamp = executor.ReadLocalStamp(route.Group);
            value.Clear();
            // The group creates the error for a key that holds no plain value.
            if (stamp == 0 || client.Hides(keys[i].Span)
                || !executor.TryReadLocal(route, keys[i].Span, value, out var found, out var header) || header.Kind != ValueKind.Bytes)
                return null;
            bytes += value.Length;
            if (bytes > MaxLocalBytes || (client.Keys is PinnedRouter pinned && !pinned.TryPinTo(route.Partition)))
                return null;
            if (found)
                entries[i] = client.ToEntry(route.Group, value.Span, header.Revision, header.ExpireAt);
        }

        foreach (var (group, stamp) in stamps)
        {
            if (executor.ReadLocalStamp(group) != stamp)
                return null;
        }

        // Another layout can be that of a later tenant with the same name.
        if (client.Keys.Layout != layout)
            return null;
        client.Limiter?.CountBytes(bytes);
        return entries;
    }

    private static Entry?[] ReadEntries(PendingOperation<IReadOnlyList<Entry?>> operation)
    {
        var results = KeyBatches.ReadResults(operation);
        var entries = new Entry?[results.Count];
        for (var i = 0; results.MoveNext(); i++)
        {
            if (results.Current is { Status: ResultStatus.Ok } record)
                entries[i] = operation.Client.ToEntry(operation.GroupOf(i), record.Value, record.Revision, record.ExpireAt);
        }

        return entries;
    }
}
