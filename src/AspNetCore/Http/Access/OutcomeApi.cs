using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Gives a tenant's write with an unknown outcome a receipt. GET /v1/tenants/NAME/transactions/RECEIPT returns the outcome.
/// Invariant: a tenant's token can neither learn of nor cancel a write without its receipt (<c>OutcomeApiTests</c>).
/// </summary>
internal static class OutcomeApi
{
    public const string ReceiptHeader = "RaftKv-Receipt";

    /// <summary>Ends the receipt of a transaction's operations in 'failure'. It needs no signature, because it only words the answer.</summary>
    private const string FailureSuffix = ".failure";

    /// <summary>Returns a group for routes whose whole effect is one write. A receipt for one of several writes would mislead.</summary>
    public static RouteGroupBuilder WithReceipts(RouteGroupBuilder routes) => routes.MapGroup("").WithMetadata(new GivesReceipts());

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapGet("/v1/tenants/{name}/transactions/{receipt}", (HttpContext context, string name) =>
            ApiResponse.WriteAsync(context, async () => ApiResponse.Ok(await GetAsync(context, tenants, name))))
            .WithMetadata(new RouteDescription(
                "getTenantOutcome", $"Returns the final outcome of a write, by its header {ReceiptHeader}.", typeof(OutcomeDescription)));

    /// <summary>Middleware that runs after the check of the token.</summary>
    public static Task AddReceiptAsync(HttpContext context, RequestDelegate next, WriteReceipts receipts) =>
        context.GetEndpoint()?.Metadata.GetMetadata<GivesReceipts>() is not null
        && RouteRights.Of(context.GetEndpoint(), context.Request.Method) == RouteAccess.WriteTenant
            ? RunWriteAsync(context, next, receipts)
            : next(context);

    private static async Task RunWriteAsync(HttpContext context, RequestDelegate next, WriteReceipts receipts)
    {
        var tenant = FindRestrictedTenant(context);
        // Before the write: when its outcome is unknown, the meta group may not answer either.
        if (tenant is not null)
            await receipts.LoadKeyAsync().WaitAsync(context.RequestAborted);
        RequestNotes.SetUnknownWriteHandler(context, error =>
        {
            if ((tenant is { } owner ? receipts.Sign(owner, error.Request) : error.Request.ToString()) is { } receipt)
                context.Response.Headers[ReceiptHeader] = error.IsFailureBranch ? receipt + FailureSuffix : receipt;
        });
        await next(context);
    }

    private static async Task<OutcomeDescription> GetAsync(HttpContext context, TenantDirectory tenants, string name)
    {
        var receipt = (string)context.GetRouteValue("receipt")!;
        var isFailureBranch = receipt.EndsWith(FailureSuffix, StringComparison.Ordinal);
        if (isFailureBranch)
            receipt = receipt[..^FailureSuffix.Length];
        if (!WriteReceipts.TryReadId(receipt, out var id)
            || (FindRestrictedTenant(context) is { } tenant && !await tenants.Parts.Receipts.IsValidAsync(tenant, receipt, context.RequestAborted)))
            throw new ArgumentException($"The path must end with the header {ReceiptHeader} of a write of tenant {name}.");
        var status = await tenants.Open(name).GetOutcomeAsync(id, cancellationToken: context.RequestAborted) switch
        {
            { Kind: OutcomeKind.Unknown } => "forgotten",
            { TookEffect: true } => isFailureBranch ? "failure-committed" : "committed",
            _ => "aborted",
        };
        return new(status);
    }

    /// <summary>Returns the id of the token's tenant; null if the client may ask about every write, and so needs no signature.</summary>
    private static uint? FindRestrictedTenant(HttpContext context) =>
        AccessGuard.GrantOf(context) is { IsAdministrator: false } grant ? grant.TenantId : null;

    private sealed class GivesReceipts;
}
