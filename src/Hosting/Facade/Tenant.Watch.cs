using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting;

/// <content>Watches.</content>
public sealed partial class Tenant
{
    /// <summary>
    /// Returns the changes of all keys with a prefix, as they happen: <c>await foreach (var batch in
    /// tenant.WatchAsync("orders/"))</c>
    /// </summary>
    /// <remarks>
    /// Each change is returned once, and the changes of a partition are in order, so those of a key are too. The first
    /// batch is empty. It marks the start of the watch: all writes that are acknowledged after it are returned. Later
    /// batches can be empty too. They provide a newer <see cref="ChangeBatch.Position"/>.
    /// <para>A watch continues across changes of leaders and moves of partitions. If the cluster does not answer within
    /// the node's request timeout, the enumeration ends with <see cref="UnavailableException"/>. Start a new one from the
    /// last position.</para>
    /// <para>A slow reader can fall behind as far as the nodes' change history reaches:
    /// <see cref="RaftKvOptions.ChangeHistoryBytes"/>. It delays no writes.</para>
    /// </remarks>
    /// <exception cref="HistoryCompactedException">During the enumeration: the change history no longer reaches back to
    /// the position.</exception>
    /// <exception cref="ArgumentException">The position does not belong to this tenant.</exception>
    public IAsyncEnumerable<ChangeBatch> WatchAsync(
        ReadOnlyMemory<byte> prefix, WatchOptions options = default, CancellationToken cancellationToken = default) =>
        WatchWithMemoryAsync(prefix, options, null, cancellationToken);

    /// <inheritdoc cref="WatchAsync(ReadOnlyMemory{byte}, WatchOptions, CancellationToken)"/>
    public IAsyncEnumerable<ChangeBatch> WatchAsync(
        string prefix = "", WatchOptions options = default, CancellationToken cancellationToken = default) =>
        WatchAsync(StrictText.Encode(prefix, nameof(prefix)), options, cancellationToken);

    /// <summary>Watches keys. The reader gets the memory for long changes before the changes, and does not hold them meanwhile.</summary>
    /// <remarks>
    /// <paramref name="resize"/> waits until the reader has memory for changes of this length in bytes. It is called with 0 when the reader
    /// has left them behind. Null for no limit.
    /// </remarks>
    internal IAsyncEnumerable<ChangeBatch> WatchWithMemoryAsync(
        ReadOnlyMemory<byte> prefix, WatchOptions options, Func<int, CancellationToken, ValueTask>? resize, CancellationToken cancellationToken)
    {
        CheckKey(prefix);
        KeyLayout? from = null;
        ulong[] revisions = [];
        if (options.From is { } position && !WatchPosition.TryParse(position, out from, out revisions))
            throw WatchPosition.Invalid();
        return new GuardedEnumerable<ChangeBatch>(WatchAsync(prefix.ToArray(), options, from, revisions, resize, cancellationToken));
    }

    private async IAsyncEnumerable<ChangeBatch> WatchAsync(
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
            var watch = new ChangeWatch(new Changes(this, prefix, options, resize, stop.Token));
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

    /// <summary>Reads the changes of the tenant's keys through this node.</summary>
    private sealed class Changes(
        Tenant tenant, byte[] prefix, WatchOptions options, Func<int, CancellationToken, ValueTask>? resize, CancellationToken cancellationToken)
        : IChangeSource
    {
        public long Now => tenant._executor.Now;

        public async ValueTask<KeyLayout> FindLayoutAsync()
        {
            KeyLayout? found;
            while ((found = tenant._keys.Layout) is null)
            {
                // A read of an unknown tenant loads its routes, or throws the reason.
                await tenant.GetAsync(ReadOnlyMemory<byte>.Empty, cancellationToken: cancellationToken).ConfigureAwait(false);
                await tenant.WaitForRoutesAsync(null, cancellationToken).ConfigureAwait(false);
            }

            return found;
        }

        // Only a page with a single long entry exceeds its maximum by much. Before the read, the command's length stands for that of the page.
        public Task<ChangePage> ReadAsync(int index, PartitionCursor cursor, int maxBytes) =>
            ReadAsync(index, cursor, maxBytes, resize is null || maxBytes == 0 ? int.MaxValue : (2 * maxBytes) + prefix.Length);

        /// <summary>Reads a page, and leaves it out if it has more bytes than <paramref name="room"/>.</summary>
        private async Task<ChangePage> ReadAsync(int index, PartitionCursor cursor, int maxBytes, int room)
        {
            var layout = tenant._keys.Layout;
            // The tenant's quota does not count this operation: the node decides how many are sent.
            var operation = PendingOperation<ChangePage>.Rent();
            (operation.Kind, operation.Deadline) = (OperationKind.Read, Now + TenantChecks.Nanoseconds(null, tenant._timeout));
            operation.AddressPartition(tenant._keys, index);
            if (operation.Route.Partition != cursor.Number)
            {
                // The router already has a later layout than the watch.
                operation.Return();
                return ChangePage.Nothing;
            }

            WatchCommand.Encode(operation.Command, cursor.Revision, (uint)maxBytes, options.IsKey, prefix);
            var length = 0;
            operation.HasRoomFor = room == int.MaxValue ? null : bytes => (length = bytes) <= room;
            var page = await operation.RunAsync(tenant._executor, o => tenant.ReadChanges(o, options.HasEvents), cancellationToken)
                .ConfigureAwait(false);
            if (length > room)
                return page with { ReadWithMemory = () => ReadLongAsync(index, new(cursor.Number, page.Through), maxBytes, length) };
            if (ReferenceEquals(page, ChangePage.Nothing))
                await tenant.WaitForRoutesAsync(layout, cancellationToken).ConfigureAwait(false);
            return page;
        }

        /// <summary>Waits for the memory of a page and reads it. If the page has grown, it is left out again.</summary>
        private async Task<ChangePage> ReadLongAsync(int index, PartitionCursor cursor, int maxBytes, int length)
        {
            await resize!(length, cancellationToken).ConfigureAwait(false);
            return await ReadAsync(index, cursor, maxBytes, length).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Waits for the routes that an answered request has loaded. The router publishes them after it has sent or ended the waiting requests, so
    /// an answer can come first. Returns the failure of a look-up, which the caller's next request would also throw.
    /// </summary>
    /// <param name="before">The layout before the request.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    private async ValueTask<(string Reason, bool HasNoTenant)?> WaitForRoutesAsync(KeyLayout? before, CancellationToken cancellationToken)
    {
        if (_keys.Layout != before)
            return null;
        var refreshed = new TaskCompletionSource<(string, bool)?>(TaskCreationOptions.RunContinuationsAsynchronously);
        _keys.Refresh(_executor.Now + TenantChecks.Nanoseconds(null, _timeout), refreshed.SetResult);
        // The routes may have been published meanwhile. Then this look-up is a second one, which can wait for a leader.
        return _keys.Layout != before ? null : await refreshed.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    private ChangePage ReadChanges(PendingOperation<ChangePage> operation, bool hasEvents)
    {
        // A read that has waited starts behind the entries without a matching change. The history may drop these soon.
        if (LacksRoom(operation))
            return new ChangePage([], WatchCommand.StartRevisionOf(operation.Command.Span));
        return operation.IsPartitionDivided
            ? ChangePage.Nothing
            : ChangePage.Read(
                ReadResult(operation), (value, header) => ToEntry(operation, value, header.Revision, header.ExpireAt, header.Kind), hasEvents);
    }
}
