using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Transactions;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>Collects and predicts the calls of one or more jobs, for one <see cref="ScriptCommit"/>.</summary>
/// <remarks>Invariant: a client gets nothing that a script returns or raises before all its predictions were confirmed (ScriptTests).</remarks>
internal sealed class ScriptAttempt : IDisposable
{
    public const string TimedOut = "TRYAGAIN the script has not ended within the request timeout; nothing was changed";

    /// <summary>Memory of a call and of a key, beside their bytes.</summary>
    private const int CallBytes = 256, KeyBytes = 256;

    // An attempt takes no further job above one of these.
    private const int SharedCalls = 2048, SharedBytes = 256 << 10, SharedReplay = 32;

    private readonly ServerContext _server;
    private readonly TransactionRetry _retry;
    private readonly ScriptCommit _commit;
    private readonly IKeyRouter?[] _routers = new IKeyRouter?[TenantDatabase.Count];
    private readonly Dictionary<uint, GroupTime> _times = [];

    // The calls of the job that runs.
    private readonly List<ScriptCall> _calls = [];
    private int _callCount;
    private long _bytes;
    private long? _dateShift;
    private bool _hasDates;

    public ScriptAttempt(ServerContext server, ScriptJob first, TransactionRetry retry, ScriptClock clock, bool trustsReplica)
    {
        Deadline = server.Executor.Now + (retry.Left.Ticks * TimeSpan.NanosecondsPerTick);
        (_server, _retry, _commit) = (server, retry, new ScriptCommit(server.Executor, first.Watched, retry, Deadline));
        Clock = clock;
        Memory = new ScriptMemory(server.Memory, first.Session.Tenant);
        Predictor = new ScriptPredictor(server.Executor, Keys, Memory, Deadline, trustsReplica);
    }

    public long Deadline { get; }

    public ScriptClock Clock { get; }

    public ScriptMemory Memory { get; }

    public ScriptKeys Keys { get; } = new();

    public ScriptPredictor Predictor { get; }

    public bool IsFull => _callCount >= SharedCalls || _bytes >= SharedBytes || Predictor.LongestReplay >= SharedReplay;

    private long? DateShift => _hasDates ? _dateShift : null;

    /// <summary>Returns the call for a command in a session's database; null if its keys are in several partitions.</summary>
    public ScriptCall? CreateCall(RespSession session, byte[] command, bool hasDates, bool hasSteps)
    {
        var address = new RequestKeys(_routers[session.Database] ??= session.SharedKeysOf(session.Database));
        var isTogether = CommandSink.TryAddKeys(command, ref address);
        if (!isTogether || (address.Hash is null && !address.TryAddAll()))
            return null;
        var time = TimeOf(address.Route.Group);
        var showsDate = session.LastCommand!.Name is "expiretime" or "pexpiretime";
        var call = new ScriptCall(Keys.Job, command, session.Database, address)
        {
            Prediction = new(time.Now),
            ShowsDate = showsDate,
            ShowsExpiry = showsDate || hasSteps || session.LastCommand.Name is "ttl" or "pttl",
        };
        _hasDates |= hasDates;
        if (hasDates && time.FromWall(0) is not 0 and var shift)
            CommandTable.ShiftDates(call.Rehearsed = [.. command], shift);
        return call;
    }

    /// <summary>Adds a call to the commit. If it is seen, <see cref="ScriptPredictor.Result"/> then has its result.</summary>
    public async ValueTask AddAsync(ScriptCall call, bool isSeen)
    {
        var knownKeys = Keys.Count;
        var set = Keys.Link(call, isSeen);
        call.FollowsWrite = set.Writes.Count > 0;
        if (call.IsWrite)
            set.Reads?.Clear();
        else if (call.ShowsDate)
            FixExpiries(call.Job, set);
        _bytes += call.Command.Length + Prediction.Size;
        if (_bytes > CommandLimits.CommandCeiling - _server.Limits.MaxWatchedBytes - (1 << 20))
            throw new ScriptStopException("ERR " + CommandLimits.Describe(CeilingKind.Command));
        if (_callCount++ == CommandLimits.AccessCeiling / 2)
            throw new ScriptStopException("ERR " + CommandLimits.Describe(CeilingKind.Accesses));
        Memory.Add(CallBytes + (KeyBytes * (long)Math.Max(1, Keys.Count - knownKeys)) + (2L * call.Command.Length));
        if (!isSeen)
            set.Unapplied.Add(call);
        else if (call.IsWrite || call.ShowsDate || !Predictor.TryRepeat(call, set))
            await Predictor.PredictAsync(call, set).ConfigureAwait(false);
        if (call.ShowsDate)
            call.Prediction = call.Prediction.WithExactExpiry();
        else if (!call.ShowsExpiry)
            call.Prediction = call.Prediction.WithAnyExpiry();
        if (call.IsWrite)
            set.Writes.Add(call);
        _calls.Add(call);
    }

    /// <summary>Adds the calls of the job that has run to the commit. After false, which the first job never gets, no job may follow.</summary>
    public bool TryEndJob(int messages)
    {
        foreach (var check in Clock.CreateChecks(_calls))
        {
            // After a conflict, only a key that is read is reserved against all writers.
            Keys.Link(check, isSeen: true);
            _calls.Add(check);
        }

        var isAdded = _commit.TryAdd(_calls, Keys.EndJob(), MessageNumbers.AreSupported(_server.Executor) ? messages : 0);
        _calls.Clear();
        return isAdded;
    }

    /// <summary>Returns the keys that the next attempt should reserve, in all databases that this one has used.</summary>
    public TransactionFootprint FindFootprint() => new()
    {
        Databases = [.. _routers.Index().Where(static used => used.Item is not null).Select(used => (used.Item!, Keys.FindFootprint(used.Index)))],
    };

    /// <summary>Replaces the commit of a run that has not ended: checks its watched keys, and its reads of the stored state.</summary>
    /// <exception cref="ScriptStopException">The check has got no answer.</exception>
    public async ValueTask<CommitOutcome> CheckReadsAsync(WatchedRevision[] watched)
    {
        // The call that has stopped the run is counted, but not listed.
        var hasSeenMore = _callCount > _calls.Count || _calls.Exists(static call => (call.IsWrite || call.FollowsWrite) && !call.IsAssumed);
        // A loop repeats its reads. Nothing is committed, so a collision of hashes does no harm to the data.
        var seen = new HashSet<(int, int, Prediction)>();
        _calls.RemoveAll(call => call.IsWrite || call.FollowsWrite
            || !seen.Add((call.Database, BytesComparer.Instance.GetHashCode(call.Command), call.Prediction)));
        // A single read of one key belongs to one moment, however often the key changes.
        if (_calls is [var only] && !hasSeenMore && Keys.Link(only, isSeen: true).Keys.Count <= 1)
            _calls.Clear();
        _retry.Release();
        var check = new ScriptCommit(_server.Executor, watched, _retry, Deadline);
        if (_calls.Count + watched.Length == 0 || !check.TryAdd(_calls, ScriptKeys.NoJob))
            return default;
        var batch = (await SendAsync(check).ConfigureAwait(false))[0];
        // The reads of a large run can be the reason for both its end and a refusal of the check.
        if (batch.Status != OperationStatus.Completed && _bytes < SharedBytes && batch.Outcome.Error is { } error)
            throw new ScriptStopException(batch.Outcome.IsRefused ? error : $"TRYAGAIN {batch.Reason}") { IsFinal = true };
        return batch.Outcome;
    }

    /// <summary>Commits the jobs that have ended, and returns their batches with their outcomes.</summary>
    public ValueTask<List<ScriptBatch>> CommitAsync() => SendAsync(_commit);

    public void Dispose()
    {
        Predictor.Dispose();
        Memory.Dispose();
    }

    private async ValueTask<List<ScriptBatch>> SendAsync(ScriptCommit commit)
    {
        await commit.SendAsync(DateShift).ConfigureAwait(false);
        return commit.Batches;
    }

    /// <summary>Makes the times to live of earlier writes begin at the attempt's time, so that the commit stores the predicted dates.</summary>
    private void FixExpiries(int job, ScriptKeys.KeySet set)
    {
        foreach (var write in set.Writes)
        {
            var time = TimeOf(write.Address.Route.Group);
            if (CommandTable.WithExpiryAsDate(write.Command, time.ToWall(time.Now)) is not { } command)
                continue;
            // The attempt's time may lie before the arrival of any job but the first, which would shorten that job's time to live.
            if (job > 0)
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
}
