using System.Buffers.Text;
using System.Text;
using System.Text.Unicode;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Work queues for operators: GET /v1/tenants/NAME/queues (list), and below /v1/tenants/NAME/queues/QUEUE: GET (peek), GET /value,
/// POST /retry, POST /discard, POST /cancel, POST /pause and POST /resume. For all tenants: POST /v1/dead-letters/retry.
/// Errors: 404 for a message that is not there, 409 if a key of the queue has another kind, 503 below feature level 3.
/// </summary>
internal static class QueueApi
{
    /// <summary>Bytes of each value in a page.</summary>
    private const int ShownBytes = 1_024;

    /// <summary>Time after which a retry in all tenants begins no further tenant.</summary>
    private static readonly TimeSpan PageTime = TimeSpan.FromSeconds(5);

    private static readonly RouteParameter Dead = new("dead", typeof(bool), "True for the dead letters."),
        Id = new("id", typeof(string), "Id of the message.") { IsRequired = true },
        After = new("after", typeof(string), "The 'next' of the previous page. The last page has none."),
        Limit = new("limit", typeof(int), "Maximum length of the page, 1 to 1,000. Defaults to 100. A page can end earlier, even empty.");

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants)
    {
        routes.MapGet("/v1/tenants/{name}/queues", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var query = new ByteQuery(context);
            var (queues, next) = await tenants.ReadPageAsync(
                context, name, tenant => tenant.Client.ListQueuesAsync(AfterOf(query), LimitOf(query), default, context.RequestAborted));
            return ApiResponse.Ok(new QueueList(queues.ConvertAll(ListedQueue.Of), TextOf(next)));
        })).WithMetadata(new RouteDescription("listQueues", "Returns queues with the numbers of their messages.", typeof(QueueList))
        {
            Parameters = [After, Limit],
        });
        routes.MapGet("/v1/tenants/{name}/queues/{queue}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var query = new ByteQuery(context);
            var (messages, next) = await tenants.ReadPageAsync(context, name, tenant => Open(context, tenant, query)
                .PeekPageAsync(AfterOf(query), LimitOf(query), ShownBytes, context.RequestAborted));
            context.Response.Headers.CacheControl = "no-store";
            return ApiResponse.Ok(new MessageList(messages.ConvertAll(ListedMessage.Of), TextOf(next)));
        })).WithMetadata(new RouteDescription(
            "peekMessages", "Returns messages with the first 1,024 bytes of their values, without taking them.", typeof(MessageList))
        {
            Parameters = [Dead, After, Limit],
        });
        routes.MapGet("/v1/tenants/{name}/queues/{queue}/value", (HttpContext context, string name) => ApiResponse.WriteAsync(context,
        async () =>
        {
            using var memory = tenants.Memory.Replies.Begin(name);
            SlowClientGuard.Begin(context, memory);
            await WriteValueAsync(context, tenants.Open(context, name), memory);
            return (StatusCodes.Status200OK, []);
        },
        begins: true)).WithMetadata(new RouteDescription("getMessageValue", "Returns the whole value of a message.")
        {
            Answers = [new(StatusCodes.Status200OK, MediaType: HttpBody.Bytes)],
            Parameters = [Id, Dead],
        });
        routes.MapPost("/v1/tenants/{name}/queues/{queue}/retry", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var query = new ByteQuery(context);
            var queue = Open(context, tenants.Open(context, name), query);
            RequestNotes.SetWriteRole(context, WriteRole.Attempt);
            return ApiResponse.Ok(new RetryResponse(query.BytesOf(Id.Name) is null ? await RetryAllAsync(context, queue)
                : await queue.RetryDeadLetterAsync(IdOf(query), context.RequestAborted) ? 1 : throw IsMissing(isDead: true)));
        })).WithMetadata(new RouteDescription(AuditTrail.RetryDeadLetters, "Puts dead letters back into their queue.", typeof(RetryResponse))
        {
            Parameters = [new(Id.Name, typeof(string), "Id of one dead letter. Defaults to all.")],
        });
        routes.MapPost("/v1/tenants/{name}/queues/{queue}/discard", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var query = new ByteQuery(context);
            RequestNotes.SetWriteRole(context, WriteRole.Attempt);
            return await Open(context, tenants.Open(context, name), query).DeadLetters.RemoveAsync(IdOf(query), context.RequestAborted)
                ? ApiResponse.NoContent : throw IsMissing(isDead: true);
        })).WithMetadata(new RouteDescription(AuditTrail.DiscardDeadLetter, "Deletes a dead letter.") { Parameters = [Id] });
        routes.MapPost("/v1/tenants/{name}/queues/{queue}/cancel", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var query = new ByteQuery(context);
            RequestNotes.SetWriteRole(context, WriteRole.Attempt);
            return await Open(context, tenants.Open(context, name), query).CancelAsync(IdOf(query), context.RequestAborted) ? ApiResponse.NoContent
                : throw new ProblemException(ProblemCode.UnknownMessage, "No message with this enqueueId waits for its first attempt.");
        })).WithMetadata(new RouteDescription(AuditTrail.CancelMessage, "Deletes a message that waits for its first attempt.")
        {
            Parameters = [new(Id.Name, typeof(string), "The 'enqueueId' of the message, which the application has chosen.") { IsRequired = true }],
        });
        routes.MapPost("/v1/tenants/{name}/queues/{queue}/pause", (HttpContext context, string name) => ChangeAsync(context, name, isPause: true))
            .WithMetadata(new RouteDescription(AuditTrail.PauseQueue, "Keeps workers from taking messages."));
        routes.MapPost("/v1/tenants/{name}/queues/{queue}/resume", (HttpContext context, string name) => ChangeAsync(context, name, isPause: false))
            .WithMetadata(new RouteDescription(AuditTrail.ResumeQueue, "Ends the pause of a queue."));

        Task ChangeAsync(HttpContext context, string name, bool isPause) => ApiResponse.WriteAsync(context, async () =>
        {
            var queue = Open(context, tenants.Open(context, name), new ByteQuery(context));
            RequestNotes.SetWriteRole(context, WriteRole.Attempt);
            await (isPause ? queue.PauseAsync(context.RequestAborted) : queue.ResumeAsync(context.RequestAborted));
            return ApiResponse.NoContent;
        });
    }

    /// <summary>Maps the route that only administrators may use.</summary>
    public static void MapForAllTenants(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapPost("/v1/dead-letters/retry", (HttpContext context) => RetryInAllTenantsAsync(context, tenants))
            .WithMetadata(new RouteDescription(
                AuditTrail.RetryDeadLettersOfTenants, "Puts the dead letters of a queue back in all tenants.", typeof(TenantsRetryResponse))
            {
                Parameters = [new("queue", typeof(string), "Name of the queue in each tenant.") { IsRequired = true }, After],
            });

    private static Task RetryInAllTenantsAsync(HttpContext context, TenantDirectory tenants) => ApiResponse.WriteAsync(context, async () =>
    {
        var query = new ByteQuery(context);
        var queue = query.BytesOf("queue") is { Length: > 0 } name && Utf8.IsValid(name) ? Encoding.UTF8.GetString(name)
            : throw new ArgumentException("The parameter 'queue' must be the name of a queue, in UTF-8.");
        var after = Encoding.UTF8.GetString(query.BytesOf(After.Name) ?? []);
        var (result, next) = await ApiResponse.LimitTimeAsync(
            late => tenants.RetryDeadLettersAsync(queue, after, PageTime, late), "some dead letters are left", context.RequestAborted);
        var failures = result.Failures.Select(static failure => new FailedRetry(failure.Key, Problem.Of(failure.Value).Detail));
        return ApiResponse.Ok(new TenantsRetryResponse(result.Count, [.. failures], next));
    });

    private static TenantQueue<string> Open(HttpContext context, Tenant tenant, ByteQuery query)
    {
        var name = ByteQuery.NameOf(context);
        var queue = tenant.Queue(Utf8.IsValid(name) ? Encoding.UTF8.GetString(name) : throw new ArgumentException("The queue's name is not UTF-8."));
        return query.IsTrue(Dead.Name) ? queue.DeadLetters : queue;
    }

    private static async Task WriteValueAsync(HttpContext context, Tenant tenant, MemoryAccount.Allotment memory)
    {
        var query = new ByteQuery(context);
        var queue = Open(context, tenant, query);
        var message = await FindAsync(ShownBytes);
        if (message.Length > ShownBytes)
        {
            await KeyApi.HoldAsync(memory, RequestMemory.ReplyCopies * message.Length, context.RequestAborted);
            message = await FindAsync(message.Length);
        }

        await KeyApi.WriteValueAsync(context, message.Bytes);

        async Task<PeekedMessage<string>> FindAsync(int bytes) =>
            await queue.FindAsync(IdOf(query), bytes, context.RequestAborted) ?? throw IsMissing(query.IsTrue(Dead.Name));
    }

    /// <summary>A failure after the first step must not say that nothing was changed.</summary>
    private static async Task<long> RetryAllAsync(HttpContext context, TenantQueue<string> queue)
    {
        var retried = 0L;
        try
        {
            return await ApiResponse.LimitTimeAsync(
                late => queue.RetryDeadLettersAsync(count => retried = count, late), "some dead letters are left", context.RequestAborted);
        }
        catch (OutcomeUnknownException) when (retried > 0)
        {
            RequestNotes.SetWriteRole(context, WriteRole.Middle);
            throw;
        }
        catch (RaftKvException e) when (PartialEffect.IsMarked(e))
        {
            throw new ProblemException(ProblemCode.NotFinished, $"{retried} dead letters are back in the queue. The next step failed: {e.Message}");
        }
    }

    private static string IdOf(ByteQuery query) => query.BytesOf(Id.Name) is { Length: > 0 } id ? Encoding.UTF8.GetString(id)
        : throw new ArgumentException("The parameter 'id' must be the id of a message.");

    private static int LimitOf(ByteQuery query) => (int)(query.NumberOf(Limit.Name, KeyApi.MaxLimit) ?? KeyApi.DefaultLimit);

    private static byte[]? AfterOf(ByteQuery query) => query.BytesOf(After.Name) is not { Length: > 0 } next ? null
        : Base64Url.IsValid(next) ? Base64Url.DecodeFromUtf8(next) : throw new ArgumentException(ListedElements.UnknownPlace);

    private static string? TextOf(byte[]? next) => next is null ? null : Base64Url.EncodeToString(next);

    private static ProblemException IsMissing(bool isDead) =>
        new(ProblemCode.UnknownMessage, $"The queue has no {(isDead ? "dead letter" : "message")} with this id.");
}
