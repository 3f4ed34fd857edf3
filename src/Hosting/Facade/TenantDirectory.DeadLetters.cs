using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Collections;

namespace RaftKv.Hosting.Tenants;

/// <content>The dead letters of all tenants.</content>
public sealed partial class TenantDirectory
{
    private const int RetriesAtATime = 16;

    /// <summary>Time that a tenant gets in a page. With the time of the page, it stays below the 20 s of an HTTP request.</summary>
    private static readonly TimeSpan RetryTimeOfTenant = TimeSpan.FromSeconds(10);

    /// <summary>Puts the dead letters of a queue back in all tenants, as <see cref="TenantQueue{T}.RetryDeadLettersAsync(CancellationToken)"/> does.
    /// </summary>
    /// <remarks>A tenant that is unavailable or refuses the call does not stop the others. The result names it.</remarks>
    /// <param name="queue">Name of the queue in each tenant.</param>
    /// <param name="cancellationToken">Ends the call. The dead letters that have moved stay in their queues.</param>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    /// <exception cref="UnavailableException">The tenants cannot be listed.</exception>
    public Task<RetriedDeadLetters> RetryDeadLettersAsync(string queue, CancellationToken cancellationToken = default) => AuditTrail.RecordAsync(
        Open(TenantRecord.Default).Queue(queue).Stored.Node.Audit, AuditTrail.RetryDeadLettersOfTenants, $"all of queue {queue} of all tenants",
        async () => (await RetryDeadLettersAsync(queue, "", TimeSpan.MaxValue, cancellationToken).ConfigureAwait(false)).Result);

    /// <summary>Serves the tenants whose names follow <paramref name="after"/>, and begins no further ones after a time.</summary>
    /// <remarks>Unless the time is <see cref="TimeSpan.MaxValue"/>, a tenant fails after <see cref="RetryTimeOfTenant"/>.</remarks>
    /// <returns>The name of the last tenant that was served, if others follow.</returns>
    internal async Task<(RetriedDeadLetters Result, string? Next)> RetryDeadLettersAsync(
        string queue, string after, TimeSpan time, CancellationToken cancellationToken)
    {
        var began = Context.Clock.GetTimestamp();
        var names = await Parts.Descriptions.ListNamesAsync(cancellationToken).ConfigureAwait(false);
        var waiting = names.Where(name => string.CompareOrdinal(name, after) > 0).Order(StringComparer.Ordinal).ToList();
        var (count, failures, next) = (0L, new SortedDictionary<string, RaftKvException>(StringComparer.Ordinal), default(string));
        foreach (var some in waiting.Chunk(RetriesAtATime))
        {
            foreach (var (name, moved, failure) in await Task.WhenAll(some.Select(RetryAsync)).ConfigureAwait(false))
            {
                count += moved;
                if (failure is not null)
                    failures.Add(name, failure);
            }

            if (some[^1] != waiting[^1] && Context.Clock.GetElapsedTime(began) >= time)
            {
                next = some[^1];
                break;
            }
        }

        return (new RetriedDeadLetters { Count = count, Failures = failures }, next);

        async Task<(string Name, long Moved, RaftKvException? Failure)> RetryAsync(string name)
        {
            var moved = 0L;
            using var timer = new CancellationTokenSource(time == TimeSpan.MaxValue ? Timeout.InfiniteTimeSpan : RetryTimeOfTenant, Context.Clock);
            using var late = CancellationTokenSource.CreateLinkedTokenSource(timer.Token, cancellationToken);
            try
            {
                return (name, await Open(name).Queue(queue).RetryDeadLettersAsync(n => moved = n, late.Token).ConfigureAwait(false), null);
            }
            catch (RaftKvException e)
            {
                return (name, moved, e);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                return (name, moved, new RaftKvException(
                    $"The retry is not complete after {RetryTimeOfTenant.TotalSeconds} s. It has put {moved} dead letters back. "
                    + "Repeat it for this tenant."));
            }
        }
    }
}
