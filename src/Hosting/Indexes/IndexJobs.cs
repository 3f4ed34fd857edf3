using System.Collections.Concurrent;
using RaftKv.Engine;
using RaftKv.Hosting.Keys;
using JobKey = (string? Tenant, string Prefix, string Index, RaftKv.Hosting.Indexes.RecordShape? Shape);

namespace RaftKv.Hosting.Indexes;

/// <summary>A build or check in the background.</summary>
/// <param name="Ended">Returns the failure, or null.</param>
/// <param name="Rested">Completes when the next job for the index may begin.</param>
/// <param name="EarlierFailure">The failure of the job before this one, if that has only just ended.</param>
internal sealed record IndexJob(Task<Exception?> Ended, Task Rested, Exception? EarlierFailure);

/// <summary>Builds and checks indexes in the background. All callers that need an index share one job, which outlives them. Thread-safe.</summary>
/// <remarks>A failed job rests as long as it has run, so that calls which keep failing do not walk over the records without a pause.</remarks>
internal sealed class IndexJobs
{
    private static readonly TimeSpan ShortestRest = TimeSpan.FromMilliseconds(20), LongestRest = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan FirstCheckWait = TimeSpan.FromSeconds(1);

    private readonly Dictionary<JobKey, IndexJob> _jobs = [];
    private readonly ConcurrentDictionary<JobKey, bool> _awaitedInVain = [];

    /// <summary>Returns a time that a timer accepts.</summary>
    public static TimeSpan LimitWait(TimeSpan time) => TimeSpan.FromTicks(Math.Clamp(time.Ticks, 0, TimeSpan.TicksPerDay));

    /// <summary>Returns the running job for an index, or starts one. Without <paramref name="wanted"/>, it only checks the stored index.</summary>
    public IndexJob Start(RecordStore caller, string name, WantedIndex? wanted)
    {
        var store = new RecordStore(caller.Client.Pin(), caller.Keys.Prefix) { Shape = wanted?.Shape ?? caller.Shape };
        var key = KeyOf(store, name);
        var ended = new TaskCompletionSource<Exception?>(TaskCreationOptions.RunContinuationsAsynchronously);
        var rested = new TaskCompletionSource();
        IndexJob? earlier, job;
        lock (_jobs)
        {
            if (_jobs.TryGetValue(key, out earlier) && !earlier.Ended.IsCompleted)
                return earlier;
            _jobs[key] = job = new(ended.Task, rested.Task, earlier?.Ended.Result);
        }

        // The job must not get the execution context of its caller, which can be inside a transaction.
        Ambient.Post<Func<Task>>(static run => _ = run(), RunAsync);
        return job;

        async Task RunAsync()
        {
            await (earlier?.Rested ?? Task.CompletedTask).ConfigureAwait(false);
            var (clock, began) = (store.Client.Clock, store.Client.Clock.GetTimestamp());
            var work = WorkAsync(store, name, wanted);
            await work.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var failure = work.IsCanceled ? new UnavailableException(UnavailableCause.Stopping, "This instance is stopping.")
                : work.Exception?.InnerException;
            ended.SetResult(failure);
            var rest = failure?.IsOutage() == false ? Math.Min(clock.GetElapsedTime(began).Ticks, LongestRest.Ticks) : 0;
            await clock.DelayAsync(ShortestRest + new TimeSpan(rest), store.Client.Context.Stopping)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            lock (_jobs)
            {
                if (_jobs[key] == job)
                    _jobs.Remove(key);
            }

            rested.SetResult();
        }
    }

    /// <summary>True if reads no longer wait for the first check of an index of version 0.5.</summary>
    public bool HasAwaitedFirstCheck(RecordStore store, string name) => _awaitedInVain.ContainsKey(KeyOf(store, name));

    /// <summary>Waits briefly for that check. A large set goes on answering as it did in version 0.5.</summary>
    public async Task AwaitFirstCheckAsync(RecordStore store, string name, WantedIndex? wanted, TimeSpan left, CancellationToken cancellationToken)
    {
        var ended = Start(store, name, wanted).Ended;
        await ((Task)ended).WaitAsync(LimitWait(left / 4 < FirstCheckWait ? left / 4 : FirstCheckWait), store.Client.Clock, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!ended.IsCompleted || (store.Cached?.Stored.Find(name) is { } index && store.Shape!.ViewOf(index).State == CheckState.Presumed))
            _awaitedInVain[KeyOf(store, name)] = true;
    }

    private static JobKey KeyOf(RecordStore store, string name) => (store.Client.Name, store.Keys.Prefix, name, store.Shape);

    private static async Task WorkAsync(RecordStore store, string name, WantedIndex? wanted)
    {
        var set = store.Declared is { } declared && declared.Shape == store.Shape ? declared : null;
        var stop = set?.Stopping ?? store.Client.Context.Stopping;
        try
        {
            await EnsureAsync(store, name, wanted, stop).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (e is DuplicateValueException or IndexNotReadyException && set is { Rewrites.Length: > 0 })
        {
            await set.RewriteAsync(store).ConfigureAwait(false);
            if (e is IndexNotReadyException)
                await new RecordRewriter(store, stop).NormalizeAsync(name, set.WriteAgain(store)).ConfigureAwait(false);
            await EnsureAsync(store, name, wanted, stop).ConfigureAwait(false);
        }
    }

    private static async Task EnsureAsync(RecordStore store, string name, WantedIndex? wanted, CancellationToken stop)
    {
        var index = (await store.ReadIndexesAsync(default, stop).ConfigureAwait(false)).Stored.Find(name);
        if (index is { IsReady: false })
            await ThrowIfStillDuplicateAsync(store, index, stop).ConfigureAwait(false);
        if (wanted is not null)
            await new IndexBuilder(store, stop).AddAsync(wanted.Definition, wanted.Progress).ConfigureAwait(false);
        else if (index is not null && await store.CheckAsync(index, stop).ConfigureAwait(false) is { } mismatch)
        {
            // The waiting reads look in the cache for a partial result.
            await store.ReadIndexesAsync(default, stop).ConfigureAwait(false);
            throw new IndexNotReadyException(store.Keys.Prefix, name, mismatch);
        }
    }

    /// <summary>Writes wait during a build, so a build that would fail again does not begin.</summary>
    private static async Task ThrowIfStillDuplicateAsync(RecordStore store, IndexDefinition index, CancellationToken stop)
    {
        var head = store.Keys.HeadOf(index.Id);
        var state = BuildState.Read(head, await store.Client.GetAsync(head, default(ReadOptions), stop).ConfigureAwait(false));
        foreach (var (at, duplicate) in state.Duplicates.Index().Where(_ => state.HasFailed()))
        {
            ReadOnlyMemory<byte>[] keys = [store.Keys.RecordKey(duplicate.Key), store.Keys.RecordKey(duplicate.OtherKey)];
            var records = await store.Client.GetPlainAsync(keys, default, stop).ConfigureAwait(false);
            var others = store.Keys.EntryKeys([index], keys[1], records[1]?.Value);
            if (store.Keys.EntryKeys([index], keys[0], records[0]?.Value).Any(entry => entry.IsAmong(others)))
                throw (state with { Duplicates = state.Duplicates[at..] }).ToException();
        }
    }
}
