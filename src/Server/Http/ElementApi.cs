using System.Text.Json;
using System.Text.Unicode;
using Microsoft.Net.Http.Headers;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Server.Http;

/// <summary>
/// GET /v1/tenants/NAME/elements/KEY?prefix=P&amp;after=NAME&amp;limit=N: one page of a collection, with the key's revision as the <c>ETag</c>.
/// Errors: 404 for a key that does not exist, 409 if it holds no collection, 412 for <c>If-Match</c>, 429 for a quota, 503 if the read failed.
/// </summary>
internal static class ElementApi
{
    /// <summary>End of the error that refers a client from the value of a key to this route. The command line looks for it.</summary>
    public const string EndOfHint = "/elements/KEY.";

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapGet("/v1/tenants/{name}/elements/{**key}", (HttpContext context, string name) => ApiResponse.WriteAsync(context,
        async () =>
        {
            using var memory = KeyApi.Memory.Begin(name);
            var query = new ByteQuery(context);
            var limit = (int)(query.NumberOf("limit", KeyApi.MaxLimit) ?? KeyApi.DefaultLimit);
            var page = await ReadAsync(tenants.Open(name), ByteQuery.KeyOf(context, "elements"), query.BytesOf("prefix") ?? [],
                query.BytesOf("after"), limit, memory, context.RequestAborted);
            await WriteAsync(context, page ?? throw KeyApi.IsMissing());
            return (StatusCodes.Status200OK, []);
        },
        begins: true)).WithMetadata(new RouteDescription("listElements", "Returns elements of a collection: the fields of a hash, in byte order.")
        {
            Answers =
            [
                new(StatusCodes.Status200OK, typeof(ElementResponse)) { Headers = [HeaderNames.ETag] },
                new(StatusCodes.Status304NotModified) { Headers = [HeaderNames.ETag] },
            ],
            Parameters =
            [
                new("prefix", typeof(string), "First bytes of the names."),
                new("after", typeof(string), "Name behind which the page begins."),
                new("limit", typeof(int), "Maximum number of elements, 1 to 1,000. Defaults to 100. A page also ends near 256 KiB."),
                KeyCondition.Match,
                KeyCondition.NoneMatch,
            ],
        });

    /// <summary>Reads a page. Without the memory for a long page, the request drops the page, waits for the memory, and reads again.</summary>
    internal static async Task<ListedElements?> ReadAsync(
        Tenant tenant, byte[] key, byte[] prefix, byte[]? after, int limit, BodyMemory.Share memory, CancellationToken cancellationToken)
    {
        var needed = 0L;
        while (true)
        {
            var (hadRoom, page) = await tenant.TryListElementsAsync(key, prefix, after, limit, HasRoomFor, cancellationToken);
            if (hadRoom)
                return page;
            // Otherwise the shares of all waiting requests could keep each of them from its memory.
            await memory.TryResizeAsync(0, cancellationToken);
            await KeyApi.HoldAsync(memory, needed, cancellationToken);
        }

        bool HasRoomFor(int bytes) => !KeyApi.NeedsMemory(bytes) || memory.TryGrow(needed = Math.Max(needed, KeyApi.CostOfByte * (long)bytes));
    }

    /// <summary>Writes an <see cref="ElementResponse"/>, if the conditions of the request hold.</summary>
    private static async Task WriteAsync(HttpContext context, ListedElements page)
    {
        var condition = KeyCondition.ReadForGet(context);
        if (!condition.HasRequired(page.Entry.Revision))
            throw condition.Refuse(page.Entry.Revision);
        KeyApi.SetRevision(context, page.Entry.Revision);
        context.Response.Headers.CacheControl = "no-store";
        if (!condition.Holds(page.Entry.Revision))
        {
            context.Response.StatusCode = StatusCodes.Status304NotModified;
            return;
        }

        await using var json = JsonPieces.Begin(context);
        json.WriteStartObject();
        json.WriteString("kind", KeyKinds.NameOf(page.Entry.Kind));
        json.WriteNumber("revision", page.Entry.Revision);
        if (page.Entry.ExpiresAt is { } expiresAt)
            json.WriteString("expiresAt", expiresAt);
        json.WriteNumber("count", page.Count);
        json.WriteNumber("bytes", page.Bytes);
        json.WriteStartArray("elements");
        foreach (var (name, value) in page.Elements)
        {
            json.WriteStartObject();
            await WriteAsync(context, json, "name", "nameBase64", name);
            await WriteAsync(context, json, "value", "valueBase64", value);
            json.WriteEndObject();
            await JsonPieces.SendAsync(context, json);
        }

        json.WriteEndArray();
        json.WriteBoolean("hasMore", page.HasMore);
        json.WriteEndObject();
        await json.FlushAsync(context.RequestAborted);
    }

    private static Task WriteAsync(HttpContext context, Utf8JsonWriter json, string asText, string asBase64, byte[] bytes)
    {
        var isText = Utf8.IsValid(bytes);
        json.WritePropertyName(isText ? asText : asBase64);
        return JsonPieces.WriteValueAsync(context, json, bytes, isText);
    }
}
