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
/// SCAN, RANDOMKEY and DBSIZE.
/// Invariant: SCAN returns a key that exists throughout the scan exactly once. It visits the partitions one after the
/// other, and the keys of a partition in byte order. A cursor stays valid through splits (RespCommandTests, RespSplitTests).
/// </summary>
internal static class ScanCommands
{
    private static readonly ReplyFormat KeyOrNull = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
        WriteKey(s, results.Next());

    /// <summary>
    /// Fetches a cursor of another node, and new routes if that node knew of a later split. False while the command has to wait for them.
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
        return ScanPositions.ToWalk(place, keys) is not null || session.TryRefreshRoutes(keys, out var error) || error is not null;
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
        // The routes were known when the command was queued. An EXEC has no step to load them again.
        if (session.Keys.Layout is not { } layout)
            return ReplyPlan.Fail("TRYAGAIN the database was dropped or replaced");
        var walk = cursor == 0 ? new PartitionWalk(session.Keys, layout) : ScanPositions.ToWalk(place, session.Keys);
        if (walk is null)
            return ReplyPlan.Fail(ScanOptions.UnknownCursor);
        return new ScanPage(cursor, options).Begin(session.Keys, sink, walk) with { IsSlow = options.IsSlow };
    }

    public static ReplyPlan RandomKey(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!WalkingCommand.IsNeeded(session, sink) && (sink.IsExec || !session.IsReader))
        {
            EncodeRandomKey(sink.BeginCommand());
            return ReplyPlan.Of(KeyOrNull);
        }

        var walk = session.Keys.Layout is { } layout
            ? new PartitionWalk(session.Keys, layout, new(layout.StartOf(Random.Shared.Next(layout.Partitions.Count)), [])) : null;
        return new KeySearch(walk?.Position.Start ?? 0).Begin(session.Keys, sink, walk);
    }

    public static ReplyPlan DbSize(RespSession session, RespArguments a, CommandSink sink)
    {
        if (WalkingCommand.IsNeeded(session, sink))
            return new KeyCount().Begin(session.Keys, sink);
        CountCommand.Encode(sink.BeginCommand());
        return ReplyPlan.Of(Replies.Number);
    }

    /// <summary>Appends the keys of a page that match the options, encoded as RESP. Returns their number.</summary>
    public static int CollectMatches(CommandResult result, ScanOptions options, PooledBuffer into)
    {
        var collector = new RespWriter(into);
        var count = 0;
        GlobPattern? pattern = null;
        for (var page = result.Scan; page.MoveNext();)
        {
            if ((options.HasType && page.Kind != options.Kind) || !options.Matches(page.Key, ref pattern))
                continue;
            collector.Bulk(page.Key);
            count++;
        }

        return count;
    }

    private static void EncodeRandomKey(PooledBuffer into) => KeyAtCommand.Encode(into, (ulong)Random.Shared.NextInt64(long.MaxValue));

    private static bool WriteKey(RespSession session, CommandResult result)
    {
        if (result.Status == ResultStatus.NotFound)
            session.Writer.Null();
        else if (!Replies.TryWriteError(session, result))
            session.Writer.Bulk(result.Body);
        return true;
    }

    /// <summary>One step of a walk that the client continues with the cursor.</summary>
    private sealed class ScanPage(ulong cursor, ScanOptions options) : WalkingCommand
    {
        protected override bool IsExclusive => false;

        // A page of names has no kinds, so a scan that must tell them apart reads the headers.
        protected override void EncodeVisit(PooledBuffer into, byte[]? after) =>
            ScanCommand.Encode(into, options.Prefix, after, after is not null, [], options.Count, ScanOptions.PageBytes, keysOnly: true,
                namesOnly: options.Kind is null || !ValueKindTable.HasCollections);

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            var next = MoveBehindPage(result) ? session.Server.Cursors.Add(ScanPositions.ToPlace(session, Walk), cursor, session.IsReader) : 0;
            if (next == 0 && cursor != 0)
                session.Server.Cursors.MarkFinished(cursor);
            using var found = new PooledBuffer();
            session.Writer.Array(2);
            session.Writer.Bulk(next.ToString(CultureInfo.InvariantCulture));
            session.Writer.Array(CollectMatches(result, options, found));
            session.Writer.Raw(found.Span);
            return true;
        }
    }

    /// <summary>Visits the partitions in a circle, from the one at <paramref name="start"/>, until one has a key.</summary>
    private sealed class KeySearch(int start) : WalkingCommand
    {
        private bool _hasWrapped;

        // A reader that has drawn a secret key gets the partition's first visible one.
        private bool _isListing;

        protected override bool IsExclusive => false;

        protected override void EncodeVisit(PooledBuffer into, byte[]? after)
        {
            if (_isListing)
                ScanCommand.Encode(into, [], after, after is not null, [], maxCount: 1, ScanOptions.PageBytes, namesOnly: true);
            else
                EncodeRandomKey(into);
        }

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            if (!_isListing && result.Status == ResultStatus.Ok)
                return WriteKey(session, result);
            if (!_isListing && session.IsReader)
            {
                _isListing = true;
                return PrepareStep(operation);
            }

            var page = _isListing ? result.Scan : default;
            if (page.MoveNext())
            {
                session.Writer.Bulk(page.Key);
                return true;
            }

            if (page.HasMore)
                return !TryReadNextPage(operation, result);
            _isListing = false;
            if (TryVisitNext(operation) && (!_hasWrapped || Walk.Position.Start < start))
                return false;
            if (_hasWrapped || start == 0)
            {
                session.Writer.Null();
                return true;
            }

            _hasWrapped = true;
            return BeginWalk(session.Keys, operation);
        }
    }

    private sealed class KeyCount : WalkingCommand
    {
        private long _sum;

        protected override bool IsExclusive => false;

        protected override void EncodeVisit(PooledBuffer into, byte[]? after) => CountCommand.Encode(into);

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            _sum += result.Number;
            if (TryVisitNext(operation))
                return false;
            session.Writer.Integer(_sum);
            return true;
        }
    }
}
