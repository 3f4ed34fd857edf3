using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>Counts the keys of a range, partition by partition.</summary>
/// <remarks>Invariant: a key that exists during the whole call counts once, whichever partitions are split (<c>PartitionRequestTests</c>).</remarks>
internal static class RangeCounts
{
    public static ValueTask<long> CountAsync(
        this TenantClient client, KeyRange range, bool valuesOnly, ReadOptions options, CancellationToken cancellationToken)
    {
        TenantChecks.Bounds(range);
        byte[]? after = null;
        var request = new PartitionRequest<Page>(client.Pin(), TenantChecks.Kind(options.Consistency), Encode, Read)
        {
            Timeout = options.Timeout,
            BeforeStep = walk => after = walk.ResumeKey,
            FindCursor = static page => page.Cursor,
        };
        return SumAsync();

        void Encode(Operation operation) =>
            CountRangeCommand.Encode(operation.Command, after is null ? range.From.Span : after, after is not null, range.End.Span, valuesOnly);

        async ValueTask<long> SumAsync() =>
            (await request.AskAllAsync(static (page, _) => page.Count, cancellationToken).ConfigureAwait(false)).Sum();
    }

    private static Page Read(Operation operation, CommandResult result)
    {
        var page = result.Status == ResultStatus.Ok ? result.Scan : throw TenantChecks.ErrorOf(result, operation.Request);
        return new Page(page.Count, page.HasMore ? page.Cursor.ToArray() : null);
    }

    private sealed record Page(long Count, byte[]? Cursor);
}
