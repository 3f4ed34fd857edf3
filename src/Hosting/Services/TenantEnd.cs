using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>Tells work that outlasts a request when its <see cref="CurrentTenant"/> is gone.</summary>
internal static class TenantEnd
{
    private const long LookupInterval = 5 * TimeSpan.MillisecondsPerSecond;

    /// <summary>Returns true after the drop of the tenant, and false if the first look-up has found no tenant with its name.</summary>
    public static async Task<bool> WaitAsync(CurrentTenant current, CancellationToken cancellationToken)
    {
        var tenant = current.Tenant.Client;
        while (!tenant.Dropped.IsCancellationRequested
            && await tenant.WaitForRoutesAsync(tenant.Keys.Layout, cancellationToken).ConfigureAwait(false) is not { Kind: RefusalKind.NoTenant })
        {
            // Only a node hears of a drop. The look-ups of all waiters come at the same moments, so that they share their reads.
            var pause = tenant.Dropped.CanBeCanceled && !tenant.Context.IsRemote
                ? TimeSpan.FromDays(1) : TimeSpan.FromMilliseconds(LookupInterval - (tenant.WallNow % LookupInterval));
            using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, tenant.Dropped);
            await tenant.Clock.DelayAsync(pause, either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }

        return tenant.Dropped.IsCancellationRequested;
    }
}
