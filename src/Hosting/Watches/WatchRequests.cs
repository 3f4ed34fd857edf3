using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Watches;

/// <summary>Starts watches.</summary>
internal static class WatchRequests
{
    /// <summary>Watches keys. The reader gets the memory for long changes before the changes, and does not hold them meanwhile.</summary>
    /// <remarks>
    /// has left them behind. Null for no limit.
    /// </remarks>
    public static IAsyncEnumerable<ChangeBatch> WatchWithMemoryAsync(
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
        return new GuardedEnumerable<ChangeBatch>(client.WatchAsync(prefix.ToArray(), options, from, revisions, resize, cancellationToken));
    }

    private static async IAsyncEnumerable<ChangeBatch> WatchAsync(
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
            var watch = new ChangeWatch(new Changes(client, prefix, options, resize, stop.Token));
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

    private static ChangePage ReadChanges(this TenantClient client, PendingOperation<ChangePage> operation, bool hasEvents)
    {
        // A read that has waited starts behind the entries without a matching change. The history may drop these soon.
        if (LacksRoom(operation))
            return new ChangePage([], WatchCommand.StartRevisionOf(operation.Command.Span));
        return operation.IsPartitionDivided
            ? ChangePage.Nothing
            : ChangePage.Read(
                ReadResult(operation), (value, header) => client.ToEntry(operation, value, header.Revision, header.ExpireAt, header.Kind), hasEvents);
    }

    /// <summary>Reads the changes of the tenant's keys through this node.</summary>
    private sealed class Changes(
        TenantClient client, byte[] prefix, WatchOptions options, Func<int, CancellationToken, ValueTask>? resize, CancellationToken cancellationToken)
        : IChangeSource
    {
        public long Now => client.Executor.Now;

        public async ValueTask<KeyLayout> FindLayoutAsync()
        {
            KeyLayout? found;
            while ((found = client.Keys.Layout) is null)
            {
                // A read of an unknown tenant loads its routes, or throws the reason.
                await client.GetAsync(ReadOnlyMemory<byte>.Empty, cancellationToken: cancellationToken).ConfigureAwait(false);
                await client.WaitForRoutesAsync(null, cancellationToken).ConfigureAwait(false);
            }

            return found;
        }

        // Only a page with a single long entry exceeds its maximum by much. Before the read, the command's length stands for that of the page.
        public Task<ChangePage> ReadAsync(int index, PartitionCursor cursor, int maxBytes) =>
            ReadAsync(index, cursor, maxBytes, resize is null || maxBytes == 0 ? int.MaxValue : (2 * maxBytes) + prefix.Length);

        /// <summary>Reads a page, and leaves it out if it has more bytes than <paramref name="room"/>.</summary>
        private async Task<ChangePage> ReadAsync(int index, PartitionCursor cursor, int maxBytes, int room)
        {
            var layout = client.Keys.Layout;
            var operation = client.RentWithoutQuota<ChangePage>(OperationKind.Read);
            operation.AddressPartition(client.Keys, index);
            if (operation.Route.Partition != cursor.Number)
            {
                // The router already has a later layout than the watch.
                operation.Return();
                return ChangePage.Nothing;
            }

            WatchCommand.Encode(operation.Command, cursor.Revision, (uint)maxBytes, options.IsKey, prefix);
            var length = 0;
            operation.HasRoomFor = room == int.MaxValue ? null : bytes => (length = bytes) <= room;
            var page = await client.RunAsync(operation, o => client.ReadChanges(o, options.HasEvents), cancellationToken)
                .ConfigureAwait(false);
            if (length > room)
                return page with { ReadWithMemory = () => ReadLongAsync(index, new(cursor.Number, page.Through), maxBytes, length) };
            if (ReferenceEquals(page, ChangePage.Nothing))
                await client.WaitForRoutesAsync(layout, cancellationToken).ConfigureAwait(false);
            return page;
        }

        /// <summary>Waits for the memory of a page and reads it. If the page has grown, it is left out again.</summary>
        private async Task<ChangePage> ReadLongAsync(int index, PartitionCursor cursor, int maxBytes, int length)
        {
            await resize!(length, cancellationToken).ConfigureAwait(false);
            return await ReadAsync(index, cursor, maxBytes, length).ConfigureAwait(false);
        }
    }
}
