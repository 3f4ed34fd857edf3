using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Searches all tenants for queues, in short steps that the requests of all viewers share. It reads stale data, and uses no tenant's quota.
/// Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: without a request no step begins, and more requests do not shorten the pauses between steps (<c>QueueSurveyTests</c>).
/// Invariant: a tenant with many keys or queues gets one page at a time, behind all other tenants.
/// </remarks>
internal sealed class QueueSurvey(TenantParts tenants, TimeProvider clock)
{
    /// <summary>Maximum length of <see cref="SurveyResult.Queues"/>, and of a page of one tenant.</summary>
    public const int MaxQueues = 200;

    private const int TenantsAtATime = 16;

    /// <summary>The pause behind a search, as a multiple of the time of its steps.</summary>
    private const int RestFactor = 10;

    /// <summary>Time after which a step ends, and the pause behind it.</summary>
    private static readonly TimeSpan StepTime = TimeSpan.FromMilliseconds(250);

    private static readonly TimeSpan ShortestRest = TimeSpan.FromSeconds(1), LongestRest = TimeSpan.FromMinutes(2);

    /// <summary>Time for which a read waits for its group, and a viewer for a step.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    private static readonly ScanOptions Stale = new() { Consistency = ReadConsistency.Stale };

    private readonly Lock _gate = new();
    private Task _step = Task.CompletedTask;
    private volatile SurveyResult _shown = new(clock.GetUtcNow(), 0) { IsSearching = true };

    // Only the running step changes these.
    private Queue<(string Tenant, byte[]? After)> _pending = [];
    private SurveyResult _current = new(default, 0);
    private SurveyResult? _finished;
    private TimeSpan _workTime;
    private (long Since, TimeSpan Length) _pause = (clock.GetTimestamp(), TimeSpan.Zero);

    /// <summary>Runs a step if one is due. Returns the last finished search, or the progress of the first one.</summary>
    public async Task<SurveyResult> ReadAsync()
    {
        Task step;
        lock (_gate)
        {
            if (_step.IsCompleted && clock.GetElapsedTime(_pause.Since) >= _pause.Length)
                _step = Task.Run(RunStepAsync);
            step = _step;
        }

        await step.WaitAsync(Patience, clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (step.IsCompleted)
            await step;
        return _shown;
    }

    private async Task RunStepAsync()
    {
        var began = clock.GetTimestamp();
        // Results from an earlier visit are of no use.
        if (clock.GetElapsedTime(_pause.Since) > 2 * LongestRest)
            (_pending, _finished) = ([], null);
        if (_pending.Count == 0)
        {
            var names = await tenants.Descriptions.ListNamesAsync(tenants.Clients.Stopping);
            _pending = new(names.Select(name => (name, (byte[]?)null)));
            (_current, _workTime) = (new(clock.GetUtcNow(), names.Count), TimeSpan.Zero);
        }

        do
        {
            List<Task<Page>> reads = [];
            while (reads.Count < TenantsAtATime && _pending.TryDequeue(out var next))
                reads.Add(ReadPageAsync(next.Tenant, next.After));
            Add(await Task.WhenAll(reads));
        }
        while (_pending.Count > 0 && clock.GetElapsedTime(began) < StepTime);

        // A step that is much longer has waited, for example for an election.
        _workTime += TimeSpan.FromTicks(Math.Min(clock.GetElapsedTime(began).Ticks, 2 * StepTime.Ticks));
        var isSearching = _pending.Count > 0;
        if (!isSearching)
            _finished = _current;
        _shown = (_finished ?? _current) with { IsSearching = isSearching };
        var rest = TimeSpan.FromTicks(Math.Clamp(RestFactor * _workTime.Ticks, ShortestRest.Ticks, LongestRest.Ticks));
        _pause = (clock.GetTimestamp(), isSearching ? StepTime : rest);
    }

    private async Task<Page> ReadPageAsync(string tenant, byte[]? after)
    {
        try
        {
            var stopping = tenants.Clients.Stopping;
            if (await tenants.Clients.OpenLocallyAsync(tenant, Patience, stopping) is not { } client)
                return new Page(tenant, []);
            var (queues, next) = await client.ListQueuesAsync(after, MaxQueues, Stale, stopping);
            return new Page(tenant, queues, next);
        }
        catch (RaftKvException e)
        {
            // A tenant that was dropped meanwhile has no queues.
            return new Page(tenant, [], Problem: e is UnknownTenantException ? null : $"tenant {tenant}: {e.Message}");
        }
    }

    private void Add(Page[] pages)
    {
        foreach (var page in pages.Where(p => p.Next is not null))
            _pending.Enqueue((page.Tenant, page.Next));
        var found = pages.SelectMany(p => p.Queues, (p, queue) => new SurveyedQueue(p.Tenant, ListedQueue.Of(queue))).ToList();
        _current = _current with
        {
            Queues = [.. _current.Queues.Concat(found)
                .OrderByDescending(q => (q.Queue.Dead, q.Queue.IsPaused, q.Queue.OldestWaitMs)).Take(MaxQueues)],
            QueueCount = _current.QueueCount + found.Count,
            Dead = _current.Dead + found.Sum(q => q.Queue.Dead),
            SearchedTenants = _current.SearchedTenants + pages.Count(p => p is { Next: null, Problem: null }),
            Problem = _current.Problem ?? Array.Find(pages, p => p.Problem is not null)?.Problem,
        };
    }

    private sealed record Page(string Tenant, List<QueueDescription> Queues, byte[]? Next = null, string? Problem = null);
}
