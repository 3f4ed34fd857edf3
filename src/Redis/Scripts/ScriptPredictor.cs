using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// Predicts the results of an attempt's calls: on copies of their keys, and otherwise at a replica. The commit checks each prediction, so a
/// wrong one only costs another attempt.
/// </summary>
/// <param name="trustsReplica">True to read the local replica as it is, once a linearizable read has brought it up to date.</param>
internal sealed class ScriptPredictor(IOperationExecutor executor, ScriptKeys keys, ScriptMemory memory, long deadline, bool trustsReplica)
    : IDisposable
{
    private const int MaxLoadedKeys = 64;

    private const int MaxKeptReads = 8, MaxKeptResultBytes = 256;

    /// <summary>Cost of a rehearsal and of each of its writes, as a number of copied records.</summary>
    private const int RequestCost = 64, WriteCost = 4;

    /// <summary>Memory for each byte of a result: the result, its batch, and the reply that is made of it.</summary>
    private const int ResultCopies = 4;

    private readonly PooledBuffer _result = new();
    private readonly List<uint> _currentGroups = [];
    private ScratchState? _copies;

    // The time at which the first of the current groups was asked.
    private long _currentAt;

    /// <summary>The highest number of writes that one rehearsal has repeated.</summary>
    public int LongestReplay { get; private set; }

    /// <summary>The result of the latest call.</summary>
    public ReadOnlySpan<byte> Result => _result.Span[CommandResult.HeadSize..^Prediction.Size];

    /// <summary>Keys that the next calls will probably use. A request for another key loads them too.</summary>
    public IEnumerable<byte[]> LikelyKeys { get; set; } = [];

    /// <summary>True if several jobs wait, so that copies and results will probably be used again.</summary>
    public bool ExpectsManyCalls { get; set; }

    private ScratchState Copies => _copies ??= new ScratchState();

    /// <summary>A job that came after the latest linearizable read may follow a write of its client that the replica lacks.</summary>
    public void BeginJob(long submittedAt)
    {
        if (submittedAt > _currentAt)
            _currentGroups.Clear();
    }

    /// <summary>Like <see cref="PredictAsync"/>, if the attempt has made the same read since its last write to these keys.</summary>
    public bool TryRepeat(ScriptCall call, ScriptKeys.KeySet set)
    {
        foreach (var (earlier, result) in CollectionsMarshal.AsSpan(set.Reads))
        {
            if (earlier.ShowsExpiry != call.ShowsExpiry || !earlier.Command.AsSpan().SequenceEqual(call.Command))
                continue;
            (call.Original, call.Prediction) = (earlier, earlier.Prediction);
            _result.Clear();
            _result.Write(result);
            return true;
        }

        return false;
    }

    /// <summary>Sets <see cref="Result"/> and the call's prediction.</summary>
    public async ValueTask PredictAsync(ScriptCall call, ScriptKeys.KeySet set)
    {
        for (var i = 0; i < set.Keys.Count && !set.NeedsReplica; i++)
        {
            if (set.Keys[i].IsCopied is null && !TryLoadLocally(call, set.Keys[i]))
                await LoadAsync(call, AddLikelyKeys(call, set.Keys[i]), maxRecords: 0).ConfigureAwait(false);
        }

        // Rehearsals take quadratic time. A copy is worth as much as they have cost so far.
        if (ExpectsManyCalls && set is { ReplicaCost: 0, Keys.Count: > 0 })
            set.ReplicaCost = set.NextCopyCost;
        if (set.NeedsReplica && set.ReplicaCost >= set.NextCopyCost)
        {
            (set.NeedsReplica, set.NextCopyCost) = (false, 4 * set.ReplicaCost);
            var maxRecords = (uint)Math.Min(2 * set.ReplicaCost, KeyCopy.MaxRecords);
            await LoadAsync(call, set.Keys.FindAll(static key => key.IsCopied is not true), maxRecords).ConfigureAwait(false);
        }

        if (set.NeedsReplica)
        {
            LongestReplay = Math.Max(LongestReplay, set.Writes.Count);
            set.ReplicaCost += RequestCost + (WriteCost * set.Writes.Count);
            await QueryAsync(call, set.Keys, [.. set.Writes, call], maxRecords: 0).ConfigureAwait(false);
            if (call.IsWrite)
                set.Unapplied.Add(call);
        }
        else
        {
            foreach (var write in set.Unapplied)
                RunOnCopies(write);
            set.Unapplied.Clear();
            RunOnCopies(call);
        }

        call.Prediction = Prediction.Read(_result.Span[^Prediction.Size..]);
        if (ExpectsManyCalls && !call.IsWrite && _result.Length <= MaxKeptResultBytes && (set.Reads ??= []).Count < MaxKeptReads)
            set.Reads.Add((call, _result.Span.ToArray()));
    }

    public void Dispose()
    {
        _result.Dispose();
        _copies?.Dispose();
    }

    private void RunOnCopies(ScriptCall call)
    {
        var database = (uint)call.Database;
        var before = Copies.BytesOf(database);
        Copies.Run(database, call.Prediction.Time, call.Rehearsed, _result);
        memory.Add(Math.Max(0, Copies.BytesOf(database) - before));
        CheckResult();
    }

    private bool TryLoadLocally(ScriptCall call, ScriptKeys.Key key)
    {
        _result.Clear();
        var route = call.Address.Route;
        if (!executor.TryReadLocal(route, key.Name, _result, out var isFound, out var header)
            && !(_currentGroups.Contains(route.Group) && executor.TryGuessLocal(route, key.Name, _result, out isFound, out header)))
            return false;
        key.IsCopied = !isFound || KeyCopy.IsShort(header.Kind, _result.Span);
        key.Set.NeedsReplica |= key.IsCopied is false;
        if (isFound && key.IsCopied is true)
        {
            memory.Add(key.Name.Length + _result.Length);
            Copies.Add((uint)call.Database, key.Name, header, _result.Span);
        }

        _result.ClearAndTrim();
        return true;
    }

    private List<ScriptKeys.Key> AddLikelyKeys(ScriptCall call, ScriptKeys.Key needed)
    {
        List<ScriptKeys.Key> wanted = [needed];
        var address = call.Address;
        foreach (var name in LikelyKeys.Take(MaxLoadedKeys))
        {
            if (address.TryAdd(name) && keys.GetOrAdd(call.Database, name) is { IsCopied: null } key && !wanted.Contains(key))
                wanted.Add(key);
        }

        return wanted;
    }

    private async ValueTask LoadAsync(ScriptCall call, List<ScriptKeys.Key> wanted, uint maxRecords)
    {
        await QueryAsync(call, wanted, [], maxRecords).ConfigureAwait(false);
        var database = (uint)call.Database;
        var copies = new ByteReader(_result.Span[CommandResult.HeadSize..]);
        foreach (var key in wanted)
        {
            var before = Copies.BytesOf(database);
            key.IsCopied = Copies.TryAdd(database, ref copies);
            key.Set.NeedsReplica |= key.IsCopied is false;
            memory.Add(Copies.BytesOf(database) - before);
        }
    }

    private async ValueTask QueryAsync(ScriptCall call, List<ScriptKeys.Key> used, ScriptCall[] commands, uint maxRecords)
    {
        var group = call.Address.Route.Group;
        var isStale = trustsReplica && _currentGroups.Contains(group);
        if (_currentGroups.Count == 0)
            _currentAt = executor.Now;
        var operation = PendingOperation<bool>.Rent();
        (operation.Kind, operation.Deadline) = (isStale ? OperationKind.StaleRead : OperationKind.Read, deadline);
        // If a split has taken one of the other keys away, its prediction is wrong once.
        operation.Address(call.Address.Router, call.Address.Hash!.Value);
        RehearsalCommand.Encode(operation.Command, call.Prediction.Time, used.Select(static key => key.Name), maxRecords);
        foreach (var command in commands)
            PreviewCommand.Add(operation.Command, command.Rehearsed);
        if (await operation.RunAsync(executor, TryTakeResult, CancellationToken.None).ConfigureAwait(false))
        {
            if (!isStale && trustsReplica)
                _currentGroups.Add(group);
            CheckResult();
            return;
        }

        _currentGroups.Remove(group);
        await QueryAsync(call, used, commands, maxRecords).ConfigureAwait(false);
    }

    /// <summary>False if the local replica has not served a stale read.</summary>
    private bool TryTakeResult(PendingOperation<bool> operation)
    {
        if (operation.Status != OperationStatus.Completed)
        {
            return operation.Kind == OperationKind.StaleRead ? false
                : throw new ScriptStopException(OperationReply.DescribeFailure(operation)) { IsFinal = true };
        }

        _result.Swap(operation.Result);
        return true;
    }

    private void CheckResult()
    {
        if (new CommandResult(_result.Span) is { Status: not ResultStatus.Ok } refusal)
            throw new ScriptStopException(Replies.Describe(refusal));
        memory.AddTemporary((long)ResultCopies * _result.Length);
    }
}
