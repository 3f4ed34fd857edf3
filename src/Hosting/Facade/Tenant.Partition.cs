using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Scans of one partition.</content>
public sealed partial class Tenant
{
    /// <summary>
    /// Lists the keys of a range that are in the same partition as <paramref name="key"/>, in byte order. These keys share their part of the
    /// tenant's quota.
    /// </summary>
    /// <remarks>Each page is a consistent read. If the partition is divided, the scan continues in the half of the key.</remarks>
    /// <param name="key">Selects the partition. The key need not exist.</param>
    /// <param name="from">First key of the range, inclusive.</param>
    /// <param name="end">End of the range, exclusive. Empty for no end.</param>
    /// <param name="options">Options of the scan.</param>
    /// <param name="cancellationToken">Ends the scan.</param>
    public IAsyncEnumerable<KeyEntry> ScanPartitionAsync(
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte> from,
        ReadOnlyMemory<byte> end,
        ScanOptions options = default,
        CancellationToken cancellationToken = default)
    {
        CheckKey(key);
        CheckKey(from);
        CheckKey(end);
        return new GuardedEnumerable<KeyEntry>(ReadPartitionAsync(key.ToArray(), from.ToArray(), end.ToArray(), options, cancellationToken));
    }

    /// <summary>
    /// Returns a random sample of the keys with plain values in some ranges of a key's partition, without the values. It is empty only if there
    /// are none. Below feature level 4, and if the sample meets only other keys, it has the keys that follow the given one.
    /// </summary>
    internal async Task<List<KeyEntry>> SamplePartitionAsync(
        byte[] key, (byte[] From, byte[] End)[] ranges, byte count, CancellationToken cancellationToken)
    {
        if (_executor.FeatureLevel >= FeatureLevel.Of(CommandKind.SampleKeys))
        {
            var operation = Rent<Page>(key, OperationKind.Read, null);
            SampleKeysCommand.Encode(operation.Command, (uint)RandomNumberGenerator.GetInt32(int.MaxValue), count, ranges);
            var drawn = (await operation.RunAsync(_executor, _readPage, cancellationToken).ConfigureAwait(false)).Entries.FindAll(IsValue);
            if (drawn.Count > 0)
                return drawn;
        }

        var (sample, options) = (new List<KeyEntry>(), new ScanOptions { KeysOnly = true, PageSize = count });
        var fromKey = ranges.Select(r => (From: IsBefore(r.From, key) ? key : r.From, r.End))
            .Concat(ranges.Select(r => (r.From, End: IsBefore(key, r.End) ? key : r.End)));
        foreach (var (from, end) in fromKey.Where(r => IsBefore(r.From, r.End)))
        {
            await foreach (var entry in ReadPartitionAsync(key, from, end, options, cancellationToken).ConfigureAwait(false))
            {
                if (IsValue(entry))
                    sample.Add(entry);
                if (sample.Count == count)
                    return sample;
            }
        }

        return sample;

        static bool IsBefore(byte[] one, byte[] other) => one.AsSpan().SequenceCompareTo(other) < 0;

        static bool IsValue(KeyEntry entry) => entry.Entry.Kind == KeyKind.Value;
    }

    private async IAsyncEnumerable<KeyEntry> ReadPartitionAsync(
        byte[] key, byte[] from, byte[] end, ScanOptions options, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var count = (uint)(options.PageSize == 0 ? ScanOptions.DefaultPageSize : options.PageSize);
        for (var (page, isExclusive) = (new Page([], from, true), false); page.HasMore; isExclusive = true)
        {
            // A request that is addressed by a key follows it through moves and divisions.
            var operation = Rent<Page>(key, TenantChecks.Kind(options.Consistency), options.Timeout);
            ScanCommand.Encode(operation.Command, [], page.Cursor.Span, isExclusive, end, count, PageBytes, options.KeysOnly);
            page = await operation.RunAsync(_executor, _readPage, cancellationToken).ConfigureAwait(false);
            foreach (var entry in page.Entries.Where(options.Includes))
                yield return entry;
        }
    }
}
