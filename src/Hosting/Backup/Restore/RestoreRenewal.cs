using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Renews the record of a restore, so that the leader of the meta group knows that it continues.</summary>
internal sealed class RestoreRenewal : IAsyncDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(3);

    private readonly CancellationTokenSource _ended;

    // A cancelled delay would continue on the thread pool.
    private readonly TaskCompletionSource _stopping = new();
    private readonly Task _renewing;

    public RestoreRenewal(TenantDirectory tenants, BegunRestore restore, TimeProvider clock, CancellationToken cancellationToken)
    {
        _ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        Token = _ended.Token;
        _renewing = RenewAsync(tenants, restore, clock);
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

    private async Task RenewAsync(TenantDirectory tenants, BegunRestore restore, TimeProvider clock)
    {
        var revision = restore.Order;
        while (await Task.WhenAny(_stopping.Task, Task.Delay(Interval, clock, CancellationToken.None)).ConfigureAwait(false) != _stopping.Task)
        {
            try
            {
                revision = await tenants.RenewRestoreAsync(restore.Note, revision, CancellationToken.None).ConfigureAwait(false);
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
