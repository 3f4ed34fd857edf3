using System.Runtime.CompilerServices;
using RaftKv.Engine.State.Streams;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Collections;

/// <summary>Reads the entries of a stream without end. The entries come from queries; a watch of the key only says when to ask again.</summary>
/// <remarks>
/// Invariant: the follower waits only after a query that began after its watch of the key, so it misses no change (<c>StreamWatchTests</c>).
/// </remarks>
internal sealed class StreamFollower(TenantClient client, byte[] key, CancellationToken cancellationToken) : IAsyncDisposable
{
    private IAsyncEnumerator<ChangeBatch>? _changes;

    // True if the last wait has ended because changes are missing, as they are after a restore.
    private bool _hasLostChanges;

    /// <summary>Lists the entries behind an id. Without one, it begins at the first present entry, or behind the last one.</summary>
    /// <exception cref="HistoryCompactedException">The next entry was trimmed.</exception>
    public static async IAsyncEnumerable<(StreamId Id, byte[] Fields)> FollowAsync(
        TenantClient client, byte[] key, StreamId? after, bool onlyNew, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var follower = new StreamFollower(client, key, cancellationToken);
        await using var disposal = follower.ConfigureAwait(false);
        for (StreamHead? known = null; ;)
        {
            var query = StreamQueries.Page(key, after ?? (onlyNew ? StreamId.Max : default), StreamId.Max);
            var answer = await client.QueryAsync(key, query, default, cancellationToken).ConfigureAwait(false);
            var head = StreamQueries.ReadHead(answer);
            // A missing key keeps the place, because RENAME can bring the stream back.
            if (known is null || answer.Revision != 0)
            {
                (var before, known) = (known, head);
                if (before is not null && head.Identity != before.Value.Identity)
                {
                    // The ids of a new stream under the same key can be smaller. A restored one was trimmed before it came here.
                    after = follower._hasLostChanges ? head.MaxTrimmedId : default;
                    continue;
                }

                // The next entries get the ids behind the last one, also after XSETID has lowered it.
                if (after > head.LastId && head.LastId != before?.LastId)
                    after = head.LastId;
            }

            after ??= onlyNew ? head.LastId : head.MaxTrimmedId;
            if (head.MaxTrimmedId > after.Value)
                throw Trimmed(key, after.Value, head.MaxTrimmedId);
            foreach (var entry in StreamQueries.ReadEntries(answer))
            {
                cancellationToken.ThrowIfCancellationRequested();
                after = entry.Id;
                yield return entry;
            }

            if (!answer.HasMore)
                await follower.WaitAsync(answer.Revision).ConfigureAwait(false);
        }
    }

    public ValueTask DisposeAsync() => _changes?.DisposeAsync() ?? default;

    private static HistoryCompactedException Trimmed(byte[] key, StreamId after, StreamId lastTrimmed) => new(
        $"Stream '{Engine.PrintableText.OfKey(key)}' was trimmed up to entry {lastTrimmed}, but the reader is at {after}. "
        + "To go on without the lost entries, pass FirstAvailable as the id.",
        lastTrimmed.ToString());

    /// <summary>Returns when the key may have changed since a revision. That is at once if the watch of the key has only just begun.</summary>
    private async ValueTask WaitAsync(ulong revision)
    {
        _hasLostChanges = false;
        try
        {
            while (_changes is not null && await _changes.MoveNextAsync().ConfigureAwait(false))
            {
                if (_changes.Current.Changes.Any(change => change.Entry is not { } entry || entry.Revision > revision))
                    return;
            }
        }
        catch (HistoryCompactedException)
        {
            // A slow reader has lost changes of the key. The stream may still have their entries.
            _hasLostChanges = true;
        }

        await DisposeAsync().ConfigureAwait(false);
        _changes = client.WatchWithMemoryAsync(key, new WatchOptions { IsKey = true }, null, cancellationToken).GetAsyncEnumerator(cancellationToken);
        await _changes.MoveNextAsync().ConfigureAwait(false);
    }
}
