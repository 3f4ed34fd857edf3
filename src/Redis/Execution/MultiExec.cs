using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// MULTI, EXEC and WATCH of one connection. EXEC becomes one batch and one log entry, with the condition that each
/// watched key still has its revision from WATCH.
/// Invariant: if the revision of a watched key is unknown, EXEC fails (RespConnectionTests).
/// Invariant: a failed EXEC leaves nothing for the next one (RespConnectionTests).
/// Invariant: a command that is refused has encoded nothing (checked in <see cref="Encode"/>).
/// </summary>
internal sealed class MultiExec : IDisposable
{
    private readonly record struct Queued(RespCommand Command, int FirstRange, int RangeCount);

    private sealed record Watched(byte[] Key, IKeyRouter Keys)
    {
        // No entry can write this revision.
        public ulong Revision { get; set; } = BatchCommand.LockFlag - 1;
    }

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

    /// <summary>Commands of one EXEC that the node may answer on a thread that serves sockets.</summary>
    private const int MaxFastLocal = 100;

    private readonly PooledBuffer _bytes = new();
    private readonly List<ArgumentRange> _ranges = [];
    private readonly List<Queued> _queued = [];
    private readonly List<Watched> _watched = [];

    // LOCK.WITH and LEASE.SET add conditions behind earlier commands, so the routers of the commands are collected apart from those of the
    // conditions.
    private readonly List<IKeyRouter> _routersOfCommands = [];
    private long _watchedBytes;
    private bool _isInvalid;
    private bool _hasMissedWatch;

    // Number of queued commands that the node answers itself, and of queued PUBLISH commands, scans and scripts.
    private int _local;
    private int _published;
    private int _scans;
    private int _scripts;

    /// <summary>Memory of the queue and of the watched keys, bytes.</summary>
    public long Bytes => _bytes.Capacity + _watchedBytes + ((long)Unsafe.SizeOf<Queued>() * _queued.Capacity)
        + ((long)Unsafe.SizeOf<ArgumentRange>() * _ranges.Capacity);

    /// <summary>True if EXEC may be encoded while earlier commands are in flight: the node itself has no part in it.</summary>
    public bool IsIndependent => _local + _published + _scans + _scripts == 0;

    /// <summary>True if the node's own part of the EXEC may take long.</summary>
    public bool IsSlow(RespSession session) => _local + _published + _scans > MaxFastLocal || HasSources
        || (_published > 0 && session.Server.Channels.IsSlow(session.ChannelScope, GlobPattern.MaxBytes));

    public int Count => _queued.Count;

    public long QueuedBytes => _bytes.Length + ((long)CommandCost * _queued.Count) + ((long)ArgumentCost * _ranges.Count);

    /// <summary>True between MULTI and EXEC.</summary>
    public bool IsOpen { get; private set; }

    /// <summary>True if a queued command may have to compile a script.</summary>
    public bool HasSources { get; private set; }

    public void Open() => IsOpen = true;

    public RespArguments GetQueued(int index, out RespCommand command)
    {
        command = _queued[index].Command;
        return ArgumentsOf(_queued[index]);
    }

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
        _scripts += command.IsScript ? 1 : 0;
        HasSources |= command.HasSource;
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
    /// EXEC: encodes the queued commands into <paramref name="operation"/>. False if there is nothing to submit; the reply
    /// is then already written.
    /// </summary>
    public bool TryExecute(RespSession session, CommandSink sink, RespOperation operation, out ReplyPlan plan, out RequestKeys keys,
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

        if (_scripts > 0)
        {
            plan = session.Server.Scripts!.PlanExec(session, _queued.ConvertAll(q => (q.Command, ArgumentsOf(q).ToArrays())),
                [.. _watched.Select(static w => new WatchedRevision(w.Keys, w.Key, w.Revision))]);
            Discard();
            return true;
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

        sink.Begin(operation.Command, isOnePartition, isExec: true);
        operation.IsExec = true;
        var replies = operation.ExecReplies;
        replies.Router = keys.Router;
        foreach (var watch in _watched)
        {
            sink.AddCondition(watch.Key, watch.Revision);
            if (!areInOneDatabase)
                replies.Routers.Add(watch.Keys);
        }

        var hasConditions = _watched.Count > 0;
        Unwatch();
        foreach (var queued in _queued)
        {
            ApplyQueuedSelect(session, queued);
            writes |= Encode(session, sink, queued, operation);
            // An encoded command can be many times as long as its arguments.
            if (IsOversized(session, sink))
                break;
            if (areInOneDatabase)
                continue;
            replies.Routers.AddRange(Enumerable.Repeat(session.Keys, sink.ConditionCount - replies.Routers.Count));
            _routersOfCommands.AddRange(Enumerable.Repeat(session.Keys, sink.Count - _routersOfCommands.Count));
        }

        replies.Routers.AddRange(_routersOfCommands);
        _routersOfCommands.Clear();

        session.Select(database);
        if (IsOversized(session, sink))
        {
            session.Writer.Error("ERR " + CommandLimits.Describe(sink.IsTooLong ? CeilingKind.Command : CeilingKind.Accesses));
            Close();
            return false;
        }

        var (takesLong, hasLocal, hasMessages) = (IsSlow(session) || replies.IsSlow, _local > 0, _published > 0);
        // The queue is cleared here and not with the reply: an EXEC that ends as unavailable or unknown has no reply of
        // its own, and its commands must not run with the next EXEC.
        Close();
        operation.ReplyBytes += replies.Bytes;
        if (sink.Count == 0 && !hasConditions)
        {
            plan = new ReplyPlan { Write = ExecReplies.Format, IsLocal = true, IsSlow = takesLong };
            if (hasMessages && session.Server.Channels.Nodes.HasPeers)
                return true;
            var none = default(ResultCursor);
            replies.WriteList(session, null!, ref none);
            return false;
        }
        if (replies.MessageCount > 0 && isOnePartition && MessageNumbers.AreSupported(session.Server.Executor))
            sink.NumberMessages(replies.MessageCount);
        sink.Complete();
        plan = new ReplyPlan
        {
            Write = ExecReplies.Format,
            IsBatch = true,
            IsSlow = takesLong,
            WorkBytes = takesLong ? replies.CombineWorkBytes() : null,
            HandlesRefusals = sink.HasRequired,
            IsExclusive = sink.HasRequired || hasLocal,
        };
        return true;
    }

    public void Dispose() => _bytes.Dispose();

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
        keys = new RequestKeys(only ?? session.Keys);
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

    private bool Encode(RespSession session, CommandSink sink, Queued queued, RespOperation operation)
    {
        var arguments = ArgumentsOf(queued);
        if (queued.Command.EncodeInMulti is not { } encode)
        {
            operation.ExecReplies.AddLocal(queued.Command, arguments);
            return false;
        }
        for (var i = 0; queued.Command.IsScan && i < arguments.Count; i++)
            operation.ReplyBytes += CommandCost + arguments[i].Length;
        var count = sink.Count;
        sink.IsAllOrNothing = false;
        var plan = encode(session, arguments, sink);
        if (sink.IsAllOrNothing && sink.Count > count + 1 && session.Server.Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.Required))
            sink.MarkRequiredFrom(count);
        Invariant.That(plan.Error is null || sink.Count == count, $"'{queued.Command.Name}' encoded something and then refused");
        operation.ExecReplies.Add(plan, count, sink.Count - count);
        return plan.Error is null && queued.Command.IsWrite;
    }

    private static bool IsOversized(RespSession session, CommandSink sink) =>
        sink.IsTooLong || (sink.Count > CommandLimits.AccessCeiling && sink.Count > session.MaxKeys);

    private void Close()
    {
        IsOpen = false;
        _isInvalid = false;
        QueuedDatabase = null;
        HasSources = false;
        _queued.Clear();
        _ranges.Clear();
        (_local, _published, _scans, _scripts) = (0, 0, 0, 0);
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
