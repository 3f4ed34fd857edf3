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

    /// <summary>Maximum number of pauses that a list keeps in memory. A tenant with more needs a read for each listed queue.</summary>
    private const int MaxKeptPauses = 100;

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
    public static QueueDescription? DescribeQueue(ReadOnlySpan<byte> key, QueueCounts counts, bool isPaused = false)
    {
        var prefix = QueueKeys.PrefixOf(key, out _);
        if (!KeyPartitioner.HasTag(prefix) || !Utf8.IsValid(prefix))
            return null;
        return new QueueDescription
        {
            Name = StoredQueue.NameOf(Encoding.UTF8.GetString(prefix)),
            IsPaused = isPaused,
            Ready = counts.Ready,
            NotDue = counts.NotDue,
            Dead = counts.Dead,
            OldestWait = TimeSpan.FromMilliseconds(counts.Wait),
        };
    }

    /// <summary>Lists the queues behind a key, and between them the keys at which pages have ended.</summary>
    /// <remarks>A paused queue without messages has only the key of its pause, so it is listed at the place of that key.</remarks>
    private static async IAsyncEnumerable<(ReadOnlyMemory<byte> Key, QueueDescription? Queue)> FindQueuesAsync(
        this TenantClient client, byte[]? after, ScanOptions options, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        client = client.Pin();
        var kept = await client.ScanPauses([], options, cancellationToken).Take(MaxKeptPauses + 1).ToListAsync(cancellationToken)
            .ConfigureAwait(false);
        var (paused, hasAllPauses) = (kept.Select(PrefixOfPause).ToHashSet(), kept.Count <= MaxKeptPauses);
        var first = FirstQueueKey.ToArray();
        (byte[] From, byte[] End)[] ranges = after is not null && after.AsSpan().SequenceCompareTo(first) < 0
            ? [(after, first)] : [(after ?? first, []), ([], first)];
        foreach (var (from, end) in ranges)
        {
            var scan = new MergedScan(client, options, (operation, page) =>
                QueueListCommand.Encode(operation.Command, client.Executor.TimeOf(operation.Group).Now, page.From.Span, page.IsExclusive, end))
            {
                HasLogTime = true,
                IsLaterPage = true,
            };
            var pauses = end.Length > 0 ? AsyncEnumerable.Empty<byte[]>()
                : hasAllPauses ? kept.ToAsyncEnumerable() : client.ScanPauses(from, options, cancellationToken);
            var ahead = pauses.Where(key => key.AsSpan().SequenceCompareTo(from) > 0).GetAsyncEnumerator(cancellationToken);
            await using var disposal = ahead.ConfigureAwait(false);
            var hasPause = await ahead.MoveNextAsync().ConfigureAwait(false);
            await foreach (var entry in scan.RunAsync(from, cancellationToken).ConfigureAwait(false))
            {
                while (hasPause && ahead.Current.AsSpan().SequenceCompareTo(entry.Key.Span) <= 0)
                {
                    yield return (ahead.Current, await client.DescribeIfEmptyAsync(ahead.Current, options, cancellationToken).ConfigureAwait(false));
                    hasPause = await ahead.MoveNextAsync().ConfigureAwait(false);
                }

                if (after is not null && entry.Key.Span.SequenceEqual(after))
                    continue;
                var counts = QueueCounts.Read(entry.Entry.Value.Span);
                var isPaused = counts is not null && await IsPausedAsync(entry.Key).ConfigureAwait(false);
                yield return (entry.Key, counts is null ? null : DescribeQueue(entry.Key.Span, counts.Value, isPaused));
            }

            for (; hasPause; hasPause = await ahead.MoveNextAsync().ConfigureAwait(false))
                yield return (ahead.Current, await client.DescribeIfEmptyAsync(ahead.Current, options, cancellationToken).ConfigureAwait(false));
        }

        async ValueTask<bool> IsPausedAsync(ReadOnlyMemory<byte> dueKey)
        {
            var prefix = Encoding.UTF8.GetString(QueueKeys.PrefixOf(dueKey.Span, out _));
            if (hasAllPauses)
                return paused.Contains(prefix);
            var (key, read) = (Encoding.UTF8.GetBytes(QueuePause.KeyPrefix + prefix), new ReadOptions { Consistency = options.Consistency });
            try
            {
                return await client.SendPageAsync(
                    isLater: true,
                    async () => await client.GetAsync(key, read, cancellationToken).ConfigureAwait(false) is not null,
                    null,
                    cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (e is WrongValueException or TooLongException)
            {
                // A key of another kind stops the workers too.
                return e is WrongValueException;
            }
        }
    }

    /// <summary>Returns the keys of the tenant's pauses in their order, from a key on.</summary>
    private static IAsyncEnumerable<byte[]> ScanPauses(
        this TenantClient client, byte[] from, ScanOptions options, CancellationToken cancellationToken) =>
        client.Scan(
                Encoding.UTF8.GetBytes(QueuePause.KeyPrefix), from, default, options with { KeysOnly = true, PageSize = MaxKeptPauses + 1 },
                cancellationToken)
            .Where(static entry => KeyPartitioner.HasTag(entry.Key.Span) && Utf8.IsValid(entry.Key.Span))
            .Select(static entry => entry.Key.ToArray());

    private static string PrefixOfPause(byte[] key) => Encoding.UTF8.GetString(key.AsSpan(QueuePause.KeyPrefix.Length));

    /// <summary>Returns null if the queue of a pause has messages or dead letters, or if its keys are no queue's.</summary>
    private static async Task<QueueDescription?> DescribeIfEmptyAsync(
        this TenantClient client, byte[] pause, ScanOptions options, CancellationToken cancellationToken)
    {
        var (queue, read) = (new StoredQueue(client, PrefixOfPause(pause), new()), new ReadOptions { Consistency = options.Consistency });
        try
        {
            return await IsEmptyAsync(queue).ConfigureAwait(false) && await IsEmptyAsync(queue.DeadLetters).ConfigureAwait(false)
                ? new QueueDescription { Name = queue.Name, IsPaused = true } : null;
        }
        catch (Exception e) when (e is WrongValueException or TooLongException)
        {
            return null;
        }

        async Task<bool> IsEmptyAsync(StoredQueue part) =>
            await client.SendPageAsync(isLater: true, () => part.CountAsync(read, cancellationToken), null, cancellationToken)
                .ConfigureAwait(false) == 0;
    }
}
