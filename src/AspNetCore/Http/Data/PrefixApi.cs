using System.Text;
using System.Text.Unicode;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>GET /v1/tenants/NAME/prefixes?prefix=P&amp;separators=S&amp;after=NEXT&amp;limit=N: one level of the tree that keys form.</summary>
internal static class PrefixApi
{
    private const int MaxLimit = 100;

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapGet("/v1/tenants/{name}/prefixes", (HttpContext context, string name) =>
            ApiResponse.WriteAsync(context, async () => ApiResponse.Ok(await ListAsync(context, tenants.Open(context, name)))))
            .WithMetadata(new RouteDescription("listPrefixes", "Returns the beginnings of keys, up to the next separator.", typeof(PrefixList))
            {
                Parameters =
                [
                    new("prefix", typeof(string), "Text with which the prefixes begin."),
                    new("separators", typeof(string), "ASCII characters that end a prefix. Defaults to ':/'."),
                    new("after", typeof(string), "The 'next' of the previous page. Only the last page has none; others can be empty."),
                    new("limit", typeof(int), "Maximum number of prefixes, 1 to 100. Defaults to 100."),
                ],
            });

    private static Task<PrefixList> ListAsync(HttpContext context, Tenant tenant)
    {
        var query = new ByteQuery(context);
        var prefix = query.BytesOf("prefix") ?? [];
        var separators = query.BytesOf("separators") ?? ":/"u8.ToArray();
        if (!Utf8.IsValid(prefix))
            throw new ArgumentException("The parameter 'prefix' must be UTF-8 text.");
        if (separators.Length == 0 || !Ascii.IsValid(separators))
            throw new ArgumentException("The parameter 'separators' must be one or more ASCII characters.");
        var search = new PrefixSearch(tenant, prefix, [.. separators.Distinct()], (int)(query.NumberOf("limit", MaxLimit) ?? MaxLimit));
        return search.ReadAsync(query.BytesOf("after") is { } after ? Encoding.UTF8.GetString(after) : null, context.RequestAborted);
    }
}
