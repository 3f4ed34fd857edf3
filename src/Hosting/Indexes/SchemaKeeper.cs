using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Applies a declared set to each tenant whose definitions may have changed. Nothing waits for it. Thread-safe.</summary>
/// <remarks>Invariant: a tenant that fails is reported and tried again, and holds up no other one (<c>DeclaredSetTests</c>).</remarks>
/// <param name="set">The declaration.</param>
/// <param name="context">The node or client.</param>
/// <param name="open">Returns the client of a tenant.</param>
internal sealed partial class SchemaKeeper(DeclaredSet set, ClientContext context, Func<string, TenantClient> open)
{
    private const int Workers = 8;

    private static readonly TimeSpan FirstPause = TimeSpan.FromSeconds(1), LongestPause = TimeSpan.FromMinutes(1);

    private readonly Channel<(string Tenant, Backoff Pauses)> _due = Ambient.CreateChannel<(string, Backoff)>();

    // The tenants that wait or are being served. True if a change has come since a worker took the tenant.
    private readonly Dictionary<string, bool> _active = [];

    /// <summary>Runs until the declaration ends.</summary>
    /// <param name="readChanged">Waits briefly for the next tenants. The first calls return all tenants.</param>
    public Task RunAsync(Func<Task<IReadOnlyList<string>>> readChanged) =>
        Task.WhenAll([FollowAsync(readChanged), .. Enumerable.Range(0, Workers).Select(_ => WorkAsync())]);

    [LoggerMessage(611, LogLevel.Warning, "the records {prefix} of tenant {tenant} lack a declared index, rewrite or guard: {reason}")]
    private static partial void LogFailure(ILogger logger, string prefix, string tenant, string reason);

    /// <summary>Returns a reason without stored keys and values.</summary>
    private static string Describe(Exception failure) => failure switch
    {
        DuplicateValueException e => $"The unique index {e.Index} has duplicates, or a rewrite would make one. ListIndexesAsync names stored ones.",
        IndexNotReadyException e => $"The index {e.Index} cannot answer. A read of it throws the reason.",
        WrongValueException { PreventsGuard: true } => failure.Message,
        UnavailableException or QuotaExceededException or LimitExceededException or ClientAccessException => failure.Message,
        _ => $"A build or a rewrite has thrown {failure.GetType().Name}. A read of the index, or RewriteAsync, throws the details.",
    };

    private async Task FollowAsync(Func<Task<IReadOnlyList<string>>> readChanged)
    {
        while (true)
        {
            set.Stopping.ThrowIfCancellationRequested();
            try
            {
                foreach (var tenant in await readChanged().ConfigureAwait(false))
                    Notify(tenant);
            }
            catch (Exception e) when (e.IsObstacle())
            {
                await context.Clock.DelayAsync(FirstPause, set.Stopping).ConfigureAwait(false);
            }
        }
    }

    private void Notify(string tenant)
    {
        lock (_active)
        {
            if (_active.TryAdd(tenant, true))
                _due.Writer.TryWrite((tenant, new(FirstPause, LongestPause)));
            else
                _active[tenant] = true;
        }
    }

    private async Task WorkAsync()
    {
        RequestMetrics.SuppressSpans();
        while (true)
        {
            var (tenant, pauses) = await _due.Reader.ReadAsync(set.Stopping).ConfigureAwait(false);
            lock (_active)
                _active[tenant] = false;
            var client = open(tenant);
            var applying = set.ApplyAsync(client, isAwaited: false);
            await applying.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            set.Stopping.ThrowIfCancellationRequested();
            if (applying.Exception?.InnerException is { } failure && Obstacles.Of(failure) != Obstacle.NoTenant)
            {
                _ = RepeatAsync(client, tenant, failure, pauses);
                continue;
            }

            lock (_active)
            {
                if (_active.Remove(tenant, out var hasChanged) && hasChanged)
                    Notify(tenant);
            }
        }
    }

    private async Task RepeatAsync(TenantClient client, string tenant, Exception failure, Backoff pauses)
    {
        var (pause, reason) = (pauses.Next(), Describe(failure));
        // A single failure is usual at a change of leader or a restore.
        if (pause > FirstPause && client.ReportProblem($"records {set.Keys.Prefix}", reason, pause))
            LogFailure(context.Logger, set.Keys.Prefix, tenant, reason);
        await context.Clock.DelayAsync(pause, set.Stopping).ConfigureAwait(false);
        _due.Writer.TryWrite((tenant, pauses));
    }
}
