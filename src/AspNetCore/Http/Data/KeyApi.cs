using System.Globalization;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.Net.Http.Headers;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Keys: GET, PUT and DELETE /v1/tenants/NAME/keys/KEY, with the bytes of the value as the body and the revision as the
/// <c>ETag</c>.
/// Errors: 404 for a key that does not exist, 409 for the value of a collection, 412 if the condition in <c>If-Match</c> or
/// <c>If-None-Match</c> does not hold, 413 for a long value, 429 for a quota, 503 if it had no effect, 504 if the outcome is unknown.
/// </summary>
internal static class KeyApi
{
    /// <summary>Header with the time at which a key expires, as in JSON.</summary>
    public const string ExpiryHeader = "RaftKv-Expires-At";

    /// <summary>Highest possible <see cref="RaftKvOptions.MaxValueBytes"/>.</summary>
    public const int MaxValue = 16 << 20;

    /// <summary>Writes of one request whose condition holds for several revisions, while other clients change the key.</summary>
    private const int MaxAttempts = 16;

    public const int DefaultLimit = 100;
    public const int MaxLimit = 1_000;

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants)
    {
        routes.MapGet("/v1/tenants/{name}/keys/{**key}", (HttpContext context, string name) => ApiResponse.WriteAsync(context,
        async () =>
        {
            using var memory = tenants.Memory.Replies.Begin(name);
            try
            {
                await ReadAsync(context, tenants.Open(context, name), memory);
            }
            catch (WrongValueException e)
            {
                // The key can also be a lock.
                if (!await tenants.Open(context, name).Client.IsCollectionAsync(ByteQuery.KeyOf(context), context.RequestAborted))
                    throw;
                throw new WrongValueException($"{e.Message} For a collection, use GET /v1/tenants/{name}{ElementApi.EndOfHint}");
            }

            return (StatusCodes.Status200OK, []);
        },
        begins: true)).WithMetadata(new RouteDescription("getKey", "Returns the value of a key.")
        {
            Answers =
            [
                new(StatusCodes.Status200OK, MediaType: HttpBody.Bytes) { Headers = [HeaderNames.ETag, ExpiryHeader] },
                new(StatusCodes.Status304NotModified) { Headers = [HeaderNames.ETag, ExpiryHeader] },
            ],
            Parameters = [KeyCondition.Match, KeyCondition.NoneMatch],
        });
        routes.MapPut("/v1/tenants/{name}/keys/{**key}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            using var memory = tenants.Memory.Input.Begin(name);
            await PutAsync(context, tenants.Open(context, name), memory);
            return ApiResponse.NoContent;
        })).WithMetadata(new RouteDescription("putKey", "Writes the body as the value of a key.")
        {
            Body = typeof(byte[]),
            Answers = [new(StatusCodes.Status204NoContent) { Headers = [HeaderNames.ETag] }],
            Parameters =
            [
                new("ttlMs", typeof(long), "Time to live in milliseconds."),
                new("keepExpiry", typeof(bool), "True to keep the expiry of the old value."),
                KeyCondition.Match,
                KeyCondition.NoneMatch,
            ],
        });
        routes.MapDelete("/v1/tenants/{name}/keys/{**key}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            await DeleteAsync(context, tenants.Open(context, name));
            return ApiResponse.NoContent;
        })).WithMetadata(new RouteDescription("deleteKey", "Deletes a key.") { Parameters = [KeyCondition.Match, KeyCondition.NoneMatch] });
    }

    private static async Task ReadAsync(HttpContext context, Tenant tenant, MemoryAccount.Allotment memory)
    {
        _ = new ByteQuery(context);
        var key = ByteQuery.KeyOf(context);
        var entry = await ReadAsync(tenant, key, memory, context.RequestAborted) ?? throw IsMissing();
        var condition = KeyCondition.ReadForGet(context);
        if (!condition.HasRequired(entry.Revision))
            throw condition.Refuse(entry.Revision);
        // The value is in memory until the client has read it.
        await HoldAsync(memory, entry.Value.Length, context.RequestAborted);
        var headers = context.Response.Headers;
        SetRevision(context, entry.Revision);
        headers.CacheControl = "no-store";
        if (entry.ExpiresAt is { } expiresAt)
            headers[ExpiryHeader] = expiresAt.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);
        if (!condition.Holds(entry.Revision))
        {
            context.Response.StatusCode = StatusCodes.Status304NotModified;
            return;
        }

        if (memory.Bytes > 0)
            SlowClientGuard.Begin(context, memory);
        await WriteValueAsync(context, entry.Value);
    }

    /// <summary>Sends a stored value as the body.</summary>
    public static async Task WriteValueAsync(HttpContext context, ReadOnlyMemory<byte> value)
    {
        context.Response.Headers.CacheControl = "no-store";
        // A value that another client has written must not run as a page of this node.
        context.Response.Headers.XContentTypeOptions = "nosniff";
        context.Response.ContentType = HttpBody.Bytes;
        context.Response.ContentLength = value.Length;
        if (context.Features.Get<IHttpMinResponseDataRateFeature>() is { } rate)
            rate.MinDataRate = JsonPieces.Slowest;
        ConnectionWait.SetWaitsForClient(context);
        // The server copies each write into a pool of its own.
        for (var at = 0; at < value.Length; at += ApiResponse.MaxBody)
        {
            var piece = value[at..Math.Min(at + ApiResponse.MaxBody, value.Length)];
            await SlowClientGuard.WaitAsync(context, context.Response.Body.WriteAsync(piece, context.RequestAborted).AsTask());
        }
    }

    /// <summary>Reads a record. A request that waits for the memory of a long value does not hold the value meanwhile.</summary>
    internal static async Task<Entry?> ReadAsync(
        Tenant tenant, ReadOnlyMemory<byte> key, MemoryAccount.Allotment memory, CancellationToken cancellationToken)
    {
        while (true)
        {
            var needed = 0L;
            var (hadRoom, entry) = await tenant.Client.TryGetAsync(key, HasRoomFor, cancellationToken);
            if (hadRoom)
                return entry;
            await HoldAsync(memory, needed, cancellationToken);

            bool HasRoomFor(int bytes)
            {
                if (!NeedsMemory(bytes))
                    return true;
                needed = RequestMemory.ReplyCopies * bytes;
                return memory.TryGrow(needed);
            }
        }
    }

    private static async Task PutAsync(HttpContext context, Tenant tenant, MemoryAccount.Allotment memory)
    {
        var query = new ByteQuery(context);
        var (key, condition) = (ByteQuery.KeyOf(context), KeyCondition.Read(context));
        var timeToLive = query.NumberOf("ttlMs", (long)TimeSpan.MaxValue.TotalMilliseconds - 1);
        var options = new WriteOptions
        {
            Condition = condition.Presence ?? WriteCondition.None,
            ExpiresAfter = timeToLive is { } milliseconds ? TimeSpan.FromMilliseconds(milliseconds) : null,
            KeepExpiry = query.IsTrue("keepExpiry"),
        };
        if (options is { ExpiresAfter: not null, KeepExpiry: true })
            throw new ArgumentException("The parameters 'ttlMs' and 'keepExpiry' exclude each other.");
        using var body = new PooledBuffer();
        await ApiResponse.TryReadAsync(
            context, body, MaxValue, memory, length => HoldAsync(memory, RequestMemory.InputCopies * length, context.RequestAborted));
        var value = body.Memory;
        if (condition.Presence is null)
        {
            SetRevision(context, await CompareAsync(condition, condition.GuessRevision(canBeAbsent: true),
                revision => tenant.CompareAndSetAsync(key, revision, value, options, context.RequestAborted)));
        }
        else
        {
            var result = await tenant.PutAsync(key, value, options, context.RequestAborted);
            SetRevision(context, result.Written ? result.Revision : throw condition.Refuse());
        }
    }

    private static async Task DeleteAsync(HttpContext context, Tenant tenant)
    {
        _ = new ByteQuery(context);
        var (key, condition) = (ByteQuery.KeyOf(context), KeyCondition.Read(context));
        if (condition.Presence is null or WriteCondition.IfAbsent)
        {
            await CompareAsync(condition, condition.GuessRevision(canBeAbsent: false), revision => revision == 0 ? throw IsMissing()
                : tenant.CompareAndDeleteAsync(key, revision, cancellationToken: context.RequestAborted));
        }
        else if (!await tenant.DeleteAsync(key, cancellationToken: context.RequestAborted))
        {
            throw condition.Presence == WriteCondition.None ? IsMissing() : condition.Refuse();
        }
    }

    /// <summary>Runs a write that expects a revision, and again with the key's revision while the condition holds for it.</summary>
    /// <returns>The revision of the write.</returns>
    private static async Task<ulong> CompareAsync(KeyCondition condition, ulong expected, Func<ulong, ValueTask<CompareAndSetResult>> write)
    {
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            var result = await write(expected);
            if (result.Succeeded)
                return result.Revision;
            expected = condition.Holds(result.Revision) ? result.Revision : throw condition.Refuse(result.Revision);
        }

        throw new UnavailableException(UnavailableCause.Overloaded,
            "Other clients change the key faster than the condition can be checked; nothing was changed.");
    }

    public static void SetRevision(HttpContext context, ulong revision) =>
        context.Response.Headers.ETag = string.Create(CultureInfo.InvariantCulture, $"\"{revision}\"");

    public static ProblemException IsMissing() => new(ProblemCode.UnknownKey, "The key does not exist.");

    /// <summary>False for a short result, and for a length that is not known yet: see <see cref="KeyReads.TryGetAsync"/>.</summary>
    public static bool NeedsMemory(int bytes) => bytes > ApiResponse.MaxBody;

    public static async ValueTask HoldAsync(MemoryAccount.Allotment memory, long bytes, CancellationToken cancellationToken)
    {
        if (bytes > ApiResponse.MaxBody && !await memory.TryResizeAsync(bytes, cancellationToken))
            throw new UnavailableException(UnavailableCause.Overloaded, "The node has no memory for this long value; nothing was changed.");
    }
}
