using System.Buffers;
using System.Text;
using System.Text.Json;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /v1/tenants/NAME/watch?prefix=P (or key=K) &amp;from=POSITION: changes as server-sent events. Each write, batch
/// or transaction is an event, whose id is the position after it. A client that reconnects with Last-Event-ID, like an
/// EventSource, continues there. If the history no longer contains the position, an event <c>compacted</c> reports the
/// gap, and the stream continues with the first available change.
/// </summary>
internal static class WatchApi
{
    /// <summary>Proxies close connections that are idle for long.</summary>
    private static readonly TimeSpan Heartbeat = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Length of text above which a batch is sent on its own, and its memory released before the next batch is read.
    /// </summary>
    private const int Long = 64 << 10;

    /// <summary>Maximum length of text for one byte of a value: an escaped control character.</summary>
    private const int MaxTextPerByte = 6;

    /// <summary>Length of the JSON beside key and value.</summary>
    private const int TextBesides = 160;

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapGet("/v1/tenants/{name}/watch", async (HttpContext context, string name) =>
        {
            // Without this token, a stopping host would wait for the watch until its timeout.
            var stopping = context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
            using var ending = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, stopping);
            using var memory = tenants.Memory.Replies.Begin(name);
            SlowClientGuard.Begin(context, memory);
            (ChangeFeed Feed, bool IsLost)? begun = null;
            await ApiResponse.WriteAsync(
                context,
                async () =>
                {
                    try
                    {
                        begun = await ApiResponse.WaitAsync(context, _ => BeginAsync(context, tenants.Open(context, name), memory, ending.Token));
                    }
                    catch (RaftKvException e) when (ApiResponse.IsTransient(e) && EventStream.IsRequested(context))
                    {
                        await EventStream.SendRetryAsync(context, e.Message);
                    }

                    return (StatusCodes.Status200OK, []);
                },
                begins: true);
            await using var limit = context.Features.Get<StreamLimit>()?.Start(ending);
            if (begun is var (feed, isLost))
                await SendAsync(context, tenants.Open(context, name), memory, feed, isLost, ending.Token);
        }).WithMetadata(new RouteDescription("watch", "Streams changes of keys as server-sent events.")
        {
            Answers = [new(StatusCodes.Status200OK, MediaType: EventStream.ContentType)],
            Parameters =
            [
                new("prefix", typeof(string), "First characters of the keys. Defaults to all keys."),
                new("key", typeof(string), "The only key."),
                new("from", typeof(string), "Position of an earlier event."),
                new("Last-Event-ID", typeof(string), "Position of the last event; an EventSource sends it.") { IsHeader = true },
            ],
        });

    /// <summary>Watches keys. Long changes are read only when the allotment has the memory for them.</summary>
    /// <exception cref="UnavailableException">During the enumeration: that memory was not available in time.</exception>
    internal static IAsyncEnumerable<ChangeBatch> WatchAsync(
        Tenant tenant, string prefix, WatchOptions options, MemoryAccount.Allotment memory, CancellationToken cancellation) =>
        tenant.Client.WatchAsync(StrictText.Encode(prefix, nameof(prefix)), options,
            (bytes, stopped) => ResizeAsync(memory, RequestMemory.ReplyCopies * bytes, stopped), cancellation);

    /// <summary>Reads the first batch. Errors occur until then, and can still be sent as a status.</summary>
    /// <returns>
    /// The changes; and true if they begin anew, because the tenant does not know the position of an EventSource.
    /// </returns>
    private static async Task<(ChangeFeed Feed, bool IsLost)> BeginAsync(
        HttpContext context, Tenant tenant, MemoryAccount.Allotment memory, CancellationToken ending)
    {
        var query = context.Request.Query;
        if (query.Keys.FirstOrDefault(k => k is not ("key" or "prefix" or "from")) is { } unknown)
            throw new ArgumentException($"The parameter '{unknown}' is unknown; allowed are prefix, key and from.");
        if (query.ContainsKey("key") && query.ContainsKey("prefix"))
            throw new ArgumentException("The parameters 'key' and 'prefix' exclude each other.");
        var last = context.Request.Headers["Last-Event-ID"].ToString();
        var from = last.Length > 0 ? last : query["from"].ToString();
        try
        {
            return (await BeginAsync(context, tenant, memory, from.Length > 0 ? from : null, ending), false);
        }
        catch (ArgumentException) when (last.Length > 0 && EventStream.IsRequested(context))
        {
            // An EventSource cannot drop its position. After its tenant was created anew, it would be refused
            // permanently.
            return (await BeginAsync(context, tenant, memory, null, ending), true);
        }
    }

    private static async Task<ChangeFeed> BeginAsync(
        HttpContext context, Tenant tenant, MemoryAccount.Allotment memory, string? from, CancellationToken ending)
    {
        var feed = Watch(context, tenant, memory, from, ending);
        try
        {
            await feed.MoveNextAsync();
            return feed;
        }
        catch
        {
            await feed.DisposeAsync();
            throw;
        }
    }

    private static ChangeFeed Watch(HttpContext context, Tenant tenant, MemoryAccount.Allotment memory, string? from, CancellationToken ending)
    {
        var query = context.Request.Query;
        var isKey = query.ContainsKey("key");
        return new ChangeFeed(cancellation => WatchAsync(tenant, query[isKey ? "key" : "prefix"].ToString(),
            new WatchOptions { From = from, IsKey = isKey }, memory, cancellation), ending);
    }

    private static async Task SendAsync(
        HttpContext context, Tenant tenant, MemoryAccount.Allotment memory, ChangeFeed changes, bool isLost, CancellationToken ending)
    {
        if (context.Features.Get<IHttpMinResponseDataRateFeature>() is { } rate)
            rate.MinDataRate = JsonPieces.Slowest;
        var text = EventStream.Begin(context);
        if (isLost)
            WriteCompacted(text, "The tenant does not know the position of the watch; it may have been dropped and created again.",
                changes.Current.Position);
        try
        {
            for (var isLeft = true; isLeft;)
            {
                try
                {
                    if (MaxTextLengthOf(changes.Current) is > Long and var length)
                    {
                        // The longest batches come with their memory. If they waited for more, they could keep each other from it.
                        if (memory.Bytes == 0)
                            await ResizeAsync(memory, length / MaxTextPerByte, ending);
                        await SendAloneAsync(context, changes.Current);
                        await ResizeAsync(memory, 0, ending);
                        isLeft = await FlushWithHeartbeatsAsync(context, text, changes.Current.Position, changes.MoveNextAsync());
                        continue;
                    }

                    Write(context, text, changes.Current);
                    var position = changes.Current.Position;
                    // Changes that are available at once are sent together. A slow client delays the next read here.
                    var next = changes.MoveNextAsync();
                    while (next.IsCompletedSuccessfully && text.WrittenCount < Long && await next && MaxTextLengthOf(changes.Current) <= Long)
                    {
                        Write(context, text, changes.Current);
                        position = changes.Current.Position;
                        next = changes.MoveNextAsync();
                    }

                    isLeft = await FlushWithHeartbeatsAsync(context, text, position, next);
                }
                catch (HistoryCompactedException e)
                {
                    await changes.DisposeAsync();
                    WriteCompacted(text, e.Message, e.FirstAvailable);
                    await EventStream.FlushAsync(context, text);
                    changes = Watch(context, tenant, memory, e.FirstAvailable, ending);
                    isLeft = await changes.MoveNextAsync();
                }
            }
        }
        catch (UnknownTenantException e)
        {
            // A new connection would find no tenant.
            text.ResetWrittenCount();
            text.Write("event: dropped\ndata: "u8);
            text.Write(JsonSerializer.SerializeToUtf8Bytes(e.Message, ClusterJson.Default.String));
            text.Write("\n\n"u8);
            await EventStream.FlushAsync(context, text);
        }
        catch (OperationCanceledException) when (ending.IsCancellationRequested && !context.RequestAborted.IsCancellationRequested)
        {
            // The host stops, or the stream's time is over. It ends after a whole event, and the client continues with the last id.
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException or IOException)
        {
            // The status was already sent. The client sees the end of the stream and reconnects with the last id.
            context.Abort();
        }
        finally
        {
            await changes.DisposeAsync();
        }
    }

    /// <summary>Sends a batch in pieces, because its text can have six times its length.</summary>
    private static async Task SendAloneAsync(HttpContext context, ChangeBatch batch)
    {
        var text = new ArrayBufferWriter<byte>();
        WritePosition(text, batch.Position);
        foreach (var _ in ChangeJson.WriteInPieces(text, batch, LongNumbers.AreQuoted(context)))
            await EventStream.FlushAsync(context, text);
        text.Write("\n\n"u8);
        await EventStream.FlushAsync(context, text);
    }

    private static async ValueTask ResizeAsync(MemoryAccount.Allotment memory, long bytes, CancellationToken ending)
    {
        // A client without its batch reconnects with the last id.
        if (!await memory.TryResizeAsync(bytes, ending))
            throw new UnavailableException(UnavailableCause.Overloaded, "The node has no memory for these long changes.");
    }

    /// <summary>Sends the text, and repeats the last position as a heartbeat until the next batch is available.</summary>
    private static async Task<bool> FlushWithHeartbeatsAsync(HttpContext context, ArrayBufferWriter<byte> text, string position, Task<bool> next)
    {
        while (true)
        {
            await EventStream.FlushAsync(context, text);
            try
            {
                return await next.WaitAsync(Heartbeat);
            }
            catch (TimeoutException)
            {
                WritePosition(text, position);
                text.Write("{\"changes\":[]}\n\n"u8);
            }
        }
    }

    private static long MaxTextLengthOf(ChangeBatch batch) =>
        batch.Changes.Sum(c => (MaxTextPerByte * (c.Key.Length + (c.Entry?.Value.Length ?? 0L))) + TextBesides);

    private static void Write(HttpContext context, ArrayBufferWriter<byte> into, ChangeBatch batch)
    {
        WritePosition(into, batch.Position);
        ChangeJson.Write(into, batch, LongNumbers.AreQuoted(context));
        into.Write("\n\n"u8);
    }

    private static void WritePosition(ArrayBufferWriter<byte> into, string position) =>
        into.Write(Encoding.ASCII.GetBytes($"id: {position}\ndata: "));

    private static void WriteCompacted(ArrayBufferWriter<byte> into, string reason, string firstAvailable)
    {
        into.Write(Encoding.ASCII.GetBytes($"event: compacted\nid: {firstAvailable}\ndata: "));
        using (var json = new Utf8JsonWriter(into))
        {
            json.WriteStartObject();
            json.WriteString("reason", reason);
            json.WriteString("firstAvailable", firstAvailable);
            json.WriteEndObject();
        }

        into.Write("\n\n"u8);
    }
}
