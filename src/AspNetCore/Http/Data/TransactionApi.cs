using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// POST /v1/tenants/NAME/txn: conditions, operations for the case that all hold, and operations for the other case,
/// executed atomically. The status is 200 in both cases.
/// Errors: 400 for an invalid request, 409 if an operation failed or other clients kept changing the keys, 413 if it is
/// too long, 429 for a quota, 503 if it had no effect, 504 if the outcome is unknown.
/// </summary>
internal static class TransactionApi
{
    /// <summary>One value of full size in Base64.</summary>
    private const int MaxBody = 24 << 20;

    /// <summary>A body up to this length needs no allotment.</summary>
    private const int ShortBody = 8 << 10;

    /// <summary>The first limit for the result of a batch with writes, and its part for each operation, bytes.</summary>
    private const long FirstResultLimit = 16 << 10, ResultOfOperation = 32;

    private static readonly UTF8Encoding Strict = new(false, throwOnInvalidBytes: true);

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapPost("/v1/tenants/{name}/txn", (HttpContext context, string name) => ApiResponse.WriteAsync(context,
        async () =>
        {
            await TransactAsync(context, tenants, name);
            return (StatusCodes.Status200OK, []);
        },
        begins: true)).WithMetadata(new RouteDescription("transact", "Does operations if all conditions hold.", typeof(TransactionResponse))
        {
            Body = typeof(TransactionRequest),
        });

    private static async Task TransactAsync(HttpContext context, TenantDirectory tenants, string name)
    {
        using var input = tenants.Memory.Input.Begin(name);
        using var reply = tenants.Memory.Replies.Begin(name);
        using var body = new PooledBuffer();
        if (!await ApiResponse.TryReadAsync(context, body, MaxBody, input, ReserveBodyAsync))
            throw new ArgumentException("The body must contain operations: {\"success\":[{\"put\":\"key\",\"value\":\"text\"}]}.");
        var tenant = tenants.Open(context, name);
        var size = body.Length > ShortBody ? TransactionSize.Measure(body.Span, tenants.Memory.HeapBesideData) : new(0, 0, long.MaxValue);
        if (size.Memory > 0)
            await ResizeAsync(input, size.Memory, context.RequestAborted, size.Least);
        reply.WaitsForTurns = !input.IsExempt;
        var request = ApiResponse.ParseJson<TransactionRequest>(context, body.Span);
        body.ClearAndTrim();
        using var batch = tenant.CreateBatch();
        using var otherwise = tenant.CreateBatch();
        var (conditions, success, failure) = (request.Conditions ?? [], request.Success ?? [], request.Failure ?? []);
        if (conditions.Count + success.Count == 0)
            throw new ArgumentException("The transaction is empty. It needs conditions, or operations in 'success'.");
        for (var i = 0; i < conditions.Count; i++)
            Add(batch, conditions[i], $"conditions[{i}]", request.Base64);
        // A branch that is too long stays empty, and refuses the request only if the conditions choose it.
        AddAll(batch, success.Count > size.MaxRunning ? [] : success, "success", request.Base64);
        AddAll(otherwise, failure.Count > size.MaxRunning ? [] : failure, "failure", request.Base64);
        var writes = batch.Kind == OperationKind.Write || otherwise.Kind == OperationKind.Write;
        // Until the cluster is upgraded, the result of a write has no limit.
        if (!tenant.Client.Executor.SupportsChains && success.Concat(failure).Any(o => o.Get is not null) && writes)
            await ResizeAsync(reply, tenant.Client.Limits.MaxValueBytes, context.RequestAborted);
        var result = await ExecuteAsync(tenant, batch, otherwise, reply, context.RequestAborted);
        var chosen = result.Succeeded ? success : failure;
        if (chosen.Count > size.MaxRunning)
            throw TransactionSize.Refusal(chosen.Count);
        reply.Shrink(result.Items.Sum(i => i.Entry?.Value.Length ?? 0L));
        SlowClientGuard.Begin(context, reply, input);
        await TransactionResponseWriter.WriteAsync(context, result, chosen, request.Base64);

        ValueTask ReserveBodyAsync(long length) => ResizeAsync(input, TransactionSize.CostOfByte * length, context.RequestAborted);
    }

    /// <summary>Executes a transaction. It waits for the memory of its values, and has no effect until then.</summary>
    internal static async Task<TransactionResult> ExecuteAsync(
        Tenant tenant, TenantBatch batch, TenantBatch otherwise, MemoryAccount.Allotment memory, CancellationToken cancellationToken)
    {
        var limit = Math.Max(FirstResultLimit, ResultOfOperation * Math.Max(batch.Count, otherwise.Count));
        while (true)
        {
            var needed = 0L;
            if (await tenant.Client.TryTransactAsync(batch, otherwise, default, HasRoomFor, limit, cancellationToken) is { } result)
                return result;
            memory.Shrink(0);
            await ResizeAsync(memory, needed, cancellationToken);

            bool HasRoomFor(int bytes)
            {
                limit = Math.Max(limit, bytes);
                return bytes <= ApiResponse.MaxBody || memory.TryGrow(needed = RequestMemory.ReplyCopies * bytes);
            }
        }
    }

    private static async ValueTask ResizeAsync(MemoryAccount.Allotment memory, long bytes, CancellationToken cancellationToken, long? least = null)
    {
        if (!await memory.TryResizeAsync(bytes, least ?? bytes, cancellationToken))
            throw new UnavailableException(UnavailableCause.Overloaded, "The node has no memory for this long request; nothing was changed.");
    }

    private static void Add(TenantBatch batch, ConditionRequest? condition, string place, bool isBase64)
    {
        switch (condition)
        {
            case { Lock: { } name, Token: { } token, Key: null, Revision: null, Value: null, Exists: null }:
                batch.RequireLock(name, token);
                break;
            case { Key: { } key, Revision: { } revision, Value: null, Exists: null, Lock: null, Token: null }:
                batch.Require(Read(key, place, isBase64), revision);
                break;
            case { Key: { } key, Value: { } value, Revision: null, Exists: null, Lock: null, Token: null }:
                batch.RequireValue(Read(key, place, isBase64), Read(value, place, isBase64));
                break;
            case { Key: { } key, Exists: { } exists, Revision: null, Value: null, Lock: null, Token: null }:
                if (exists)
                    batch.RequirePresent(Read(key, place, isBase64));
                else
                    batch.Require(Read(key, place, isBase64), 0);
                break;
            default:
                throw new ArgumentException($"{place} must contain 'key' and one of 'revision', 'value' and 'exists', or 'lock' and 'token'.");
        }
    }

    private static void AddAll(TenantBatch batch, IReadOnlyList<OperationRequest?> operations, string list, bool isBase64)
    {
        for (var i = 0; i < operations.Count; i++)
            Add(batch, operations[i], $"{list}[{i}]", isBase64);
    }

    private static void Add(TenantBatch batch, OperationRequest? operation, string place, bool isBase64)
    {
        var options = operation switch
        {
            null or { TtlMs: 0 } => default,
            { TtlMs: < 0 } => throw new ArgumentException($"{place}.ttlMs is {operation.TtlMs}; it must be 0 or more."),
            _ => new WriteOptions
            {
                ExpiresAfter = TimeSpan.FromMilliseconds(Math.Min(operation.TtlMs, (long)TimeSpan.MaxValue.TotalMilliseconds - 1)),
            },
        };
        switch (operation)
        {
            case { Put: { } key, Value: { } value, Get: null, Delete: null, Increment: null, By: null }:
                batch.Put(Read(key, place, isBase64), Read(value, place, isBase64), options);
                break;
            case { Increment: { } key, Put: null, Value: null, Get: null, Delete: null }:
                batch.Increment(Read(key, place, isBase64), operation.By ?? 1, options);
                break;
            case { Get: { } key, Put: null, Value: null, Delete: null, Increment: null, By: null, TtlMs: 0 }:
                batch.Get(Read(key, place, isBase64));
                break;
            case { Delete: { } key, Put: null, Value: null, Get: null, Increment: null, By: null, TtlMs: 0 }:
                batch.Delete(Read(key, place, isBase64));
                break;
            default:
                throw new ArgumentException($"{place} must be one of {{\"put\":KEY,\"value\":TEXT}}, {{\"get\":KEY}}, {{\"delete\":KEY}} and "
                    + $"{{\"increment\":KEY,\"by\":N}}; put and increment may contain 'ttlMs'.");
        }
    }

    internal static ReadOnlyMemory<byte> Read(string text, string place, bool isBase64)
    {
        try
        {
            return isBase64 ? Convert.FromBase64String(text) : Strict.GetBytes(text);
        }
        catch (Exception e) when (e is FormatException or EncoderFallbackException)
        {
            throw new ArgumentException(
                $"{place} has a key or value that is not {(isBase64 ? "base64" : "valid text; send it as base64, with \"base64\":true")}.");
        }
    }
}
