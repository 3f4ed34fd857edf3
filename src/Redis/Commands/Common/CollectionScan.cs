using System.Globalization;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// HSCAN and the same command for other kinds. A small collection is one page. The cursors of a large one are in <see cref="ScanCursors"/>,
/// and stay valid when its partition moves or is split.
/// Invariant: an element that exists throughout the scan is returned exactly once, and a cursor is valid only for its key (RespHashTests).
/// </summary>
/// <param name="prefix">Beginning of the stored names of the elements that are listed. Clients and their patterns do not see it.</param>
/// <param name="writeValue">Writes the value behind each name; null to list names only.</param>
internal sealed class CollectionScan(ValueKind kind, byte[] prefix, Action<RespWriter, ReadOnlySpan<byte>>? writeValue)
{
    private sealed record ScanState(byte[] Key, ulong Cursor, bool IsKnown, ScanOptions Options);

    /// <summary>Awaits the feature level, and fetches a cursor of another node. False while the command has to wait.</summary>
    public static bool TryPrepare(RespSession session, RespArguments a) =>
        CollectionLevel.TryAwait(session, a) && (!ScanOptions.TryParseCursor(a[2], out var cursor) || cursor == 0 || session.TryFetchCursor(cursor));

    /// <summary>HSCAN key cursor [MATCH pattern] [COUNT n]</summary>
    public ReplyPlan Encode(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!ScanOptions.TryParseCursor(a[2], out var cursor))
            return ReplyPlan.Fail(ScanOptions.InvalidCursor);
        var options = ScanOptions.Read(a, 3, allowsType: false);
        var last = cursor == 0 ? null : session.Server.Cursors.FindPlace(session.ChannelScope, session.Database, cursor)?.FindElement(a[1]);
        ElementScanCommand.Encode(sink.BeginCommand(), kind, a[1], new ElementPage
        {
            Prefix = prefix.Length == 0 ? options.Prefix : (byte[])[.. prefix, .. options.Prefix],
            From = last,
            Exclusive = last is not null,
            NamesOnly = writeValue is null,
            MaxCount = options.Count,
            MaxBytes = ScanOptions.PageBytes,
        });
        var state = new ScanState(a[1].ToArray(), cursor, cursor == 0 || last is not null, options);
        return ReplyPlan.Of(PageOf(state)) with { IsSlow = options.IsSlow };
    }

    private void WritePage(RespSession session, ScanState state, CollectionResult collection)
    {
        using var found = new PooledBuffer();
        var collector = new RespWriter(found);
        var count = 0;
        GlobPattern? pattern = null;
        var page = new ElementList(collection.Items);
        while (page.MoveNext())
        {
            var name = page.Name[prefix.Length..];
            if (!state.Options.Matches(name, ref pattern))
                continue;
            collector.Bulk(name);
            writeValue?.Invoke(collector, page.Value);
            count += writeValue is null ? 1 : 2;
        }

        var cursor = collection.HasMore
            ? session.Server.Cursors.Add(
                ScanPlace.OfElement(session.ChannelScope, session.Database, state.Key, page.Name), state.Cursor, session.IsReader)
            : 0;
        if (cursor == 0 && state is { Cursor: not 0, IsKnown: true })
            session.Server.Cursors.MarkFinished(state.Cursor);
        session.Writer.Array(2);
        session.Writer.Bulk(cursor.ToString(CultureInfo.InvariantCulture));
        session.Writer.Array(count);
        session.Writer.Raw(found.Span);
    }

    private ReplyFormat PageOf(ScanState state) => Replies.OfCollection((s, in _, collection) =>
    {
        // As in Redis, the options matter only if the key exists, and the cursor only if the collection is large.
        if (collection.Count > 0 && state.Options.Error is { } error)
            s.Writer.Error(error);
        else if (collection.IsLarge && !state.IsKnown)
            s.Writer.Error(ScanOptions.UnknownCursor);
        else
            WritePage(s, state, collection);
    });
}
