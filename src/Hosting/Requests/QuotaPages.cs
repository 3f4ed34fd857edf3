namespace RaftKv.Hosting.Requests;

/// <summary>Makes work of several pages slow down at the quota of operations. Only its first page is refused.</summary>
/// <remarks>Invariant: a later page counts in the quota like any request (<c>QuotaPacingTests</c>).</remarks>
internal static class QuotaPages
{
    /// <summary>About the operations of the costliest page, a write of an import.</summary>
    private const double PageOperations = 2_048;

    /// <summary>A quota saves the operations of a second, so a shorter pause wastes none.</summary>
    private static readonly TimeSpan LongestPause = TimeSpan.FromMilliseconds(500);

    /// <summary>Sends the request for a page.</summary>
    /// <param name="client">The tenant's client.</param>
    /// <param name="isLater">True to wait for the quota.</param>
    /// <param name="send">Sends the request. It is called again after each refusal.</param>
    /// <param name="limit">Time after which a refusal is thrown. With null, the page goes on as debt after the client's timeout, or after the
    /// present debt if that is longer: at a small quota, one long page outlasts the usual timeout.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public static async ValueTask<T> SendPageAsync<T>(
        this TenantClient client, bool isLater, Func<ValueTask<T>> send, TimeSpan? limit, CancellationToken cancellationToken)
    {
        if (!isLater || client.Admission is not null || QuotaAdmission.Overdue is not null)
            return await send().ConfigureAwait(false);
        var clock = client.Clock;
        var began = clock.GetTimestamp();
        var longest = limit / 4 is { } part && part < LongestPause ? part : LongestPause;
        // The other half stays for the tenant's other calls, which do not wait.
        var pause = client.Limiter?.TimeUntilHalfFull ?? TimeSpan.Zero;
        var patience = pause > client.Timeout ? pause : client.Timeout;
        do
        {
            if (pause > TimeSpan.Zero)
                await clock.DelayAsync(pause < longest ? pause : longest, cancellationToken).ConfigureAwait(false);
            try
            {
                return await send().ConfigureAwait(false);
            }
            catch (QuotaExceededException e) when (
                Obstacles.Of(e) == Obstacle.Throttled && (limit is null || clock.GetElapsedTime(began) + longest < limit))
            {
                pause = (LongestPause / 2) + ClientClock.Jitter(LongestPause / 2);
            }
        }
        while (limit is not null || clock.GetElapsedTime(began) + longest < patience);
        return await client.SendOverdueAsync(send, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the tenant's quota of operations; 0 for none. A client without data must ask for it.</summary>
    public static async ValueTask<long> ReadOperationsPerSecondAsync(this TenantClient client, CancellationToken cancellationToken) =>
        (client is { Context.ReadTenant: { } read, Name: { } name }
            ? (await read(client, name, cancellationToken).ConfigureAwait(false))?.MaxOperationsPerSecond
            : client.Limiter?.OperationsPerSecond) ?? 0;

    /// <summary>Debt has a limit, and a tenant's token gets none. The page then waits until the previous one must have been paid for.</summary>
    private static async ValueTask<T> SendOverdueAsync<T>(this TenantClient client, Func<ValueTask<T>> send, CancellationToken cancellationToken)
    {
        var (clock, began) = (client.Clock, client.Clock.GetTimestamp());
        for (long? quota = null; ;)
        {
            try
            {
                return await QuotaAdmission.OverdrawAsync(send).ConfigureAwait(false);
            }
            catch (QuotaExceededException e) when (Obstacles.Of(e) == Obstacle.Throttled)
            {
                quota ??= await client.ReadOperationsPerSecondAsync(cancellationToken).ConfigureAwait(false);
                if (clock.GetElapsedTime(began).TotalSeconds > PageOperations / Math.Max(1, quota.Value))
                    throw;
            }

            await clock.DelayAsync(LongestPause, cancellationToken).ConfigureAwait(false);
        }
    }
}
