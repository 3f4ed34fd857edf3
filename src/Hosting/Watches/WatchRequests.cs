using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Watches;

/// <summary>Starts watches.</summary>
internal static class WatchRequests
{
    /// <summary>Watches keys. The reader gets the memory for long changes before the changes, and does not hold them meanwhile.</summary>
    /// <remarks>
    /// <paramref name="resize"/> waits until the reader has memory for changes of this length in bytes. It is called with 0 when the reader
    /// has left them behind. Null for no limit.
    /// </remarks>
    public static IAsyncEnumerable<ChangeBatch> WatchAsync(
        this TenantClient client,
        ReadOnlyMemory<byte> prefix,
        WatchOptions options,
        Func<int, CancellationToken, ValueTask>? resize,
        CancellationToken cancellationToken)
    {
        client.CheckKey(prefix);
        KeyLayout? from = null;
        ulong[] revisions = [];
        if (options.From is { } position && !WatchPosition.TryParse(position, out from, out revisions))
            throw WatchPosition.Invalid();
        return new GuardedEnumerable<ChangeBatch>(client.FollowAsync(prefix.ToArray(), options, from, revisions, resize, cancellationToken));
    }

    private static async IAsyncEnumerable<ChangeBatch> FollowAsync(
        this TenantClient client,
        byte[] prefix,
        WatchOptions options,
        KeyLayout? from,
        ulong[] revisions,
        Func<int, CancellationToken, ValueTask>? resize,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // Cancels reads under way when the enumeration ends.
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        try
        {
            var watch = new ChangeWatch(new PartitionChanges(client, prefix, options, resize, stop.Token));
            await foreach (var batch in watch.RunAsync(from, revisions).ConfigureAwait(false))
            {
                // An empty batch follows each long page.
                if (resize is not null && batch.Changes.Count == 0)
                    await resize(0, stop.Token).ConfigureAwait(false);
                yield return batch;
            }
        }
        finally
        {
            await stop.CancelAsync().ConfigureAwait(false);
        }
    }
}
