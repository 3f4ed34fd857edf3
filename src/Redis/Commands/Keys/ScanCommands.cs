using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// KEYS, SCAN, RANDOMKEY and DBSIZE.
/// Invariant: SCAN returns a key that exists throughout the scan exactly once. It visits the partitions one after the
/// other, and the keys of a partition in byte order (RespCommandTests).
/// </summary>
internal static class ScanCommands
{
    private const uint PageCount = ScanOptions.PageCount, PageBytes = ScanOptions.PageBytes;

    /// <summary>Bytes of the shortest key in a reply: "$0" and an empty line.</summary>
    private const int MinKeyBytes = 6;

    private sealed class KeysState(ScanOptions options) : IPartialReply
    {
        public long Bytes => Found.Capacity;

        public ScanOptions Options { get; } = options;

        public PooledBuffer Found { get; } = new();

        public int Count { get; set; }

        /// <summary>Number of keys in the partitions, counted before the first page.</summary>
        public long Counted { get; set; }
    }

    private sealed record ScanState(ulong Cursor, ScanPlace? From, ScanOptions Options);

    private static readonly ReplyFormat KeysReply = static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var state = (KeysState)plan.State!;
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
        {
            state.Found.Dispose();
            return true;
        }
        var page = result.Scan;
        var collector = new RespWriter(state.Found);
        GlobPattern? pattern = null;
        while (page.MoveNext())
        {
            if (!state.Options.Matches(page.Key, ref pattern))
                continue;
            collector.Bulk(page.Key);
            state.Count++;
        }
        if (state.Found.Length > s.Server.Limits.MaxListedBytes)
        {
            s.Writer.Error($"ERR the reply would exceed the limit of {s.Server.Limits.MaxListedBytes} bytes; use SCAN");
            state.Found.Dispose();
            return true;
        }
        if (page.HasMore)
        {
            operation.Command.Clear();
            ScanCommand.Encode(operation.Command, state.Options.Prefix, page.Cursor, true, [], PageCount, PageBytes, namesOnly: true);
            return false;
        }

        if (operation.TryNextPartition())
        {
            operation.Command.Clear();
            ScanCommand.Encode(operation.Command, state.Options.Prefix, [], false, [], PageCount, PageBytes, namesOnly: true);
            return false;
        }

        s.Writer.Array(state.Count);
        s.Writer.Raw(state.Found.Span);
        state.Found.Dispose();
        return true;
    };

    /// <summary>Counts the keys of all partitions first, so that a reply that must exceed the limit is refused at once.</summary>
    private static readonly ReplyFormat CountedBeforeKeys =
        static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var state = (KeysState)plan.State!;
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
            return true;
        state.Counted += result.Number;
        if (operation.TryNextPartition())
            return false;
        if (state.Counted > s.Server.Limits.MaxListedBytes / MinKeyBytes)
        {
            s.Writer.Error($"ERR the reply with {state.Counted} keys would exceed the limit of {s.Server.Limits.MaxListedBytes} bytes; use SCAN");
            return true;
        }

        operation.Command.Clear();
        ScanCommand.Encode(operation.Command, [], [], false, [], PageCount, PageBytes, namesOnly: true);
        operation.AddressPartition(s.Keys, 0);
        operation.Plan = new() { Write = KeysReply, ResultCount = 1, State = state };
        return false;
    };

    private static readonly ReplyFormat ScanReply = static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (Replies.TryWriteError(s, result))
            return true;
        var state = (ScanState)plan.State!;
        // The partition was split, and another one has its index. The connection may have learned this from this
        // request.
        if (state.From is { } from && from.Partition != operation.Route.Partition)
        {
            s.Writer.Error(ScanOptions.UnknownCursor);
            return true;
        }

        var page = result.Scan;
        var index = IndexOf(s.Keys, operation.Route.Partition) ?? operation.PartitionIndex ?? 0;
        var cursor = page.HasMore ? Add(operation.Route.Partition, index, page.Cursor.ToArray())
            : index + 1 < s.Keys.Partitions ? Add(s.Keys.RouteOfPartition(index + 1).Partition, index + 1, []) : 0;
        if (cursor == 0 && state.From is not null)
            s.Server.Cursors.MarkFinished(state.Cursor);
        s.Writer.Array(2);
        s.Writer.Bulk(cursor.ToString(CultureInfo.InvariantCulture));
        using var found = new PooledBuffer();
        var collector = new RespWriter(found);
        var count = 0;
        GlobPattern? pattern = null;
        while (page.MoveNext())
        {
            if ((state.Options.HasType && page.Kind != state.Options.Kind) || !state.Options.Matches(page.Key, ref pattern))
                continue;
            collector.Bulk(page.Key);
            count++;
        }
        s.Writer.Array(count);
        s.Writer.Raw(found.Span);
        return true;

        ulong Add(uint partition, int index, byte[] key) =>
            s.Server.Cursors.Add(new ScanPlace(s.ChannelScope, s.Database, partition, index, key, state.Cursor));
    };

    // PartitionIndex is the first partition. The search visits the others in a circle.
    private static readonly ReplyFormat KeyReply = static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound && operation.PartitionIndex is { } searched && (searched + 1) % s.Keys.Partitions is var next
            && next != plan.PartitionIndex)
        {
            operation.AddressPartition(s.Keys, next);
            return false;
        }

        if (result.Status == ResultStatus.NotFound)
            s.Writer.Null();
        else if (!Replies.TryWriteError(s, result))
            s.Writer.Bulk(result.Body);
        return true;
    };

    /// <summary>Reads page by page. The keys of a page belong to one moment, but different pages to different moments.</summary>
    public static ReplyPlan Keys(RespSession session, RespArguments a, CommandSink sink)
    {
        if (a[1].Length > GlobPattern.MaxBytes)
            return ReplyPlan.Fail(Replies.PatternTooLong(a[1].Length));
        if (!a[1].IsEmpty && !a[1].ContainsAnyExcept((byte)'*'))
        {
            CountCommand.Encode(sink.BeginCommand());
            return new() { Write = CountedBeforeKeys, ResultCount = 1, State = new KeysState(new(Error: null)) };
        }

        var options = new ScanOptions(null, a[1].ToArray());
        ScanCommand.Encode(sink.BeginCommand(), options.Prefix, [], false, [], PageCount, PageBytes, namesOnly: true);
        return new() { Write = KeysReply, ResultCount = 1, State = new KeysState(options), IsSlow = options.IsSlow };
    }

    /// <summary>
    /// Fetches a cursor of another node, and new routes if those of the connection lack the cursor's partition. False while the command
    /// has to wait for them.
    /// </summary>
    public static bool TryFetchCursor(RespSession session, RespArguments a)
    {
        if (!ScanOptions.TryParseCursor(a[1], out var cursor) || cursor == 0)
            return true;
        if (!session.TryFetchCursor(cursor))
            return false;
        var database = session.MultiExec.QueuedDatabase ?? session.Database;
        if (session.Server.Cursors.FindPlace(session.ChannelScope, database, cursor) is not { } place)
            return true;
        var keys = session.KeysOf(database);
        return IndexOf(keys, place.Partition) is not null || session.TryRefreshRoutes(keys);
    }

    /// <summary>SCAN cursor [MATCH pattern] [COUNT n] [TYPE type]</summary>
    public static ReplyPlan Scan(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!ScanOptions.TryParseCursor(a[1], out var cursor))
            return ReplyPlan.Fail(ScanOptions.InvalidCursor);
        var options = ScanOptions.Read(a, 2, allowsType: true);
        if (options.Error is { } error)
            return ReplyPlan.Fail(error);
        var place = cursor == 0 ? null : session.Server.Cursors.FindPlace(session.ChannelScope, session.Database, cursor);
        if (place is not { IsOfElement: false } && cursor != 0)
            return ReplyPlan.Fail(ScanOptions.UnknownCursor);
        var from = place?.Key ?? [];
        // A page of names has no kinds, so a scan that must tell them apart reads the headers.
        ScanCommand.Encode(sink.BeginCommand(), options.Prefix, from, from.Length > 0, [],
            options.Count, PageBytes, keysOnly: true, namesOnly: options.Kind is null || !ValueKindTable.HasCollections);
        return new()
        {
            Write = ScanReply,
            ResultCount = 1,
            PartitionIndex = place is null ? 0 : IndexOf(session.Keys, place.Partition) ?? place.Index,
            State = new ScanState(cursor, place, options),
            IsSlow = options.IsSlow,
        };
    }

    public static ReplyPlan RandomKey(RespSession session, RespArguments a, CommandSink sink)
    {
        KeyAtCommand.Encode(sink.BeginCommand(), (ulong)Random.Shared.NextInt64(long.MaxValue));
        return new() { Write = KeyReply, ResultCount = 1, PartitionIndex = Random.Shared.Next(session.Keys.Partitions) };
    }

    public static ReplyPlan DbSize(RespSession session, RespArguments a, CommandSink sink)
    {
        CountCommand.Encode(sink.BeginCommand());
        return ReplyPlan.Of(Replies.Sum);
    }

    /// <summary>
    /// Returns the index of a partition in a connection's routes; null if they lack it. Each connection learns of a division by itself, so
    /// the index can differ between two connections.
    /// </summary>
    private static int? IndexOf(IKeyRouter keys, uint partition)
    {
        if (keys.Layout is not { } layout)
            return null;
        for (var i = 0; i < layout.Partitions.Count; i++)
        {
            if (layout.Partitions[i].Number == partition)
                return i;
        }

        return null;
    }
}
