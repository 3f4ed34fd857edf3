using System.Diagnostics.CodeAnalysis;
using DotNext.Threading;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Watches;

/// <summary>
/// Tells the reader of a key when to read it again: the reader alternates between its read and <see cref="WaitAsync"/>. A wait can end without
/// a change. Only <see cref="Wake"/> is thread-safe.
/// </summary>
/// <remarks>
/// Invariant: the reader misses no change. A wait that has to start the watch ends at once, so the reader sleeps only after a read that began
/// after the watch (<c>KeySignalTests</c>).
/// </remarks>
internal sealed class KeySignal(TenantClient client, byte[] key, CancellationToken cancellationToken) : IAsyncDisposable
{
    private readonly CancellationTokenSource _stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);

    [SuppressMessage("Usage", "CA2213", Justification = "The event holds no resource, and a late timer may still set it.")]
    private readonly AsyncAutoResetEvent _wake = new(false);
    private IAsyncEnumerator<ChangeBatch>? _changes;

    // A wait ends with one of the two tasks. The other one serves the next wait.
    private Task<bool>? _nextBatch;
    private Task? _woken;

    /// <summary>True to watch all keys that begin with the key.</summary>
    public bool IsPrefix { get; init; }

    /// <summary>True if the latest wait has ended because changes are no longer known, as after a restore.</summary>
    public bool HasLostChanges { get; private set; }

    /// <summary>Ends the present wait, or else the next one. The reader continues on the thread pool.</summary>
    public void Wake() => _wake.Set();

    /// <summary>Returns when the key may have changed since a revision. After an exception, the next call starts a new watch.</summary>
    public async Task WaitAsync(ulong revision = 0)
    {
        HasLostChanges = false;
        try
        {
            if (_changes is not null)
                await AwaitChangeAsync(_changes, revision).ConfigureAwait(false);
            if (_changes is null)
            {
                var options = new WatchOptions { IsKey = !IsPrefix, SkipsOtherPartitions = !IsPrefix };
                _changes = client.WatchAsync(key, options, null, _stop.Token).GetAsyncEnumerator(_stop.Token);
                await _changes.MoveNextAsync().ConfigureAwait(false);
            }
        }
        catch
        {
            await EndWatchAsync().ConfigureAwait(false);
            // The exception has to name the caller's token.
            cancellationToken.ThrowIfCancellationRequested();
            throw;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await EndWatchAsync().ConfigureAwait(false);
        _stop.Dispose();
    }

    private async Task AwaitChangeAsync(IAsyncEnumerator<ChangeBatch> changes, ulong revision)
    {
        try
        {
            _woken ??= _wake.WaitAsync(CancellationToken.None).AsTask();
            do
            {
                _nextBatch ??= changes.MoveNextAsync().AsTask();
                if (await Task.WhenAny(_nextBatch, _woken).ConfigureAwait(false) == _woken)
                {
                    _woken = null;
                    return;
                }

                await _nextBatch.ConfigureAwait(false);
                _nextBatch = null;
            }
            while (changes.Current.Changes.All(change => change.Entry is { } entry && entry.Revision <= revision));
        }
        catch (HistoryCompactedException)
        {
            HasLostChanges = true;
            await EndWatchAsync().ConfigureAwait(false);
        }
    }

    private async Task EndWatchAsync()
    {
        if (_nextBatch is Task pending)
            await pending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _nextBatch = null;
        if (_changes is not null)
            await _changes.DisposeAsync().ConfigureAwait(false);
        _changes = null;
    }
}
