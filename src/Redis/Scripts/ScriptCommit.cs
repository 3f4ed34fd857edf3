using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Hosting.Transactions;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>Divides the jobs of an attempt into batches, and sends these as an <see cref="OperationChain"/>.</summary>
/// <remarks>
/// Invariant: no two jobs write a key in the same batch. So each write has its own revision, and watches see it (ScriptTests).
/// Invariant: a batch takes effect only if all batches before it have (ScriptTests).
/// Invariant: once a batch is sent, each job of the commit gets the outcome of its own batch (ScriptTests).
/// </remarks>
/// <param name="watched">The watched keys of a job that runs alone.</param>
internal sealed class ScriptCommit(IOperationExecutor executor, WatchedRevision[] watched, TransactionRetry retry, long deadline)
{
    /// <summary>Batches are sent ahead only with so much time left. A last batch that is sent near the deadline could end as unknown.</summary>
    private static readonly TimeSpan TimeForLaterJobs = TimeSpan.FromSeconds(1);

    private readonly PoolTurn _completed = new();
    private RequestKeys? _address;
    private bool _hasSeveralPartitions;
    private OperationChain? _chain;
    private ulong? _reservation;

    // Number of jobs, of the listed batches that are sent, and of the calls in the unsent batches before the last one.
    private int _jobs, _sent, _closedCalls;

    // The batches in flight, and one more until the last is sent.
    private int _pending = 1;

    /// <summary>The batches that are not removed.</summary>
    public List<ScriptBatch> Batches { get; } = [];

    /// <summary>Adds the calls of the next job. False if that would need a chain over several partitions; no job may follow then.</summary>
    /// <param name="overwrittenJob">See <see cref="ScriptKeys.EndJob"/>.</param>
    public bool TryAdd(List<ScriptCall> calls, int overwrittenJob)
    {
        var needsBatch = Batches.Count == 0 || overwrittenJob >= Batches[^1].FirstJob;
        var isOnePartition = !_hasSeveralPartitions && TryAddKeys(calls);
        if (!isOnePartition && (_chain is not null || Batches.Count + (needsBatch ? 1 : 0) > 1))
            return false;
        _hasSeveralPartitions = !isOnePartition;
        if (needsBatch)
        {
            _closedCalls += Batches.Count > 0 ? Batches[^1].Calls.Count : 0;
            Batches.Add(new ScriptBatch(this, _jobs));
        }

        Batches[^1].Add(calls);
        _jobs++;
        return true;
    }

    /// <summary>Sends all batches but the last, which can still grow, if the unsent ones have at least so many calls.</summary>
    /// <param name="dateShift">The shift with which the dates in the calls were predicted; null if they have no dates.</param>
    public bool TrySendAhead(int calls, long? dateShift)
    {
        if (_closedCalls < calls || (_chain is null && retry.LeftUntilCommit < TimeForLaterJobs))
            return false;
        Send(Batches.Count - 1, dateShift);
        return true;
    }

    /// <summary>Removes the first batches as far as they have succeeded, and returns the number of their jobs. The last batch always stays.</summary>
    /// <param name="hasFailed">True if the next batch has failed, so that no later one will take effect.</param>
    public int RemoveSucceeded(out bool hasFailed)
    {
        var count = 0;
        hasFailed = false;
        while (count < _sent && !hasFailed && Batches[count].TryEnd())
        {
            hasFailed = Batches[count].Outcome != default;
            count += hasFailed ? 0 : 1;
        }

        var jobs = count == 0 ? 0 : Batches[count].FirstJob - Batches[0].FirstJob;
        Batches.RemoveRange(0, count);
        _sent -= count;
        return jobs;
    }

    /// <summary>Sends the other batches and awaits all outcomes. Reads in one partition are a query, and several partitions a transaction.</summary>
    public async ValueTask SendAsync(long? dateShift)
    {
        if (_chain is null && Batches[0].Calls.Count + watched.Length == 0)
            return;
        Send(Batches.Count, dateShift);
        if (Interlocked.Decrement(ref _pending) > 0)
            await _completed.Task.ConfigureAwait(false);
        Batches.ForEach(static batch => batch.TryEnd());
    }

    /// <summary>For any thread.</summary>
    public void OnBatchCompleted()
    {
        if (Interlocked.Decrement(ref _pending) == 0)
            retry.Clock.Continue(_completed);
    }

    private void Send(int end, long? dateShift)
    {
        // An exception of these two tells all jobs that nothing was changed, so only the first batch may get one.
        if (_chain is null)
        {
            ObjectDisposedException.ThrowIf(executor.IsDisposed, executor);
            _reservation = retry.BeginCommit();
        }
        else
        {
            retry.ContinueCommit();
        }

        var batches = CollectionsMarshal.AsSpan(Batches)[_sent..end];
        Encode(batches);
        (_sent, _closedCalls) = (end, 0);
        Interlocked.Add(ref _pending, batches.Length);
        foreach (var batch in batches)
        {
            (batch.Deadline, batch.HasDates, batch.PreferredDateShift) = (deadline, dateShift is not null, dateShift ?? 0);
            executor.Submit(batch);
        }
    }

    private void Encode(ReadOnlySpan<ScriptBatch> batches)
    {
        var isChain = _chain is not null || Batches.Count > 1;
        var isWrite = isChain || _hasSeveralPartitions || Batches[0].Calls.Exists(static call => call.IsWrite);
        using var scratch = new PooledBuffer();
        foreach (var batch in batches)
        {
            var ended = !isWrite || _reservation is null ? null : batch == Batches[^1] ? _reservation : EndReservationCommand.None;
            batch.Encode(watched, ended, scratch);
            batch.Kind = isWrite ? OperationKind.Write : OperationKind.Read;
            if (isChain)
                batch.Place = _chain?.Append(maxResultBytes: 0, isRead: false) ?? (_chain = new OperationChain()).Begin();
            if (_hasSeveralPartitions)
                AddressTransaction(batch, endsReservation: ended is not null);
            else
                batch.Address(_address!.Value);
        }
    }

    private void AddressTransaction(ScriptBatch batch, bool endsReservation)
    {
        List<IKeyRouter> routers = [.. watched.Select(static watch => watch.Keys), .. batch.Calls.Select(static call => call.Address.Router)];
        if (endsReservation)
            routers.Add(routers[0]);
        if (routers.TrueForAll(router => router == routers[0]))
            batch.AddressTransaction(routers[0]);
        else
            batch.AddressTransaction(routers);
    }

    /// <summary>Extends the address. False if a key is in another partition or database.</summary>
    private bool TryAddKeys(List<ScriptCall> calls)
    {
        if (calls.Count + watched.Length == 0)
            return true;
        var address = _address ?? new RequestKeys(watched.Length > 0 ? watched[0].Keys : calls[0].Address.Router);
        foreach (var watch in watched)
        {
            if (watch.Keys != address.Router || !address.TryAdd(watch.Key))
                return false;
        }

        foreach (var call in calls)
        {
            if (!call.TryAddKeys(ref address))
                return false;
        }

        _address = address;
        return true;
    }
}
