using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Requests;

/// <summary>Waits for the routes of a tenant.</summary>
internal static class RouteLookup
{
    /// <summary>
    /// Waits for the routes that an answered request has loaded. The router publishes them after it has sent or ended the waiting requests, so
    /// an answer can come first. Returns the failure of a look-up, which the caller's next request would also throw.
    /// </summary>
    public static async ValueTask<(string Reason, bool HasNoTenant)?> WaitForRoutesAsync(
        this TenantClient client, KeyLayout? before, CancellationToken cancellationToken)
    {
        if (client.Keys.Layout != before)
            return null;
        var refreshed = new TaskCompletionSource<(string, bool)?>(TaskCreationOptions.RunContinuationsAsynchronously);
        client.Keys.Refresh(client.Executor.Now + TenantChecks.Nanoseconds(null, client.Timeout), refreshed.SetResult);
        // The routes may have been published meanwhile. Then this look-up is a second one, which can wait for a leader.
        return client.Keys.Layout != before ? null : await refreshed.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Waits until a tenant that was just opened knows its groups, and so their log times.</summary>
    public static async Task AwaitLogTimesAsync(this TenantClient client, CancellationToken cancellationToken)
    {
        if (await client.WaitForRoutesAsync(null, cancellationToken).ConfigureAwait(false) is { HasNoTenant: false } failure)
            throw new UnavailableException(failure.Reason);
    }
}
