using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>Collects the calls of one or more jobs, and commits them as one batch in which each call must have its predicted result.</summary>
/// <remarks>Invariant: a client gets nothing that a script returns or raises before all its predictions were confirmed (ScriptTests).</remarks>
internal sealed class ScriptAttempt : IDisposable
{
    public const string TimedOut = "TRYAGAIN the script has not ended within the request timeout; nothing was changed";

    /// <summary>Memory of a call and its key, beside their bytes.</summary>
    private const int CallBytes = 512;

    // An attempt takes no further job above one of these.
    private const int SharedCalls = 1024, SharedBytes = 256 << 10, SharedReplay = 32;

    private readonly ServerContext _server;
    private readonly ScriptJob _first;
    private readonly TransactionRetry _retry;
    private readonly List<ScriptCall> _calls = [];
    private readonly IKeyRouter?[] _routers = new IKeyRouter?[TenantDatabase.Count];
    private readonly Dictionary<uint, GroupTime> _times = [];
    private long _bytes;
    private long? _dateShift;
    private bool _hasDates;

    public ScriptAttempt(ServerContext server, ScriptJob first, TransactionRetry retry, bool trustsReplica)
    {
        (_server, _first, _retry) = (server, first, retry);
        Deadline = server.Executor.Now + (retry.Left.Ticks * TimeSpan.NanosecondsPerTick);
        Memory = new ScriptMemory(server.Memory, first.Session.Tenant);
        Predictor = new ScriptPredictor(server.Executor, Keys, Memory, Deadline, trustsReplica);
    }

    public long Deadline { get; }

    public ScriptMemory Memory { get; }

    public ScriptKeys Keys { get; } = new();

    public ScriptPredictor Predictor { get; }

    public int CallCount => _calls.Count;

    public bool IsFull => _calls.Count >= SharedCalls || _bytes >= SharedBytes || Predictor.LongestReplay >= SharedReplay;

    /// <summary>Returns the call for a command in a session's database; null if its keys are in several partitions.</summary>
    public ScriptCall? CreateCall(ScriptJob job, RespSession session, byte[] command, bool hasDates)
    {
        var address = new RequestKeys(_routers[session.Database] ??= session.Keys);
        var isTogether = CommandSink.TryAddKeys(command, ref address);
        if (!isTogether || (address.Hash is null && !address.TryAddAll()))
            return null;
        var time = TimeOf(address.Route.Group);
        var call = new ScriptCall(job, command, session.Database, address)
        {
            Prediction = new(time.Now),
            ShowsDate = session.LastCommand!.Name is "expiretime" or "pexpiretime",
        };
        _hasDates |= hasDates;
        if (hasDates && time.FromWall(0) is not 0 and var shift)
            CommandTable.ShiftDates(call.Rehearsed = [.. command], shift);
        return call;
    }

    /// <summary>Adds a call to the commit. If it is seen, <see cref="ScriptPredictor.Result"/> then has its result.</summary>
    public async ValueTask AddAsync(ScriptCall call, bool isSeen)
    {
        var set = Keys.Link(call, isSeen);
        call.FollowsWrite = set.Writes.Count > 0;
        // The commit need not check a read twice.
        if (call.IsWrite)
            set.Reads?.Clear();
        else if (call.ShowsDate)
            FixExpiries(call.Job, set);
        else if (Predictor.TryRepeat(call, set))
            return;
        _bytes += call.Command.Length + Prediction.Size;
        if (_bytes > CommandLimits.CommandCeiling - _server.Limits.MaxWatchedBytes - (1 << 20))
            throw new ScriptStopException("ERR " + CommandLimits.Describe(CeilingKind.Command)) { IsLimit = true };
        if (_calls.Count == CommandLimits.AccessCeiling / 2)
            throw new ScriptStopException("ERR " + CommandLimits.Describe(CeilingKind.Accesses)) { IsLimit = true };
        Memory.Add(CallBytes + (2L * call.Command.Length));
        if (isSeen)
            await Predictor.PredictAsync(call, set).ConfigureAwait(false);
        else
            set.Unapplied.Add(call);
        if (call.ShowsDate)
            call.Prediction = call.Prediction.WithExactExpiry();
        if (call.IsWrite)
            set.Writes.Add(call);
        _calls.Add(call);
    }

    /// <summary>Removes the calls of a job that has not ended. The predictor still shows them, so no call may follow.</summary>
    public void KeepCalls(int count) => _calls.RemoveRange(count, _calls.Count - count);

    /// <summary>Replaces the commit of a run that has not ended. True if its reads of the stored state may belong to different moments.</summary>
    public async ValueTask<bool> HasChangedReadsAsync()
    {
        // A loop repeats its reads. Nothing is committed, so a collision of hashes does no harm to the data.
        var seen = new HashSet<(int, int, Prediction)>();
        _calls.RemoveAll(call => call.IsWrite || call.FollowsWrite
            || !seen.Add((call.Database, BytesComparer.Instance.GetHashCode(call.Command), call.Prediction)));
        _retry.Release();
        return _calls.Count > 1 && (await CommitAsync([]).ConfigureAwait(false)).Mispredicted is not null;
    }

    /// <summary>Sends the batch: as a query if it only reads in one partition, and as a transaction if it has several.</summary>
    public ValueTask<CommitOutcome> CommitAsync(WatchedRevision[] watched)
    {
        if (_calls.Count + watched.Length == 0)
            return default;
        var reservation = _retry.BeginCommit();
        var operation = PendingOperation<CommitOutcome>.Rent();
        var batch = new BatchBuilder(operation.Command, allOrNothing: true);
        List<IKeyRouter> routers = [.. watched.Select(static watch => watch.Keys), .. _calls.Select(static call => call.Address.Router)];
        var address = new RequestKeys(routers[0]);
        var isOneDatabase = routers.TrueForAll(router => router == routers[0]);
        var (isOnePartition, writes) = (isOneDatabase, false);
        foreach (var watch in watched)
        {
            batch.AddCondition(watch.Key, watch.Revision);
            isOnePartition &= address.TryAdd(watch.Key);
        }

        using var part = new PooledBuffer();
        foreach (var call in _calls)
        {
            ExpectedCommand.Encode(part, call.Prediction, call.Command);
            batch.Add(part.Span);
            part.Clear();
            isOnePartition = isOnePartition && (call.Address.HaveSingleHash ? address.TryAdd(call.Address.Hash!.Value)
                : call.HasKeys ? CommandSink.TryAddKeys(call.Command, ref address) : address.TryAddAll());
            writes |= call.IsWrite;
        }

        operation.Kind = writes || !isOnePartition ? OperationKind.Write : OperationKind.Read;
        if (reservation is { } id && operation.Kind == OperationKind.Write)
        {
            EndReservationCommand.Encode(part, id);
            batch.Add(part.Span);
            routers.Add(routers[0]);
        }

        if (isOnePartition)
            operation.Address(address);
        else if (isOneDatabase)
            operation.AddressTransaction(routers[0]);
        else
            operation.AddressTransaction(routers);
        (operation.Deadline, operation.HasDates) = (Deadline, _hasDates);
        operation.PreferredDateShift = _dateShift ?? 0;
        return operation.RunAsync(_server.Executor, ReadOutcome, CancellationToken.None);
    }

    public void Dispose()
    {
        Predictor.Dispose();
        Memory.Dispose();
    }

    /// <summary>Makes the times to live of earlier writes begin at the attempt's time, so that the commit stores the predicted dates.</summary>
    private void FixExpiries(ScriptJob job, ScriptKeys.KeySet set)
    {
        foreach (var write in set.Writes)
        {
            var time = TimeOf(write.Address.Route.Group);
            if (CommandTable.WithExpiryAsDate(write.Command, time.ToWall(time.Now)) is not { } command)
                continue;
            // The attempt's time may lie before the arrival of any job but the first, which would shorten that job's time to live.
            if (job != _first)
                throw new ScriptStopException(null);
            (write.Command, _hasDates) = (command, true);
        }
    }

    /// <summary>As in Redis, time stands still while a script runs.</summary>
    private GroupTime TimeOf(uint group)
    {
        if (_times.TryGetValue(group, out var time))
            return time;
        time = _server.Executor.TimeOf(group);
        time = time with { WallLead = time.ShiftNear(_dateShift ??= time.ToWall(0)) };
        return _times[group] = time.Now > 0 ? time : new GroupTime(Math.Max(1, _server.WallTime), 0);
    }

    private CommitOutcome ReadOutcome(PendingOperation<CommitOutcome> operation)
    {
        if (operation.IsPartitionDivided)
            throw new ScriptStopException(null);
        if (operation.Status != OperationStatus.Completed)
            return new(OperationReply.DescribeFailure(operation), IsRefused: operation.Status == OperationStatus.Unavailable);
        var result = new CommandResult(operation.Result.Span);
        return result.Status switch
        {
            ResultStatus.Ok => default,
            ResultStatus.ConditionFailed when result.FailedOnCondition => new(HasWatchFailed: true),
            ResultStatus.ConditionFailed => new(Mispredicted: _calls[(int)result.FailedNumber]),
            ResultStatus.QuotaExceeded or ResultStatus.StaleToken =>
                new(Replies.Describe(TenantClient.HasFailedCommand(result) ? result.FailedResult : result), IsRefused: true),
            _ => new(Replies.Describe(result), IsRefused: result.Status is ResultStatus.LimitExceeded or ResultStatus.DifferentPartitions),
        };
    }
}
