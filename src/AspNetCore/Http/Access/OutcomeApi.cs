using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Gives a tenant's write with an unknown outcome a receipt. GET /v1/tenants/NAME/transactions/RECEIPT returns the outcome.
/// Invariant: a tenant's token can neither learn of nor cancel a write without its receipt (<c>OutcomeApiTests</c>).
/// </summary>
internal static class OutcomeApi
{
    public const string ReceiptHeader = "RaftKv-Receipt";

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapGet("/v1/tenants/{name}/transactions/{receipt}", (HttpContext context, string name) =>
            ApiResponse.WriteAsync(context, async () => ApiResponse.Ok(await GetAsync(context, tenants, name))))
            .WithMetadata(new RouteDescription(
                "getTenantOutcome", $"Returns the final outcome of a write, by its header {ReceiptHeader}.", typeof(TransactionDescription)));

    /// <summary>Middleware that runs after the check of the token.</summary>
    public static Task AddReceiptAsync(HttpContext context, RequestDelegate next, WriteReceipts receipts) =>
        RouteRights.Of(context.GetEndpoint(), context.Request.Method) == RouteAccess.WriteTenant
            ? RunWriteAsync(context, next, receipts)
            : next(context);

    private static async Task RunWriteAsync(HttpContext context, RequestDelegate next, WriteReceipts receipts)
    {
        var tenant = FindRestrictedTenant(context);
        try
        {
            // Before the write: when its outcome is unknown, the meta group may not answer either.
            if (tenant is not null)
                await receipts.LoadKeyAsync(context.RequestAborted);
        }
        catch (RaftKvException)
        {
            // The write runs without a receipt. A full cluster can refuse the key, and must still accept deletions.
        }

        RequestNotes.SetUnknownWriteHandler(
            context, id => context.Response.Headers[ReceiptHeader] = tenant is { } owner ? receipts.Sign(owner, id) : id.ToString());
        await next(context);
    }

    private static async Task<TransactionDescription> GetAsync(HttpContext context, TenantDirectory tenants, string name)
    {
        var receipt = (string)context.GetRouteValue("receipt")!;
        if (!WriteReceipts.TryReadId(receipt, out var id)
            || (FindRestrictedTenant(context) is { } tenant && !await tenants.Parts.Receipts.IsValidAsync(tenant, receipt, context.RequestAborted)))
            throw new ArgumentException($"The path must end with the header {ReceiptHeader} of a write of tenant {name}.");
        var status = await tenants.Open(name).GetOutcomeAsync(id, cancellationToken: context.RequestAborted) switch
        {
            { Kind: OutcomeKind.Unknown } => TransactionStatus.Forgotten,
            { TookEffect: true } => TransactionStatus.Committed,
            _ => TransactionStatus.Aborted,
        };
        return new(id, status, null, []);
    }

    /// <summary>Returns the id of the token's tenant; null if the client may ask about every write, and so needs no signature.</summary>
    private static uint? FindRestrictedTenant(HttpContext context) =>
        AccessGuard.GrantOf(context) is { IsAdministrator: false } grant ? grant.TenantId : null;
}
