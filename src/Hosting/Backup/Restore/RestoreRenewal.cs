using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Backup;

/// <summary>Renews the record of a restore, so that the leader of the meta group knows that it continues.</summary>
internal sealed class RestoreRenewal : IAsyncDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(3);

    private readonly CancellationTokenSource _ended;

    // A cancelled delay would continue on the thread pool.
    private readonly TaskCompletionSource _stopping = new();
    private readonly Task _renewing;

    public RestoreRenewal(
        RestoreRecords records, BegunRestore restore, RestoreReporter reporter, ClientClock clock, CancellationToken cancellationToken)
    {
        _ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        Token = _ended.Token;
        _renewing = RenewAsync(records, restore, reporter, clock);
    }

    /// <summary>Fires if the caller cancels the restore, or if the cluster has ended it.</summary>
    public CancellationToken Token { get; }

    /// <summary>True if the cluster has ended the restore.</summary>
    public bool IsLost { get; private set; }

    /// <summary>Stops the renewal. The last one may still take effect if it got no answer.</summary>
    public Task StopAsync()
    {
        _stopping.TrySetResult();
        return _renewing;
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync().ConfigureAwait(false);
        _ended.Dispose();
    }

    private void End()
    {
        IsLost = true;
        _ended.Cancel();
    }

    private async Task RenewAsync(RestoreRecords records, BegunRestore restore, RestoreReporter reporter, ClientClock clock)
    {
        var revision = restore.Order;
        while (await Task.WhenAny(_stopping.Task, clock.DelayAsync(Interval, CancellationToken.None)).ConfigureAwait(false) != _stopping.Task)
        {
            try
            {
                var note = restore.Note with { Progress = reporter.Latest.Summarize() };
                revision = await records.RenewRestoreAsync(note, revision, CancellationToken.None).ConfigureAwait(false);
            }
            catch (RaftKvException)
            {
                // The meta group has no leader, or did not answer. The next renewal finds out.
                continue;
            }

            if (revision != 0)
                continue;
            End();
            return;
        }
    }
}
