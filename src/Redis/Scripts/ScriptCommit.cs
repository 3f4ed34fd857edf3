using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Hosting.Transactions;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>Divides the jobs of an attempt into batches, and sends these together as an <see cref="OperationChain"/>.</summary>
/// <remarks>
/// Invariant: no two jobs write a key in the same batch. So each write has its own revision, and watches see it (ScriptTests).
/// Invariant: a batch takes effect only if all batches before it have (ScriptTests).
/// </remarks>
/// <param name="watched">The watched keys of a job that runs alone.</param>
internal sealed class ScriptCommit(WatchedRevision[] watched, TransactionRetry retry)
{
    private readonly PoolTurn _completed = new();
    private RequestKeys? _address;
    private bool _hasSeveralPartitions;
    private int _jobs, _pendingBatches;

    public List<ScriptBatch> Batches { get; } = [];

    /// <summary>Adds the calls of the next job. False if that would need a chain over several partitions; no job may follow then.</summary>
    /// <param name="overwrittenJob">See <see cref="ScriptKeys.EndJob"/>.</param>
    public bool TryAdd(List<ScriptCall> calls, int overwrittenJob)
    {
        var needsBatch = Batches.Count == 0 || overwrittenJob >= Batches[^1].FirstJob;
        var isOnePartition = !_hasSeveralPartitions && TryAddKeys(calls);
        if (!isOnePartition && Batches.Count + (needsBatch ? 1 : 0) > 1)
            return false;
        _hasSeveralPartitions = !isOnePartition;
        if (needsBatch)
            Batches.Add(new ScriptBatch(this, _jobs));
        Batches[^1].Add(calls);
        _jobs++;
        return true;
    }

    /// <summary>Sends the batches and sets their outcomes. Reads in one partition are a query, and several partitions need a transaction.</summary>
    /// <param name="dateShift">The shift with which the dates in the calls were predicted; null if they have no dates.</param>
    public async ValueTask SendAsync(IOperationExecutor executor, long deadline, long? dateShift)
    {
        if (Batches[0].Calls.Count + watched.Length == 0)
            return;
        ObjectDisposedException.ThrowIf(executor.IsDisposed, executor);
        Encode(retry.BeginCommit());
        _pendingBatches = Batches.Count;
        foreach (var batch in Batches)
        {
            (batch.Deadline, batch.HasDates, batch.PreferredDateShift) = (deadline, dateShift is not null, dateShift ?? 0);
            executor.Submit(batch);
        }

        await _completed.Task.ConfigureAwait(false);
        Batches.ForEach(static batch => batch.End());
    }

    /// <summary>For any thread.</summary>
    public void OnBatchCompleted()
    {
        if (Interlocked.Decrement(ref _pendingBatches) == 0)
            retry.Clock.Continue(_completed);
    }

    private void Encode(ulong? reservation)
    {
        var isWrite = _hasSeveralPartitions || Batches[0].Calls.Exists(static call => call.IsWrite);
        var chain = Batches.Count > 1 ? new OperationChain() : null;
        using var scratch = new PooledBuffer();
        foreach (var batch in Batches)
        {
            var ended = !isWrite || reservation is null ? null : batch == Batches[^1] ? reservation : EndReservationCommand.None;
            batch.Encode(watched, ended, scratch);
            batch.Kind = isWrite ? OperationKind.Write : OperationKind.Read;
            if (chain is not null)
                batch.Place = batch == Batches[0] ? chain.Begin() : chain.Append(maxResultBytes: 0, isRead: false);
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
