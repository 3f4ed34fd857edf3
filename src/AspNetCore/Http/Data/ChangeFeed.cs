using RaftKv.Hosting.Watches;

namespace RaftKv.AspNetCore.Http;

/// <summary>Reads batches of changes for one request, which may end at any moment.</summary>
/// <remarks>Invariant: the watch is disposed only when no read is in progress (ChangeFeedTests).</remarks>
internal sealed class ChangeFeed : IAsyncDisposable
{
    private readonly CancellationTokenSource _end;
    private readonly IAsyncEnumerator<ChangeBatch> _batches;
    private Task _moving = Task.CompletedTask;
    private bool _isDisposed;

    /// <summary>Begins a watch that ends with this feed or with the token.</summary>
    public ChangeFeed(Func<CancellationToken, IAsyncEnumerable<ChangeBatch>> watch, CancellationToken cancellation)
    {
        _end = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        _batches = watch(_end.Token).GetAsyncEnumerator(_end.Token);
    }

    public ChangeBatch Current => _batches.Current;

    /// <summary>Reads the next batch. The feed may be disposed before the task ends.</summary>
    public Task<bool> MoveNextAsync()
    {
        var next = _batches.MoveNextAsync().AsTask();
        _moving = next;
        return next;
    }

    public async ValueTask DisposeAsync()
    {
        if (_isDisposed)
            return;
        _isDisposed = true;
        await _end.CancelAsync();
        await _moving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _batches.DisposeAsync();
        _end.Dispose();
    }
}
