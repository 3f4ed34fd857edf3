using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// MULTI, EXEC and WATCH of one connection. EXEC becomes one batch and one log entry, with the condition that each
/// watched key still has its revision from WATCH.
/// Invariant: if the revision of a watched key is unknown, EXEC fails (RespConnectionTests).
/// Invariant: a failed EXEC leaves nothing for the next one (RespConnectionTests).
/// Invariant: if the result of an EXEC is a success, its messages are published once, also if the client is gone (ClusterPublishTests).
/// Invariant: a command that is refused has encoded nothing (checked in <see cref="Encode"/>).
/// </summary>
internal sealed class MultiExec : IDisposable
{
    private readonly record struct Queued(RespCommand Command, int FirstRange, int RangeCount);

    /// <summary>Reply to a queued command: from results of the batch, or from the node itself.</summary>
    private readonly record struct Answer(ReplyPlan Plan)
    {
        /// <summary>The command, if the node answers it itself. Its arguments are in <see cref="_localRanges"/>.</summary>
        public RespCommand? Local { get; init; }

        /// <summary>Index of its first argument.</summary>
        public int FirstRange { get; init; }

        public int RangeCount { get; init; }

        /// <summary>Index of its first command in the batch.</summary>
        public int First { get; init; }

        public int Commands { get; init; }
    }

    private sealed record Watched(byte[] Key, IKeyRouter Keys)
    {
        // No entry can write this revision.
        public ulong Revision { get; set; } = BatchCommand.LockFlag - 1;
    }

    private static readonly ReplyFormat WriteAnswers =
        static (RespSession s, RespOperation operation, in ReplyPlan _, ref ResultCursor results) => s.MultiExec.Write(s, operation, ref results);

    private static ReplyFormat WriteWatched(Watched[] watches) => (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        foreach (var watch in watches)
        {
            var result = results.Next();
            if (result.Status is ResultStatus.Ok or ResultStatus.NotFound)
                watch.Revision = result.Status == ResultStatus.Ok ? result.Revision : 0;
        }
        s.Writer.Ok();
        return true;
    };

    /// <summary>Minimum cost of a queued command and of an argument, bytes.</summary>
    private const int CommandCost = 64, ArgumentCost = 16;

    private const int KeptBytes = 64 << 10, KeptItems = 1024;

    /// <summary>Refused commands that one EXEC may leave out. Each costs another log entry.</summary>
    private const int MaxRemoved = 16;

    /// <summary>Commands of one EXEC that the node may answer on a thread that serves sockets.</summary>
    private const int MaxFastLocal = 100;

    private readonly PooledBuffer _bytes = new();
    private readonly List<ArgumentRange> _ranges = [];
    private readonly List<Queued> _queued = [];
    private readonly List<Watched> _watched = [];
    private readonly List<Answer> _answers = [];

    // Arguments of the commands that the node answers itself, kept from EXEC until the reply.
    private readonly PooledBuffer _localBytes = new();
    private readonly List<ArgumentRange> _localRanges = [];

    // Routers of the keys: _routersOfParts if the EXEC uses several databases, else _router. LOCK.WITH and LEASE.SET add
    // conditions behind earlier commands, so the routers of the commands are collected apart and added at the end.
    private readonly List<IKeyRouter> _routersOfParts = [];
    private readonly List<IKeyRouter> _routersOfCommands = [];
    private IKeyRouter? _router;
    private long _watchedBytes;
    private bool _isInvalid;
    private bool _hasMissedWatch;
    private int _removedCount;

    // Number of queued commands that the node answers itself, of queued PUBLISH commands, and of queued scans.
    private int _local;
    private int _published;
    private int _scans;

    // Memory that the answers of scans keep from EXEC until the reply.
    private long _scanBytes;

    /// <summary>Memory of the queue and of the watched keys, bytes.</summary>
    public long Bytes => _bytes.Capacity + _localBytes.Capacity + _watchedBytes + _scanBytes + ((long)Unsafe.SizeOf<Queued>() * _queued.Capacity)
        + ((long)Unsafe.SizeOf<ArgumentRange>() * (_ranges.Capacity + _localRanges.Capacity)) + ((long)Unsafe.SizeOf<Answer>() * _answers.Capacity);

    /// <summary>True if the node's own part of the EXEC may take long.</summary>
    public bool IsSlow(RespSession session) => _local + _published + _scans > MaxFastLocal
        || (_published > 0 && session.Server.Channels.IsSlow(session.ChannelScope, GlobPattern.MaxBytes));

    /// <summary>
    /// Routers for an EXEC over several databases: one for each condition of its batch, then one for each command.
    /// Otherwise null.
    /// </summary>
    public IReadOnlyList<IKeyRouter>? RoutersOfParts => _routersOfParts.Count > 0 ? _routersOfParts : null;

    public int Count => _queued.Count;

    public long QueuedBytes => _bytes.Length + ((long)CommandCost * _queued.Count) + ((long)ArgumentCost * _ranges.Count);

    /// <summary>True between MULTI and EXEC.</summary>
    public bool IsOpen { get; private set; }

    public void Open() => IsOpen = true;

    /// <summary>The database that the latest queued SELECT chooses; null without a queued SELECT.</summary>
    public int? QueuedDatabase { get; private set; }

    /// <summary>A command between MULTI and EXEC was refused, so EXEC will be refused.</summary>
    public void Invalidate() => _isInvalid |= IsOpen;

    /// <summary>
    /// A command was refused. After a refused WATCH the next EXEC fails, because the client relies on it and may not
    /// have read the reply.
    /// </summary>
    public void OnCommandRefused(RespCommand command)
    {
        Invalidate();
        _hasMissedWatch |= command.IsWatch && !IsOpen;
    }

    /// <summary>Drops the queue and the watched keys.</summary>
    public void Discard()
    {
        Close();
        Unwatch();
    }

    /// <summary>Marks the watched keys as changed, because the client can no longer see them.</summary>
    public void InvalidateWatched()
    {
        var hasWatched = _hasMissedWatch || _watched.Count > 0;
        Unwatch();
        _hasMissedWatch = hasWatched;
    }

    public void Unwatch()
    {
        _watched.Clear();
        _watchedBytes = 0;
        _hasMissedWatch = false;
    }

    public void Queue(RespCommand command, RespArguments arguments, RespWriter writer, RespLimits limits)
    {
        var maxBytes = limits.MaxQueuedBytes;
        if ((command.Flags & CommandFlags.NoMulti) != 0)
        {
            Invalidate();
            writer.Error("ERR Command not allowed inside a transaction");
            return;
        }
        var size = QueuedBytes + CommandCost + ((long)ArgumentCost * arguments.Count);
        for (var i = 0; i < arguments.Count; i++)
            size += arguments[i].Length;
        if (size > maxBytes)
        {
            Invalidate();
            writer.Error($"ERR the transaction has {size} bytes; the limit is {maxBytes} bytes");
            return;
        }
        if (command.EncodeInMulti is null && _local == limits.MaxLocalCommands)
        {
            Invalidate();
            writer.Error($"ERR the transaction has too many commands without keys, such as '{command.Name}'; the limit is {limits.MaxLocalCommands}");
            return;
        }

        _local += command.EncodeInMulti is null ? 1 : 0;
        _scans += command.IsScan ? 1 : 0;
        _published += command.HasNoKeys ? 1 : 0;
        _queued.Add(new Queued(command, _ranges.Count, arguments.Count));
        for (var i = 0; i < arguments.Count; i++)
        {
            _ranges.Add(new ArgumentRange(_bytes.Length, arguments[i].Length));
            _bytes.Write(arguments[i]);
        }
        if (command.IsSelect && Replies.ReadDatabase(arguments[1], out var database) is null)
            QueuedDatabase = database;
        writer.Simple("QUEUED"u8);
    }

    /// <summary>WATCH: reads the revisions of the keys.</summary>
    public ReplyPlan Watch(RespSession session, RespArguments arguments, CommandSink sink)
    {
        var limits = session.Server.Limits;
        if (_watched.Count + arguments.Count - 1 > limits.MaxWatchedKeys)
            return ReplyPlan.Fail($"ERR the connection would watch {_watched.Count + arguments.Count - 1} keys; the limit is "
                + $"{limits.MaxWatchedKeys} keys");
        var bytes = _watchedBytes;
        for (var i = 1; i < arguments.Count; i++)
            bytes += arguments[i].Length;
        if (bytes > limits.MaxWatchedBytes)
            return ReplyPlan.Fail($"ERR the watched keys would have {bytes} bytes; the limit is {limits.MaxWatchedBytes} bytes");
        _watchedBytes = bytes;
        var watches = new Watched[arguments.Count - 1];
        for (var i = 1; i < arguments.Count; i++)
        {
            GetCommand.Encode(sink.BeginCommand(), arguments[i], headerOnly: true);
            watches[i - 1] = new Watched(arguments[i].ToArray(), session.Keys);
        }
        _watched.AddRange(watches);
        // A later read in the same pipeline must not be older than the revisions. If a reply is lost, WATCH reads
        // again, and the key may have changed since that later read (RespConnectionTests).
        return new ReplyPlan { Write = WriteWatched(watches), ResultCount = watches.Length, IsExclusive = true };
    }

    /// <summary>
    /// EXEC: encodes the queued commands into <paramref name="target"/>. False if there is nothing to submit; the reply
    /// is then already written.
    /// </summary>
    public bool TryExecute(RespSession session, CommandSink sink, PooledBuffer target, out ReplyPlan plan, out RequestKeys keys,
        out bool isOnePartition, out bool writes)
    {
        plan = default;
        isOnePartition = true;
        keys = new RequestKeys(session.Keys);
        writes = false;
        var (wasOpen, wasInvalid) = (IsOpen, _isInvalid);
        IsOpen = false;
        _isInvalid = false;
        if (!wasOpen || wasInvalid)
        {
            session.Writer.Error(wasOpen ? "EXECABORT Transaction discarded because of previous errors." : "ERR EXEC without MULTI");
            if (wasOpen)
                Discard();
            return false;
        }
        if (_hasMissedWatch)
        {
            session.Writer.NullArray();
            Discard();
            return false;
        }

        var database = session.Database;
        var areInOneDatabase = TryFindDatabase(session, ref keys);
        isOnePartition = false;
        if (areInOneDatabase ? !TryAddKeys(ref keys, out isOnePartition) : _queued.Exists(NeedsAllPartitions))
        {
            session.Writer.Error(areInOneDatabase ? Replies.NotTogetherInExec : Replies.SeveralDatabasesInExec);
            Discard();
            return false;
        }

        sink.Begin(target, isOnePartition, isExec: true);
        _routersOfParts.Clear();
        foreach (var watch in _watched)
        {
            sink.AddCondition(watch.Key, watch.Revision);
            if (!areInOneDatabase)
                _routersOfParts.Add(watch.Keys);
        }

        var hasConditions = _watched.Count > 0;
        Unwatch();
        _answers.Clear();
        _localBytes.Clear();
        _localRanges.Clear();
        (_removedCount, _scanBytes) = (0, 0);
        foreach (var queued in _queued)
        {
            ApplyQueuedSelect(session, queued);
            writes |= Encode(session, sink, queued);
            // An encoded command can be many times as long as its arguments.
            if (sink.IsTooLong)
                break;
            if (areInOneDatabase)
                continue;
            _routersOfParts.AddRange(Enumerable.Repeat(session.Keys, sink.ConditionCount - _routersOfParts.Count));
            _routersOfCommands.AddRange(Enumerable.Repeat(session.Keys, sink.Count - _routersOfCommands.Count));
        }

        _routersOfParts.AddRange(_routersOfCommands);
        _routersOfCommands.Clear();

        session.Select(database);
        if (sink.IsTooLong)
        {
            session.Writer.Error("ERR " + CommandLimits.Describe(CeilingKind.Command));
            Close();
            return false;
        }

        var (takesLong, hasLocal, hasMessages) = (IsSlow(session) || _answers.Exists(static a => a.Plan.IsSlow), _local > 0, _published > 0);
        // The queue is cleared here and not with the reply: an EXEC that ends as unavailable or unknown has no reply of
        // its own, and its commands must not run with the next EXEC.
        ForgetQueue();
        // The plan keeps the messages, because the answers are dropped when the client is disconnected.
        var messages = hasMessages ? _answers.SelectMany(static a => a.Plan.Messages ?? []).ToArray() : null;
        if (sink.Count == 0 && !hasConditions)
        {
            plan = new ReplyPlan { Write = WriteAnswers, IsLocal = true, IsSlow = takesLong, Messages = messages };
            if (hasMessages && session.Server.Channels.Nodes.HasPeers)
                return true;
            var none = default(ResultCursor);
            WriteList(session, null!, ref none);
            return false;
        }
        sink.Complete();
        plan = new ReplyPlan
        {
            Write = WriteAnswers,
            IsBatch = true,
            IsSlow = takesLong,
            HandlesRefusals = sink.HasRequired,
            IsExclusive = sink.HasRequired || hasLocal,
            Messages = messages,
        };
        return true;
    }

    /// <summary>Returns the messages of a completed operation if it is an EXEC that has taken effect; otherwise none.</summary>
    public static QueuedMessage[] MessagesOf(RespOperation operation)
    {
        if (operation.Plan.Messages is not { } messages)
            return [];
        // An operation that was never submitted has the status of its last use, and no result.
        var hasTakenEffect = operation.Plan.IsLocal || (operation.Status == OperationStatus.Completed && operation.Result.Length > 0
            && new CommandResult(operation.Result.Span).Status == ResultStatus.Ok);
        return hasTakenEffect ? messages : [];
    }

    public void Dispose()
    {
        _bytes.Dispose();
        _localBytes.Dispose();
    }

    /// <summary>
    /// Finds the database of all keys, including watched keys. False if they are in several databases. A queued SELECT
    /// changes the database.
    /// </summary>
    private bool TryFindDatabase(RespSession session, ref RequestKeys keys)
    {
        var database = session.Database;
        IKeyRouter? only = null;
        var areInOne = _watched.TrueForAll(w => (only ??= w.Keys) == w.Keys);
        foreach (var queued in _queued)
        {
            ApplyQueuedSelect(session, queued);
            if (queued.Command is { EncodeInMulti: not null, HasNoKeys: false })
                areInOne &= (only ??= session.Keys) == session.Keys;
        }

        session.Select(database);
        keys = new RequestKeys(_router = only ?? session.Keys);
        return areInOne;
    }

    /// <summary>
    /// Selects the database of the commands after a queued SELECT. The client's own database changes only with the
    /// reply: a refused EXEC selects nothing.
    /// </summary>
    private void ApplyQueuedSelect(RespSession session, Queued queued)
    {
        if (queued.Command.IsSelect)
            session.TrySelect(ArgumentsOf(queued)[1]);
    }

    private bool NeedsAllPartitions(Queued queued) =>
        queued.Command is { EncodeInMulti: not null, HasNoKeys: false, FindKeys: null } && !queued.Command.TryGetFirstKey(ArgumentsOf(queued), out _);

    /// <summary>
    /// Collects all keys, including watched keys. A command without a key concerns all partitions of the tenant. False
    /// if the tenant has several partitions and the EXEC contains such a command.
    /// </summary>
    private bool TryAddKeys(ref RequestKeys keys, out bool isOnePartition)
    {
        isOnePartition = true;
        foreach (var watch in _watched)
            isOnePartition &= keys.TryAdd(watch.Key);

        foreach (var queued in _queued)
        {
            var arguments = ArgumentsOf(queued);
            isOnePartition &= queued.Command.TryAddKeys(arguments, ref keys);
            if (NeedsAllPartitions(queued) && !keys.TryAddAll())
                return false;
        }

        return true;
    }

    private RespArguments ArgumentsOf(Queued queued) =>
        new(_bytes.Span, CollectionsMarshal.AsSpan(_ranges).Slice(queued.FirstRange, queued.RangeCount));

    private bool Encode(RespSession session, CommandSink sink, Queued queued)
    {
        var arguments = ArgumentsOf(queued);
        if (queued.Command.EncodeInMulti is not { } encode)
        {
            _answers.Add(new Answer(default) { Local = queued.Command, FirstRange = _localRanges.Count, RangeCount = arguments.Count });
            for (var i = 0; i < arguments.Count; i++)
            {
                _localRanges.Add(new ArgumentRange(_localBytes.Length, arguments[i].Length));
                _localBytes.Write(arguments[i]);
            }

            return false;
        }
        for (var i = 0; queued.Command.IsScan && i < arguments.Count; i++)
            _scanBytes += CommandCost + arguments[i].Length;
        var count = sink.Count;
        sink.IsAllOrNothing = false;
        var plan = encode(session, arguments, sink);
        if (sink.IsAllOrNothing && sink.Count > count + 1 && session.Server.Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.Required))
            sink.MarkRequiredFrom(count);
        Invariant.That(plan.Error is null || sink.Count == count, $"'{queued.Command.Name}' encoded something and then refused");
        _answers.Add(new Answer(plan) { First = count, Commands = sink.Count - count });
        return plan.Error is null && queued.Command.IsWrite;
    }

    /// <summary>
    /// Writes the replies. False if a refused command was removed and the transaction is submitted again, or if the replies wait for
    /// other nodes.
    /// </summary>
    private bool Write(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        if (operation.Plan.IsLocal || operation.HasWaited || results.Overall.Status == ResultStatus.Ok)
            return TryWriteList(session, operation, ref results);

        if (operation.Plan.HandlesRefusals
            && results.Overall.Status is ResultStatus.WrongKind or ResultStatus.StaleToken or ResultStatus.QuotaExceeded or ResultStatus.TooLarge
                or ResultStatus.StreamRefused
            && !results.Overall.FailedOnCondition && _removedCount < MaxRemoved)
        {
            if (!TryRemoveRefused(operation, results.Overall))
                return TryWriteList(session, operation, ref results);

            // The remaining commands use the same keys or fewer.
            if (operation.IsTransaction && RoutersOfParts is { } keys)
                operation.AddressTransaction(keys);
            else if (operation.IsTransaction)
                operation.AddressTransaction(_router!);
            return false;
        }

        if (results.Overall.Status == ResultStatus.ConditionFailed)
            session.Writer.NullArray();
        // The details of these refusals are in the result of the command.
        else if (results.Overall.Status is ResultStatus.QuotaExceeded or ResultStatus.StreamRefused)
            session.Writer.Error(Replies.Describe(results.Failure));
        else
            session.Writer.Error(Replies.Describe(results.Overall));
        Close();
        return true;
    }

    /// <summary>Removes the refused command from the batch. Its reply is the refusal. False if nothing is left to submit.</summary>
    private bool TryRemoveRefused(RespOperation operation, CommandResult refusal)
    {
        _removedCount++;
        var number = (int)refusal.FailedNumber;
        var place = _answers.FindIndex(a => number >= a.First && number < a.First + a.Commands);
        var (first, count) = (_answers[place].First, _answers[place].Commands);
        _answers[place] = new Answer(ReplyPlan.Fail(Replies.Describe(refusal.FailedResult)));
        for (var i = place + 1; i < _answers.Count; i++)
            _answers[i] = _answers[i] with { First = _answers[i].First - count };

        using var without = new PooledBuffer();
        var isBatch = BatchCommand.TryRead(operation.Command.Span[CommandEnvelope.Size..], out var batch);
        Invariant.That(isBatch, "an EXEC is no batch");
        var builder = new BatchBuilder(without);
        var parts = batch.Parts;
        for (var i = 0; i < batch.ConditionCount; i++)
        {
            BatchCommand.TryReadCondition(ref parts, out var revision, out var key, out var value);
            builder.AddCondition(key, revision, value);
        }

        for (var i = 0; i < batch.CommandCount; i++)
        {
            BatchCommand.TryReadCommand(ref parts, out var kind, out var body);
            if (i < first || i >= first + count)
                builder.Add(kind, body);
        }

        if (_routersOfParts.Count > 0)
            _routersOfParts.RemoveRange((int)batch.ConditionCount + first, count);
        operation.Command.Clear();
        operation.Command.Write(without.Span);
        return batch.CommandCount > count || batch.ConditionCount > 0;
    }

    /// <summary>Publishes the messages, and writes the replies when the other nodes have counted their subscribers.</summary>
    private bool TryWriteList(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        // Nodes answer in order, so the last question usually ends last.
        NodeQuestion? last = null;
        foreach (var answer in _answers)
            last = answer.Plan.Messages?[0].PublishOnce(session).OpenQuestion ?? last;
        if (operation.WaitsFor(last))
            return false;
        WriteList(session, operation, ref results);
        // EXEC counted as executed when it was submitted. CLIENT REPLY SKIP in the queue applies to the command
        // after EXEC.
        session.Channel.OnCommandExecuted();
        return true;
    }

    private void WriteList(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        session.Writer.Array(_answers.Count);
        var room = (long)session.Server.Limits.MaxLocalReplyBytes;
        foreach (var answer in _answers)
        {
            if (answer.Plan.Error is { } error)
                session.Writer.Error(error);
            else if (answer.Plan.Write is { } write)
                write(session, operation, answer.Plan, ref results);
            else
                WriteLocal(session, answer, ref room);
        }
        Close();
    }

    /// <summary>
    /// Executes a command that the node answers itself. It runs only now, so a refused EXEC does not change the
    /// connection.
    /// </summary>
    private void WriteLocal(RespSession session, Answer answer, ref long room)
    {
        if (room <= 0)
        {
            session.Writer.Error($"ERR the command was not executed: replies of commands without keys are over the limit of "
                + $"{session.Server.Limits.MaxLocalReplyBytes} bytes in a transaction");
            return;
        }

        var before = session.Writer.Written;
        answer.Local!.Handle!(session,
            new RespArguments(_localBytes.Span, CollectionsMarshal.AsSpan(_localRanges).Slice(answer.FirstRange, answer.RangeCount)));
        room -= session.Writer.Written - before;
    }

    private void Close()
    {
        IsOpen = false;
        _isInvalid = false;
        _answers.Clear();
        _scanBytes = 0;
        _routersOfParts.Clear();
        if (_answers.Capacity > KeptItems)
            _answers.Capacity = 0;
        if (_localBytes.Capacity > KeptBytes)
            _localBytes.Dispose();
        _localBytes.Clear();
        _localRanges.Clear();
        if (_localRanges.Capacity > KeptItems)
            _localRanges.Capacity = 0;
        ForgetQueue();
    }

    private void ForgetQueue()
    {
        QueuedDatabase = null;
        _queued.Clear();
        _ranges.Clear();
        (_local, _published, _scans) = (0, 0, 0);
        // An idle connection does not keep the memory of a long queue.
        if (_bytes.Capacity > KeptBytes)
            _bytes.Dispose();
        _bytes.Clear();
        if (_ranges.Capacity > KeptItems)
            _ranges.Capacity = 0;
        if (_queued.Capacity > KeptItems)
            _queued.Capacity = 0;
    }
}
