using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// Runs waiting jobs one after the other on the thread pool, and commits them together. A round repeats that until a commit has ended its
/// jobs. The lane closes when it has no job.
/// </summary>
/// <remarks>Invariant: a job runs again only if its commit is known to have had no effect (ScriptTests).</remarks>
/// <param name="route">The partition for which the lane was opened; null for a tenant's lane of long jobs.</param>
internal sealed class ScriptLane(ScriptService service, string scope, PartitionRoute? route, long number) : IPoolWork
{
    private const int MinSharedJobs = 8, MaxSharedJobs = 128;

    /// <summary>After so many conflicts, predictions no longer trust the local replica, and a listing is taken to be unpredictable.</summary>
    private const int ManyConflicts = 3;

    /// <summary>After so many conflicts, the mispredicted job leaves the lane. It may never succeed, and the other jobs would fail with it.</summary>
    private const int MaxSharedConflicts = 8;

    /// <summary>So many conflicts in a round suggest a prediction that no commit can meet.</summary>
    private const int StarvingConflicts = 100;

    /// <summary>Maximum number of runs in a round that are stopped, for example at a limit, while their keys change.</summary>
    private const int MaxOverruns = 3;

    /// <summary>After a conflict, so many rounds of its clients reserve before their first attempt, which would probably fail otherwise.</summary>
    private const int BusyRounds = 32;

    /// <summary>An attempt takes further jobs for at most so many nanoseconds after its first one.</summary>
    private const long TurnTime = 250_000_000;

    // The first jobs of the queue, which the present attempt has run.
    private readonly List<ScriptJob> _running = [];

    // Cancels the long job that runs, until the lane or SCRIPT KILL takes it away.
    private Action? _kill;
    private bool _isTurnOver;

    // The jobs behind a break of the chain have run in vain. So this limit falls with a break, and doubles with a whole commit.
    private int _sharedJobs = MaxSharedJobs;

    public string Scope => scope;

    public PartitionRoute? Route => route;

    public bool IsLong => route is null;

    /// <summary>Older lanes have lower numbers.</summary>
    public long Number => number;

    /// <summary>The queue. Only <see cref="ScriptLanes"/> uses it.</summary>
    public List<ScriptJob> Jobs { get; } = [];

    /// <summary>True once the lane has looked at its queue. Only <see cref="ScriptLanes"/> uses it.</summary>
    public bool HasBegun { get; set; }

    void IPoolWork.Run() => FullHeap.Guard(RunAsync());

    /// <summary>Ends the long job that runs, without any effect. False if none runs.</summary>
    public bool TryKill()
    {
        var kill = Interlocked.Exchange(ref _kill, null);
        kill?.Invoke();
        return kill is not null;
    }

    private async Task RunAsync()
    {
        var first = service.Lanes.Peek(this, 0)!;
        try
        {
            if (first.IsLong && !IsLong)
                service.Lanes.MoveToLongLane(this, first);
            else if (service.Server.Executor.Now >= first.Deadline)
                Fail(first, first.SharedRefusal ?? "TRYAGAIN the script has waited too long for earlier scripts; nothing was changed");
            else
                await RunRoundAsync(first).ConfigureAwait(false);
        }
        catch (ScriptStopException stop)
        {
            if (stop.Error is null)
                _running.Clear();
            else
                Fail(first, stop.Error);
        }
        catch (Exception e) when (e is TransactionConflictException or UnavailableException or ObjectDisposedException)
        {
            Fail(first, e is TransactionConflictException
                ? "TRYAGAIN keys changed or expired in each run, or their group has not answered; nothing was changed" : ScriptAttempt.TimedOut);
        }
#pragma warning disable CA1031 // a defect ends the connections of its jobs, and the lane continues
        catch (Exception defect)
#pragma warning restore CA1031
        {
            if (_running.Count == 0)
                _running.Add(first);
            foreach (var job in _running)
            {
                job.Reset();
                job.Defect = defect;
            }
        }

        service.Lanes.Complete(this, _running, yielding: IsLong || _isTurnOver ? [.. _running.Select(static job => job.Client)] : null);
        _isTurnOver = false;
        _running.Clear();
        // The lanes of other tenants go first.
        if (!service.Lanes.TryClose(this))
            service.Requests.Clock.Continue(this);
    }

    /// <summary>Leaves the jobs that have ended in <see cref="_running"/>. Any other job stays in the queue.</summary>
    private async Task RunRoundAsync(ScriptJob first)
    {
        var server = service.Server;
        var client = new TenantClient(server.Executor, first.Router, CommandLimits.Default, server.RequestTimeout, context: service.Requests);
        using var retry = new TransactionRetry(client, server.RequestTimeoutNanoseconds);
        if (first.Client.BusyRounds > 0 && first is { IsLong: false, DeclaredKeys.Count: > 0 })
        {
            var keys = ListWaitingKeys().Take(MaxSharedJobs).Distinct<byte[]>(BytesComparer.Instance)
                .Select(static key => (ReadOnlyMemory<byte>)key).ToList();
            await retry.WaitAsync(default, new TransactionFootprint { Reads = keys, Writes = keys }, CancellationToken.None).ConfigureAwait(false);
        }

        var clock = new ScriptClock(server);
        for (var (conflicts, overruns, assumes) = (0, 0, true); ; conflicts++)
        {
            TransactionFootprint? footprint;
            var began = retry.Elapsed;
            using (var attempt = new ScriptAttempt(server, first, retry, clock, trustsReplica: conflicts < ManyConflicts))
            {
                try
                {
                    if (!await TryRunJobsAsync(attempt, assumes).ConfigureAwait(false))
                        return;
                }
                catch (ScriptStopException stop) when (stop is { Error: not null, IsFinal: false })
                {
                    var check = await attempt.CheckReadsAsync(first.Watched).ConfigureAwait(false);
                    if (check.HasWatchFailed)
                    {
                        _running.Add(first);
                        first.ReplaceReply().NullArray();
                        return;
                    }

                    if (check is { Mispredicted: null, IsDeferred: false })
                        throw;
                    if (++overruns == MaxOverruns || retry.LeftUntilCommit < retry.Elapsed - began)
                        throw new ScriptStopException($"TRYAGAIN other clients changed the keys in each run, and the last ended with: {stop.Error}");
                    // The loop may be endless, so its next run reserves no keys.
                    await retry.WaitAsync(default, footprint: null, CancellationToken.None).ConfigureAwait(false);
                    continue;
                }

                var batches = await attempt.CommitAsync().ConfigureAwait(false);
                if (batches[0].Outcome.Mispredicted is not { } call)
                {
                    End(batches);
                    return;
                }

                if (call.IsUnpredictable && conflicts >= ManyConflicts)
                    throw new ScriptStopException("ERR a script cannot use RANDOMKEY or SCAN with TYPE on keys it has written; nothing was changed");
                if (conflicts == StarvingConflicts)
                    Sometimes.Reached(Sometimes.ScriptStarved);
                if (conflicts >= MaxSharedConflicts)
                    _running[call.Job].RequireLongRun();
                if (batches[0].Outcome.LaterTime is { } time)
                    clock.CatchUp(time);
                assumes &= !call.IsAssumed;
                ExpectConflicts(call);
                // A client that may only read must not hold up the writers for seconds.
                footprint = first is { IsLong: true, Session.Grant.Role: TokenRole.ReadOnly } ? null : attempt.FindFootprint();
            }

            await retry.WaitAsync(default, footprint, CancellationToken.None).ConfigureAwait(false);
        }
    }

    /// <summary>Runs the first jobs of the queue. Returns false if the first one is deferred.</summary>
    private async ValueTask<bool> TryRunJobsAsync(ScriptAttempt attempt, bool assumes)
    {
        _running.Clear();
        using var host = new ScriptHost(service, attempt, assumes);
        attempt.Predictor.LikelyKeys = ListWaitingKeys();
        var turnEnd = long.MaxValue;
        while (service.Lanes.Peek(this, _running.Count) is { } job)
        {
            if (_running.Count == 1)
                turnEnd = service.Server.Executor.Now + TurnTime;
            _isTurnOver = service.Server.Executor.Now > turnEnd;
            if (_isTurnOver)
                break;
            var isFirst = _running.Count == 0;
            if (!isFirst && (job.RunsAlone || _running[0].RunsAlone || _running.Count == _sharedJobs || attempt.IsFull))
                break;
            // A new lane begins with one job, and the others arrive while it runs.
            attempt.Predictor.ExpectsManyCalls = service.Lanes.Peek(this, 3) is not null;
            var hasRun = false;
            try
            {
                job.Reset();
                if (job.TryReserveReply())
                {
                    if (job.IsLong)
                        await RunLongAsync(host, job).ConfigureAwait(false);
                    else
                        await host.RunAsync(job, CancellationToken.None).ConfigureAwait(false);
                    hasRun = job.TryReserveReply() && attempt.TryEndJob(job.MessageCount);
                }
            }
            catch (Exception) when (!isFirst)
            {
                // The job begins the next round, where its failure concerns no other job.
            }

            if (!hasRun && !isFirst)
            {
                job.Reset();
                _isTurnOver = true;
                break;
            }

            _running.Add(job);
            if (!hasRun)
            {
                job.Defer();
                return false;
            }
        }

        return true;
    }

    /// <summary>Lists the declared keys of the job that runs, and of the jobs behind it.</summary>
    private IEnumerable<byte[]> ListWaitingKeys()
    {
        for (var i = _running.Count; i < MaxSharedJobs && service.Lanes.Peek(this, i) is { } job; i++)
        {
            foreach (var key in job.DeclaredKeys)
                yield return key;
        }
    }

    private async ValueTask RunLongAsync(ScriptHost host, ScriptJob job)
    {
        // It has no timer and no handle to dispose, and SCRIPT KILL may use it after the run.
        var killed = new CancellationTokenSource();
        Volatile.Write(ref _kill, killed.Cancel);
        var run = host.RunAsync(job, killed.Token).AsTask();
        await run.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (Interlocked.Exchange(ref _kill, null) is null)
            throw new ScriptStopException("ERR Script killed by user with SCRIPT KILL; nothing was changed") { IsFinal = true };
        await run.ConfigureAwait(false);
    }

    /// <summary>Ends the jobs up to the first batch that must run again. No batch behind that one has had an effect.</summary>
    private void End(List<ScriptBatch> batches)
    {
        var busyRounds = Math.Max(0, _running[0].Client.BusyRounds - 1);
        foreach (var batch in batches)
        {
            var (outcome, numbers) = (batch.Outcome, batch.Numbers);
            if (outcome.IsDeferred || outcome.Mispredicted is not null || (outcome.IsRefused && _running.Count > 1))
            {
                KeepWaiting(batch.FirstJob, outcome);
                return;
            }

            foreach (var job in CollectionsMarshal.AsSpan(_running).Slice(batch.FirstJob, batch.JobCount))
            {
                if (outcome.HasWatchFailed)
                    job.ReplaceReply().NullArray();
                else if (batch.Status == OperationStatus.OutcomeUnknown && !job.HasWritten)
                    job.ReplaceReply().Error($"TRYAGAIN {batch.Reason}");
                else if (outcome.Error is { } error)
                    job.ReplaceReply().Error(error);
                else
                    OnCommitted(job, busyRounds, ref numbers);
            }
        }

        _sharedJobs = Math.Min(2 * _sharedJobs, MaxSharedJobs);
    }

    private void OnCommitted(ScriptJob job, int busyRounds, ref MessageNumbers numbers)
    {
        job.Publish(ref numbers);
        job.Client.Deadline = service.Server.Executor.Now + service.Server.RequestTimeoutNanoseconds;
        job.Client.BusyRounds = Math.Min(job.Client.BusyRounds, busyRounds);
    }

    /// <summary>Leaves the jobs from a place on to the next round.</summary>
    private void KeepWaiting(int from, CommitOutcome outcome)
    {
        if (outcome.Mispredicted is { } call)
            ExpectConflicts(call);
        for (var i = from; i < _running.Count && outcome.IsRefused; i++)
            _running[i].SharedRefusal = outcome.Error;
        _running.RemoveRange(from, _running.Count - from);
        (_sharedJobs, _isTurnOver) = (Math.Clamp(2 * from, MinSharedJobs, MaxSharedJobs), true);
    }

    private void ExpectConflicts(ScriptCall mispredicted)
    {
        if (!mispredicted.IsAssumed)
            _running.ForEach(static job => job.Client.BusyRounds = job.HasWritten ? BusyRounds : 0);
    }

    private void Fail(ScriptJob first, string error)
    {
        if (_running.Count == 0)
            _running.Add(first);
        _running.ForEach(job => job.ReplaceReply().Error(error));
    }
}
