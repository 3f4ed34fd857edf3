using System.Buffers.Text;
using System.Globalization;
using System.Text.Json;
using Microsoft.Net.Http.Headers;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /v1/tenants/NAME/elements/KEY?prefix=P&amp;after=NEXT&amp;limit=N: one page of a collection, with the key's revision as the <c>ETag</c>.
/// Errors: 404 for a key that does not exist, 409 if it holds no collection or a kind that does not fit the parameters, 412 for <c>If-Match</c>,
/// 429 for a quota, 503 if the read failed.
/// </summary>
internal static class ElementApi
{
    /// <summary>End of the error that refers a client from the value of a key to this route. The command line of 0.4 looks for it.</summary>
    public const string EndOfHint = "/elements/KEY.";

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapGet("/v1/tenants/{name}/elements/{**key}", (HttpContext context, string name) => ApiResponse.WriteAsync(context,
        async () =>
        {
            using var memory = tenants.Memory.Replies.Begin(name);
            SlowClientGuard.Begin(context, memory);
            var query = new ByteQuery(context);
            var limit = (int)(query.NumberOf("limit", KeyApi.MaxLimit) ?? KeyApi.DefaultLimit);
            var after = query.BytesOf("after") is not { } next ? null
                : Base64Url.IsValid(next) ? Base64Url.DecodeFromUtf8(next) : throw new ArgumentException(ListedElements.UnknownPlace);
            var page = await tenants.ReadPageAsync(context, name, tenant =>
                ReadAsync(tenant, ByteQuery.KeyOf(context, "elements"), query.BytesOf("prefix") ?? [], after, limit, memory, context.RequestAborted));
            await WriteAsync(context, page ?? throw KeyApi.IsMissing());
            return (StatusCodes.Status200OK, []);
        },
        begins: true)).WithMetadata(new RouteDescription("listElements",
            "Returns a page of a collection. An element has: in a hash name and value, in a list index and value, in a set name, in a sorted set "
            + "index, name and score, in a stream name (its id) and fields.")
        {
            Answers =
            [
                new(StatusCodes.Status200OK, typeof(ElementResponse)) { Headers = [HeaderNames.ETag] },
                new(StatusCodes.Status304NotModified) { Headers = [HeaderNames.ETag] },
            ],
            Parameters =
            [
                new("prefix", typeof(string), "First bytes of the fields or members, which are in byte order then. Not for lists and streams."),
                new("after", typeof(string), "The 'next' of the previous page. The last page has none."),
                new("limit", typeof(int), "Maximum number of elements, 1 to 1,000. Defaults to 100. A page also ends near 256 KiB."),
                KeyCondition.Match,
                KeyCondition.NoneMatch,
            ],
        });

    /// <summary>Reads a page. Without the memory for a long page, the request drops the page, waits for the memory, and reads again.</summary>
    internal static async Task<ListedElements?> ReadAsync(
        Tenant tenant, byte[] key, byte[] prefix, byte[]? after, int limit, MemoryAccount.Allotment memory, CancellationToken cancellationToken)
    {
        var needed = 0L;
        while (true)
        {
            var (hadRoom, page) = await tenant.Client.TryListElementsAsync(key, prefix, after, limit, HasRoomFor, cancellationToken);
            if (hadRoom)
                return page;
            // Otherwise the shares of all waiting requests could keep each of them from its memory.
            memory.Shrink(0);
            await KeyApi.HoldAsync(memory, needed, cancellationToken);
        }

        bool HasRoomFor(int bytes) =>
            !KeyApi.NeedsMemory(bytes) || memory.TryGrow(needed = Math.Max(needed, RequestMemory.ReplyCopies * bytes));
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
        json.WriteLongNumber("revision", page.Entry.Revision, LongNumbers.AreQuoted(context));
        if (page.Entry.ExpiresAt is { } expiresAt)
            json.WriteString("expiresAt", expiresAt);
        json.WriteNumber("count", page.Count);
        json.WriteNumber("bytes", page.Bytes);
        json.WriteStartArray("elements");
        foreach (var element in page.Elements)
            await WriteAsync(context, json, element);
        json.WriteEndArray();
        if (page.Next is { } next)
            json.WriteString("next", Base64Url.EncodeToString(next));
        json.WriteEndObject();
        await json.FlushAsync(context.RequestAborted);
    }

    /// <summary>Writes an <see cref="ElementDescription"/>.</summary>
    private static async Task WriteAsync(HttpContext context, Utf8JsonWriter json, ListedElement element)
    {
        json.WriteStartObject();
        if (element.Index is { } index)
            json.WriteNumber("index", index);
        if (element.Name is not null)
            await JsonPieces.WriteBytesAsync(context, json, "name", "nameBase64", element.Name);
        if (element.Score is { } score)
            json.WriteString("score", score.ToString(CultureInfo.InvariantCulture));
        if (element.Value is not null)
            await JsonPieces.WriteBytesAsync(context, json, "value", "valueBase64", element.Value);
        if (element.Fields is not null)
        {
            json.WriteStartArray("fields");
            foreach (var (name, value) in element.Fields)
            {
                json.WriteStartObject();
                await JsonPieces.WriteBytesAsync(context, json, "name", "nameBase64", name);
                await JsonPieces.WriteBytesAsync(context, json, "value", "valueBase64", value);
                json.WriteEndObject();
                await JsonPieces.SendAsync(context, json);
            }

            json.WriteEndArray();
        }

        json.WriteEndObject();
        await JsonPieces.SendAsync(context, json);
    }
}
