using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>KEYS. It reads page by page. The keys of a page belong to one moment, but different pages to different moments.</summary>
internal sealed class KeyListing(ScanOptions options, PooledBuffer found) : WalkingCommand
{
    /// <summary>Bytes of the shortest key in a reply: "$0" and an empty line.</summary>
    private const int MinKeyBytes = 6;

    // If all keys match, a first walk counts them, so that a reply that must exceed the limit is refused at once.
    private bool _isCounting;
    private long _count;

    public override long Bytes => found.Capacity;

    protected override bool IsExclusive => false;

    public static ReplyPlan Encode(RespSession session, RespArguments a, CommandSink sink)
    {
        if (a[1].Length > GlobPattern.MaxBytes)
            return ReplyPlan.Fail(Replies.PatternTooLong(a[1].Length));
        var matchesAll = !a[1].IsEmpty && !a[1].ContainsAnyExcept((byte)'*');
        var options = matchesAll ? new ScanOptions(Error: null) : new ScanOptions(null, a[1].ToArray());
        return new KeyListing(options, new PooledBuffer()) { _isCounting = matchesAll }.Begin(session.Keys, sink) with { IsSlow = options.IsSlow };
    }

    protected override void EncodeVisit(PooledBuffer into, byte[]? after)
    {
        if (_isCounting)
            CountCommand.Encode(into);
        else
            ScanCommand.Encode(into, options.Prefix, after, after is not null, [], ScanOptions.PageCount, ScanOptions.PageBytes, namesOnly: true);
    }

    protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result) =>
        _isCounting ? OnCounted(session, operation, result) : OnListed(session, operation, result);

    protected override bool OnFailed(RespSession session, RespOperation operation, string error)
    {
        found.Dispose();
        return base.OnFailed(session, operation, error);
    }

    private bool OnCounted(RespSession session, RespOperation operation, CommandResult result)
    {
        _count += result.Number;
        if (TryVisitNext(operation))
            return false;
        var limit = session.Server.Limits.MaxListedBytes;
        if (_count > limit / MinKeyBytes)
            return OnFailed(session, operation, $"ERR the reply with {_count} keys would exceed the limit of {limit} bytes; use SCAN");

        _isCounting = false;
        _count = 0;
        return BeginWalk(session.Keys, operation);
    }

    private bool OnListed(RespSession session, RespOperation operation, CommandResult result)
    {
        _count += ScanCommands.CollectMatches(result, options, found);
        if (found.Length > session.Server.Limits.MaxListedBytes)
            return OnFailed(session, operation, $"ERR the reply would exceed the limit of {session.Server.Limits.MaxListedBytes} bytes; use SCAN");

        if (TryReadNextPage(operation, result))
            return false;
        session.Writer.Array(_count);
        session.Writer.Raw(found.Span);
        found.Dispose();
        return true;
    }
}
