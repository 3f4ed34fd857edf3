using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>One answer to a count.</summary>
/// <param name="Count">Number of keys.</param>
/// <param name="Revision">Revision of the partition at which they were counted.</param>
/// <param name="IsLasting">True if the node has confirmed that none of them has an expiry time.</param>
internal readonly record struct CountedPage(long Count, ulong Revision, bool IsLasting);

/// <summary>Counts the keys of a range, partition by partition.</summary>
/// <remarks>Invariant: a key that exists during the whole call counts once, whichever partitions are split (<c>PartitionRequestTests</c>).</remarks>
internal static class RangeCounts
{
    public static ValueTask<long> CountAsync(
        this TenantClient client, KeyRange range, bool valuesOnly, ReadOptions options, CancellationToken cancellationToken)
    {
        return SumAsync(client.CountPagesAsync(range, valuesOnly, options, cancellationToken));

        static async ValueTask<long> SumAsync(Task<List<CountedPage>> pages) => (await pages.ConfigureAwait(false)).Sum(static page => page.Count);
    }

    public static Task<List<CountedPage>> CountPagesAsync(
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
        return request.AskAllAsync(static (page, _) => page.Counted, cancellationToken);

        void Encode(Operation operation) =>
            CountRangeCommand.Encode(operation.Command, after is null ? range.From.Span : after, after is not null, range.End.Span, valuesOnly);
    }

    private static Page Read(Operation operation, CommandResult result)
    {
        var page = result.Status == ResultStatus.Ok ? result.Scan : throw TenantChecks.ErrorOf(result, operation.Request);
        return new Page(new(page.Count, result.Revision, page.IsLasting), page.HasMore ? page.Cursor.ToArray() : null);
    }

    private sealed record Page(CountedPage Counted, byte[]? Cursor);
}
