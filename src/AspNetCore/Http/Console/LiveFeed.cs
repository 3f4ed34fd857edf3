using System.Buffers;
using System.Runtime.CompilerServices;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /v1/live: a <see cref="LiveStatus"/> as a server-sent event, once a second. The node creates each event once for
/// all viewers, and none without a viewer. Thread-safe.
/// </summary>
internal sealed class LiveFeed(NodeView node, TimeProvider clock)
{
    /// <summary>Maximum length of each list in an event.</summary>
    private const int MaxRows = 100;

    private const int MaxFailovers = 20;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>Interval for details, which need requests to other nodes.</summary>
    private static readonly TimeSpan DetailsInterval = TimeSpan.FromSeconds(5);

    /// <summary>Time for which the first event waits for details.</summary>
    private static readonly TimeSpan FirstDetailsTime = TimeSpan.FromMilliseconds(300);

    private static readonly LiveDetails NoDetails = new([], false, [], false, [], [], 0);

    private readonly Lock _gate = new();
    private TaskCompletionSource<byte[]> _next = NewEvent();
    private byte[]? _latest;
    private int _viewers;
    private bool _isRunning;

    public void Map(IEndpointRouteBuilder routes) => routes.MapGet("/v1/live", async (HttpContext context) =>
    {
        var stopping = context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, stopping);
        await using var limit = context.Features.Get<StreamLimit>()?.Start(ending);
        var text = EventStream.Begin(context);
        try
        {
            await foreach (var status in ReadAsync(ending.Token))
            {
                text.Write("data: "u8);
                text.Write(status);
                text.Write("\n\n"u8);
                await EventStream.FlushAsync(context, text);
            }
        }
        catch (Exception e) when (e is OperationCanceledException or IOException)
        {
            // The viewer is gone, the host stops, or the stream's time is over.
        }
    }).WithMetadata(new RouteDescription("getLive", "Streams what the console shows. Later versions can change it.")
    {
        Answers = [new(StatusCodes.Status200OK, MediaType: EventStream.ContentType)],
    });

    /// <summary>Returns the latest event, and each new one. A slow viewer misses events.</summary>
    public async IAsyncEnumerable<byte[]> ReadAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        (byte[]? Latest, Task<byte[]> Next) events;
        lock (_gate)
        {
            _viewers++;
            events = (_latest, _next.Task);
            if (!_isRunning)
                _ = Task.Run(RunAsync, CancellationToken.None);
            _isRunning = true;
        }

        try
        {
            if (events.Latest is { } latest)
                yield return latest;
            while (true)
            {
                yield return await events.Next.WaitAsync(cancellationToken);
                lock (_gate)
                    events.Next = _next.Task;
            }
        }
        finally
        {
            lock (_gate)
                _viewers--;
        }
    }

    /// <summary>Creates events until there is no viewer. An exception ends the requests of the viewers, and the next one begins anew.</summary>
    private async Task RunAsync()
    {
        try
        {
            await PublishAsync();
        }
#pragma warning disable CA1031 // the viewers get it
        catch (Exception e)
#pragma warning restore CA1031
        {
            TaskCompletionSource<byte[]> failed;
            lock (_gate)
                (failed, _next, _latest, _isRunning) = (_next, NewEvent(), null, false);
            failed.SetException(e);
        }
    }

    private async Task PublishAsync()
    {
        using var timer = new PeriodicTimer(Interval, clock);
        // Asks the other nodes for their load, so that the first event contains it.
        node.Load();
        var details = NoDetails;
        var update = UpdateAsync(details);
        var updatedAt = clock.GetTimestamp();
        await ((Task)update).WaitAsync(FirstDetailsTime, clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        while (true)
        {
            if (update.IsCompleted)
            {
                details = await update;
                if (clock.GetElapsedTime(updatedAt) >= DetailsInterval)
                    (update, updatedAt) = (UpdateAsync(details), clock.GetTimestamp());
            }

            var status = ClusterJson.Serialize(Describe(details == NoDetails ? null : details));
            TaskCompletionSource<byte[]> published;
            lock (_gate)
            {
                (published, _next, _latest) = (_next, NewEvent(), status);
            }

            published.SetResult(status);
            if (!await timer.WaitForNextTickAsync())
                return;
            lock (_gate)
            {
                if (_viewers == 0)
                {
                    (_isRunning, _latest) = (false, null);
                    return;
                }
            }
        }
    }

    private LiveStatus Describe(LiveDetails? details)
    {
        var (cluster, readiness) = (node.Describe(), node.Readiness());
        return new LiveStatus(clock.GetUtcNow(), readiness.Node, ClusterSummary.Of(cluster, readiness, details), cluster, node.Load(), details);
    }

    private async Task<LiveDetails> UpdateAsync(LiveDetails previous)
    {
        if (node.Tenants is not { } directory)
            return previous;
        try
        {
            var (tenants, hasMoreTenants) = await BeginningOfAsync(directory.ListAsync());
            var (moves, hasMoreMoves) = await BeginningOfAsync(directory.ListMovesAsync());
            var failovers = node.Failovers is { } changes ? (await changes.ListAsync(MaxFailovers)).Failovers : [];
            var unfinished = node.Transactions is { } transactions ? (await transactions.ListAsync()).Transactions : [];
            var inDoubt = unfinished.Where(t => clock.GetUtcNow() - t.Since >= TransactionDirectory.InDoubtAfter).ToList();
            return new LiveDetails(tenants, hasMoreTenants, moves, hasMoreMoves, failovers, [.. inDoubt.Take(MaxRows)], inDoubt.Count);
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException)
        {
            return previous with { Problem = e.Message };
        }
    }

    private static async Task<(List<T> Items, bool HasMore)> BeginningOfAsync<T>(IAsyncEnumerable<T> all)
    {
        List<T> items = [];
        await foreach (var item in all)
        {
            if (items.Count == MaxRows)
                return (items, true);
            items.Add(item);
        }

        return (items, false);
    }

    private static TaskCompletionSource<byte[]> NewEvent() => new(TaskCreationOptions.RunContinuationsAsynchronously);
}
