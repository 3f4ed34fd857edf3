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
/// </remarks>
/// <param name="watched">The watched keys of a job that runs alone.</param>
internal sealed class ScriptCommit(IOperationExecutor executor, WatchedRevision[] watched, TransactionRetry retry, long deadline)
{
    private readonly PoolTurn _completed = new();
    private RequestKeys? _address;
    private bool _hasSeveralPartitions;
    private int _jobs, _inFlight;

    public List<ScriptBatch> Batches { get; } = [];

    /// <summary>Adds the calls of a job. False if a chain or numbered messages would meet several partitions; no job may follow then.</summary>
    /// <param name="overwrittenJob">See <see cref="ScriptKeys.EndJob"/>.</param>
    /// <param name="messages">Number of the job's messages that need a place in the order of the commits.</param>
    public bool TryAdd(List<ScriptCall> calls, int overwrittenJob, int messages = 0)
    {
        var needsBatch = Batches.Count == 0 || overwrittenJob >= Batches[^1].FirstJob;
        var isOnePartition = !_hasSeveralPartitions && TryAddKeys(calls);
        if (!isOnePartition && Batches.Count > 0 && (needsBatch || Batches.Count > 1 || messages + Batches[0].Messages > 0))
            return false;
        _hasSeveralPartitions = !isOnePartition;
        if (needsBatch)
            Batches.Add(new ScriptBatch(this, _jobs));
        Batches[^1].Add(calls, isOnePartition ? messages : 0);
        _jobs++;
        return true;
    }

    /// <summary>Sends the batches and awaits their outcomes. Reads in one partition are a query, and several partitions a transaction.</summary>
    /// <param name="dateShift">The shift with which the dates in the calls were predicted; null if they have no dates.</param>
    public async ValueTask SendAsync(long? dateShift)
    {
        if (Batches[0].Calls.Count + watched.Length == 0)
            return;
        ObjectDisposedException.ThrowIf(executor.IsDisposed, executor);
        Encode(retry.BeginCommit());
        _inFlight = Batches.Count;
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
        if (Interlocked.Decrement(ref _inFlight) == 0)
            retry.Clock.Continue(_completed);
    }

    private void Encode(ulong? reservation)
    {
        var chain = Batches.Count > 1 ? new OperationChain() : null;
        var isWrite = chain is not null || _hasSeveralPartitions || Batches[0].Calls.Exists(static call => call.IsWrite);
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
