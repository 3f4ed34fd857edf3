using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /v1/tenants/NAME/indexes lists the stored indexes, and GET /v1/tenants/NAME/lookup?prefix=P&amp;index=I&amp;equal=JSON reads records
/// by one of them. GET /v1/tenants/NAME/subscriptions lists the subscriptions.
/// Errors: 409 for an index that is missing or half-built, 429 for a quota, 503 if the read failed.
/// </summary>
internal static class IndexApi
{
    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants)
    {
        routes.MapGet("/v1/tenants/{name}/indexes", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var indexes = await tenants.Open(context, name).Client.ListIndexesAsync(context.RequestAborted);
            return ApiResponse.Ok(indexes.Select(IndexSummary.Of).ToList());
        })).WithMetadata(new RouteDescription("listIndexes", "Returns indexes with the progress of their builds.", typeof(List<IndexSummary>)));
        routes.MapGet("/v1/tenants/{name}/subscriptions", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var subscriptions = await tenants.Open(context, name).Client.ListSubscriptionsAsync(context.RequestAborted);
            return ApiResponse.Ok(subscriptions.Select(SubscriptionSummary.Of).ToList());
        })).WithMetadata(new RouteDescription("listSubscriptions", "Returns subscriptions with their backlogs.", typeof(List<SubscriptionSummary>)));
        routes.MapGet("/v1/tenants/{name}/lookup", (HttpContext context, string name) => ApiResponse.WriteAsync(context,
        async () =>
        {
            using var memory = tenants.Memory.Replies.Begin(name);
            var page = await LookUpAsync(tenants.Open(context, name).Client, new ByteQuery(context), memory, context.RequestAborted);
            return await RangeApi.WriteValuesAsync(context, page, memory);
        },
        begins: true)).WithMetadata(new RouteDescription("lookUpRecords", "Returns a page of records in the order of an index.", typeof(KeyList))
        {
            Parameters =
            [
                new("prefix", typeof(string), "Prefix of the record set.") { IsRequired = true },
                new("index", typeof(string), "Name of the index.") { IsRequired = true },
                new("equal", typeof(string), "JSON array with the values of the index's first properties. Without it, all records match."),
                new("limit", typeof(int), "Maximum number of records, 1 to 1,000. Defaults to 100. A page also ends near 1 MiB."),
                new("reverse", typeof(bool), "True to list the greatest values first."),
                new("continuation", typeof(string), "The 'continuation' of the previous page."),
            ],
        });
    }

    private static Task<RangePage<KeyEntry>> LookUpAsync(
        TenantClient client, ByteQuery query, MemoryAccount.Allotment memory, CancellationToken cancellation)
    {
        var (prefix, index, values) = (RequireText(query, "prefix"), RequireText(query, "index"), ParseValues(query.BytesOf("equal")));
        var options = new ScanOptions
        {
            Reverse = query.IsTrue("reverse"),
            Limit = (int)(query.NumberOf("limit", KeyApi.MaxLimit) ?? KeyApi.DefaultLimit),
            Continuation = Encoding.UTF8.GetString(query.BytesOf("continuation") ?? []),
        };
        return new IndexLookup(client, prefix, index, values, memory).ReadAsync(options, cancellation);
    }

    private static string RequireText(ByteQuery query, string name) => query.BytesOf(name) is { Length: > 0 } text && Utf8.IsValid(text)
        ? Encoding.UTF8.GetString(text) : throw new ArgumentException($"The parameter '{name}' is required, and must be UTF-8 text.");

    /// <summary>Returns the items of a JSON array as text. A number keeps all its digits.</summary>
    private static List<string?> ParseValues(byte[]? json)
    {
        try
        {
            return json is null or [] ? [] : [.. JsonElement.Parse(json.AsSpan()).EnumerateArray().Select(value =>
                value.ValueKind is JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False ? value.GetRawText() : value.GetString())];
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            throw new ArgumentException("The parameter 'equal' must be a JSON array of plain values, such as [\"blue\",7].", e);
        }
    }
}
