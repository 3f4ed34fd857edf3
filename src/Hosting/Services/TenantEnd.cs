using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>Tells work that outlasts a request when its <see cref="CurrentTenant"/> is gone.</summary>
internal static class TenantEnd
{
    private const long LookupInterval = 5 * TimeSpan.MillisecondsPerSecond;

    /// <summary>
    /// Returns true after the drop of the tenant, or when a restore gives it the data of another one. Returns false if the first look-up has
    /// found no tenant with its name.
    /// </summary>
    public static async Task<bool> WaitAsync(CurrentTenant current, CancellationToken cancellationToken)
    {
        var tenant = current.Tenant.Client;
        CancellationToken takenOver = default;
        while (!HasEnded()
            && await tenant.WaitForRoutesAsync(tenant.Keys.Layout, cancellationToken).ConfigureAwait(false) is not { Kind: RefusalKind.NoTenant })
        {
            if (!takenOver.CanBeCanceled && tenant.Dropped.CanBeCanceled && tenant.Keys.ByName is TenantRouter router)
                takenOver = router.TakenOver;
            // Only a node hears of a change. The look-ups of all waiters come at the same moments, so that they share their reads.
            var pause = tenant.Dropped.CanBeCanceled && !tenant.Context.IsRemote
                ? TimeSpan.FromDays(1) : TimeSpan.FromMilliseconds(LookupInterval - (tenant.WallNow % LookupInterval));
            using var any = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, tenant.Dropped, takenOver);
            await tenant.Clock.DelayAsync(pause, any.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }

        return HasEnded();

        bool HasEnded() => tenant.Dropped.IsCancellationRequested || takenOver.IsCancellationRequested;
    }
}
