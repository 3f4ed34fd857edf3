using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Unicode;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Lists the work queues of a tenant.</summary>
internal static class QueueListing
{
    /// <summary>Pages of keys without a queue after which a page of queues ends, beside one for each partition.</summary>
    private const int MaxEmptyPages = 32;

    /// <summary>The keys of all queues whose names have no tag begin with a brace. The search begins there, and wraps around.</summary>
    private static ReadOnlySpan<byte> FirstQueueKey => "{"u8;

    public static IAsyncEnumerable<QueueDescription> ListQueuesAsync(this TenantClient client, CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<QueueDescription>(
            client.FindQueuesAsync(null, default, cancellationToken)
                .Where(static found => found.Queue is not null).Select(static found => found.Queue!));

    /// <summary>Returns a page of the list, and the key behind which the next one begins. An empty page need not be the last.</summary>
    public static async Task<(List<QueueDescription> Queues, byte[]? Next)> ListQueuesAsync(
        this TenantClient client, byte[]? after, int limit, ScanOptions options, CancellationToken cancellationToken)
    {
        var (queues, emptyPages, bytes) = (new List<QueueDescription>(), 0, 0);
        await foreach (var (key, queue) in client.FindQueuesAsync(after, options, cancellationToken).ConfigureAwait(false))
        {
            if (queue is not null)
                queues.Add(queue);
            else
                emptyPages++;
            bytes += key.Length;
            if (queues.Count == limit || bytes > ScanPage.MaxBytes || emptyPages > MaxEmptyPages + client.Keys.Partitions)
                return (queues, key.ToArray());
        }

        return (queues, null);
    }

    /// <summary>Returns null for a key whose prefix no name leads to.</summary>
    public static QueueDescription? DescribeQueue(ReadOnlySpan<byte> key, QueueCounts counts)
    {
        var prefix = QueueKeys.PrefixOf(key, out _);
        if (!KeyPartitioner.HasTag(prefix) || !Utf8.IsValid(prefix))
            return null;
        return new QueueDescription
        {
            Name = Encoding.UTF8.GetString(prefix is [(byte)'{', .. var tag, (byte)'}'] && !tag.ContainsAny("{}"u8) ? tag : prefix),
            Ready = counts.Ready,
            NotDue = counts.NotDue,
            Dead = counts.Dead,
            OldestWait = TimeSpan.FromMilliseconds(counts.Wait),
        };
    }

    /// <summary>Lists the queues behind a key, and between them the keys at which pages have ended.</summary>
    private static async IAsyncEnumerable<(ReadOnlyMemory<byte> Key, QueueDescription? Queue)> FindQueuesAsync(
        this TenantClient client, byte[]? after, ScanOptions options, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        client = client.Pin();
        var first = FirstQueueKey.ToArray();
        (byte[] From, byte[] End)[] ranges = after is not null && after.AsSpan().SequenceCompareTo(first) < 0
            ? [(after, first)] : [(after ?? first, []), ([], first)];
        foreach (var (from, end) in ranges)
        {
            var scan = new MergedScan(client, options, (operation, page) =>
                QueueListCommand.Encode(operation.Command, client.Executor.TimeOf(operation.Group).Now, page.From.Span, page.IsExclusive, end))
            {
                HasLogTime = true,
                IsLaterPage = from != ranges[0].From,
            };
            await foreach (var entry in scan.RunAsync(from, cancellationToken).ConfigureAwait(false))
            {
                if (after is null || !entry.Key.Span.SequenceEqual(after))
                    yield return (entry.Key, QueueCounts.Read(entry.Entry.Value.Span) is { } counts ? DescribeQueue(entry.Key.Span, counts) : null);
            }
        }
    }
}
