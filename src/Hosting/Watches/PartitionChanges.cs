using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Watches;

/// <summary>Reads the changes of a tenant's partitions with its client.</summary>
internal sealed class PartitionChanges(
    TenantClient client, byte[] prefix, WatchOptions options, Func<int, CancellationToken, ValueTask>? resize, CancellationToken cancellationToken)
    : IChangeSource
{
    /// <summary>Length of a page for a reader whose memory counts. Hundreds of them may hold one without an allotment.</summary>
    private const int CountedPageBytes = 32 << 10;

    public long Now => client.Executor.Now;

    public ValueTask<KeyLayout> FindLayoutAsync() => client.FindLayoutAsync(default, cancellationToken);

    // Only a page with a single long entry exceeds its maximum by much. Before the read, the command's length stands for that of the page.
    public Task<ChangePage> ReadAsync(int index, PartitionCursor cursor, int maxBytes) => resize is null || maxBytes == 0
        ? ReadAsync(index, cursor, maxBytes, int.MaxValue)
        : ReadAsync(index, cursor, Math.Min(maxBytes, CountedPageBytes), (2 * Math.Min(maxBytes, CountedPageBytes)) + prefix.Length);

    /// <summary>Reads a page, and leaves it out if it has more bytes than <paramref name="room"/>.</summary>
    private async Task<ChangePage> ReadAsync(int index, PartitionCursor cursor, int maxBytes, int room)
    {
        var layout = client.Keys.Layout;
        // The check below shows that the cursor's partition has not been split before this line.
        var isSkipped = options.SkipsOtherPartitions && client.RouteOf(prefix).Partition != cursor.Number;
        var operation = client.RentWithoutQuota<ChangePage>(OperationKind.Read);
        operation.AddressPartition(client.Keys, index);
        if (operation.Route.Partition != cursor.Number)
        {
            // The router already has a later layout than the watch.
            operation.Return();
            return ChangePage.Nothing;
        }

        if (isSkipped)
        {
            operation.Return();
            // No split brings the key here. So any revision will do, and a change never comes.
            return cursor.Revision == 0 ? new ChangePage([], 1) : await new TaskCompletionSource<ChangePage>().Task.ConfigureAwait(false);
        }

        WatchCommand.Encode(operation.Command, cursor.Revision, (uint)maxBytes, options.IsKey, prefix);
        var length = 0;
        operation.HasRoomFor = room == int.MaxValue ? null : bytes => (length = bytes) <= room;
        var page = await client.RunAsync(operation, ReadChanges, cancellationToken).ConfigureAwait(false);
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

    private ChangePage ReadChanges(PendingOperation<ChangePage> operation)
    {
        // A read that has waited starts behind the entries without a matching change. The history may drop these soon.
        if (LacksRoom(operation))
            return new ChangePage([], WatchCommand.StartRevisionOf(operation.Command.Span));
        return operation.IsPartitionDivided
            ? ChangePage.Nothing
            : ChangePage.Read(
                ReadResult(operation),
                (value, header) => client.ToEntry(operation, value, header.Revision, header.ExpireAt, header.Kind),
                options.HasEvents);
    }
}
