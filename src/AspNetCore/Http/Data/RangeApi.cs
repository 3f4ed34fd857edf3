using System.Text;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>The routes that list, count and delete a range of keys, and the one that reads many keys.</summary>
internal static class RangeApi
{
    /// <summary>Length of all keys and values at which a list ends before its limit.</summary>
    internal const int MaxListBytes = 1 << 20;

    private static readonly RouteParameter[] Bounds =
    [
        new("prefix", typeof(string), "First bytes of the keys."),
        new("from", typeof(string), "Least key of the range."),
        new("end", typeof(string), "First key behind the range."),
    ];

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants)
    {
        routes.MapGet("/v1/tenants/{name}/keys", (HttpContext context, string name) =>
            ApiResponse.WriteAsync(context, () => ListAsync(context, tenants, name), begins: true))
            .WithMetadata(new RouteDescription("listKeys", "Returns a page of keys in byte order, with their kinds.", typeof(KeyList))
            {
                Parameters =
                [
                    Bounds[0],
                    new("after", typeof(string), "Key behind which the list begins."),
                    new("limit", typeof(int), "Maximum number of keys, 1 to 1,000. Defaults to 100. A page also ends near 1 MiB."),
                    .. Bounds[1..],
                    new("reverse", typeof(bool), "True to list the greatest key first."),
                    new("continuation", typeof(string), "The 'continuation' of the previous page."),
                    new("values", typeof(bool), "True to return the values too. A collection has none."),
                ],
            });
        routes.MapGet("/v1/tenants/{name}/count", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var count = await tenants.Open(context, name).CountAsync(RangeOf(new ByteQuery(context)), default, context.RequestAborted);
            return ApiResponse.Ok(new KeyCount(count));
        })).WithMetadata(new RouteDescription("countKeys", "Counts the keys of a range.", typeof(KeyCount)) { Parameters = Bounds });
        routes.MapDelete("/v1/tenants/{name}/range", (HttpContext context, string name) =>
            ApiResponse.WriteAsync(context, () => DeleteAsync(context, tenants.Open(context, name))))
            .WithMetadata(new RouteDescription(AuditTrail.DeleteRange, "Deletes the keys of a range, in atomic steps. Locks stay.", typeof(KeyCount))
            {
                Parameters = [.. Bounds, new("all", typeof(bool), "True to allow a range without bounds.")],
            });
        routes.MapPost("/v1/tenants/{name}/get", (HttpContext context, string name) =>
            ApiResponse.WriteAsync(context, () => GetManyAsync(context, tenants, name), begins: true))
            .WithMetadata(new RouteRights(RouteAccess.ReadTenant))
            .WithMetadata(new RouteDescription("getKeys", "Returns values as of one moment, and leaves out missing keys.", typeof(KeyList))
            {
                Body = typeof(KeysRequest),
            });
    }

    /// <summary>Reads a page. Without the memory for its values, the request drops them, waits for the memory, and reads again.</summary>
    internal static async Task<RangePage<KeyEntry>> ReadAsync(
        Tenant tenant, KeyRange range, ScanOptions options, MemoryAccount.Allotment memory, CancellationToken cancellationToken)
    {
        while (true)
        {
            var room = new ResultRoom(memory);
            try
            {
                // One key more shows whether there are more.
                var scan = options with { Limit = 0, PageSize = options.Limit + 1 };
                var entries = tenant.Client.Scan(range, scan, options.KeysOnly ? null : room.Reserve, cancellationToken);
                // Other tenants may need the exemption, so its holder does not wait for the quota.
                return await KeyScans.ReadPageAsync(entries, options.Limit, MaxListBytes, () => memory.IsExempt && tenant.Client.IsPaced);
            }
            catch (UnavailableException) when (room.HasRefused)
            {
                await room.WaitAsync(cancellationToken);
            }
        }
    }

    private static KeyRange RangeOf(ByteQuery query) =>
        KeyRange.Prefix(query.BytesOf("prefix")).Intersect(KeyRange.Between(query.BytesOf("from"), query.BytesOf("end")));

    private static async Task<(int Status, byte[] Body)> ListAsync(HttpContext context, TenantDirectory tenants, string name)
    {
        using var memory = tenants.Memory.Replies.Begin(name);
        var query = new ByteQuery(context);
        var options = new ScanOptions
        {
            KeysOnly = !query.IsTrue("values"),
            IncludeCollections = true,
            Reverse = query.IsTrue("reverse"),
            Limit = (int)(query.NumberOf("limit", KeyApi.MaxLimit) ?? KeyApi.DefaultLimit),
            Continuation = Encoding.UTF8.GetString(query.BytesOf("continuation") ?? []),
        };
        var range = query.BytesOf("after") is { } after ? RangeOf(query).After(after, options.Reverse) : RangeOf(query);
        var page = await tenants.ReadPageAsync(context, name, tenant => ReadAsync(tenant, range, options, memory, context.RequestAborted));
        if (!options.KeysOnly)
            return await WriteValuesAsync(context, page, memory);
        var list = new KeyList([.. page.Items.Select(KeyDescription.Of)], page.Continuation is not null, page.Continuation);
        await HttpBody.WriteAsync(context, StatusCodes.Status200OK, HttpBody.Json, ClusterJson.Serialize(list));
        return (StatusCodes.Status200OK, []);
    }

    private static async Task<(int Status, byte[] Body)> DeleteAsync(HttpContext context, Tenant tenant)
    {
        var query = new ByteQuery(context);
        var range = RangeOf(query);
        // An unset variable in a script must not empty the tenant.
        if (!query.IsTrue("all") && range == KeyRange.All)
            throw new ArgumentException("The range has no bounds. Set 'prefix', 'from' or 'end', or 'all=true' to delete all keys.");
        var deleted = await ApiResponse.LimitTimeAsync(
            late => tenant.DeleteRangeAsync(range, default, late).AsTask(), "a part of the range may be deleted", context.RequestAborted);
        return ApiResponse.Ok(new KeyCount(deleted));
    }

    private static async Task<(int Status, byte[] Body)> GetManyAsync(HttpContext context, TenantDirectory tenants, string name)
    {
        using var memory = tenants.Memory.Replies.Begin(name);
        var request = await ApiResponse.ReadJsonAsync<KeysRequest>(context);
        if (request?.Keys is not { Count: <= KeyApi.MaxLimit } names || names.Contains(null))
            throw new ArgumentException($"The body must list up to {KeyApi.MaxLimit} keys: {{\"keys\":[\"a\",\"b\"]}}.");
        var keys = names.Select((key, i) => TransactionApi.Read(key!, $"keys[{i}]", request.Base64)).ToList();
        var tenant = tenants.Open(context, name);
        using var batch = tenant.CreateBatch();
        using var nothing = tenant.CreateBatch();
        keys.ForEach(key => batch.Get(key));
        var result = await TransactionApi.ExecuteAsync(tenant, batch, nothing, memory, context.RequestAborted);
        var found = keys.Zip(result.Items).Where(p => p.Second.Entry is not null).Select(p => new KeyEntry(p.First, p.Second.Entry!.Value));
        return await WriteValuesAsync(context, new() { Items = [.. found] }, memory);
    }

    /// <summary>Writes a <see cref="KeyList"/> in pieces.</summary>
    internal static async Task<(int Status, byte[] Body)> WriteValuesAsync(
        HttpContext context, RangePage<KeyEntry> page, MemoryAccount.Allotment memory)
    {
        SlowClientGuard.Begin(context, memory);
        context.Response.Headers.CacheControl = "no-store";
        await using var json = JsonPieces.Begin(context);
        json.WriteStartObject();
        json.WriteStartArray("keys");
        foreach (var (key, entry) in page.Items)
        {
            json.WriteStartObject();
            await JsonPieces.WriteBytesAsync(context, json, "key", "keyBase64", key);
            json.WriteString("kind", KeyKinds.NameOf(entry.Kind));
            json.WriteLongNumber("revision", entry.Revision, LongNumbers.AreQuoted(context));
            if (entry.ExpiresAt is { } expiresAt)
                json.WriteString("expiresAt", expiresAt);
            if (entry.Kind == KeyKind.Value)
                await JsonPieces.WriteBytesAsync(context, json, "value", "valueBase64", entry.Value);
            json.WriteEndObject();
            await JsonPieces.SendAsync(context, json);
        }

        json.WriteEndArray();
        json.WriteBoolean("hasMore", page.Continuation is not null);
        if (page.Continuation is not null)
            json.WriteString("continuation", page.Continuation);
        json.WriteEndObject();
        await json.FlushAsync(context.RequestAborted);
        return (StatusCodes.Status200OK, []);
    }
}
