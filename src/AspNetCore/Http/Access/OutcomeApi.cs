using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Gives a tenant's write with an unknown outcome a receipt. GET /v1/tenants/NAME/transactions/RECEIPT returns the outcome.
/// Invariant: a tenant's token can neither learn of nor cancel a write without its receipt (<c>OutcomeApiTests</c>).
/// Invariant: the answer describes the whole request, whichever of its writes was lost (<c>RequestOutcomeTests</c>).
/// </summary>
internal static class OutcomeApi
{
    public const string ReceiptHeader = "RaftKv-Receipt";

    /// <summary>Returns a group for routes that give receipts. A write that does not decide its request needs a <see cref="WriteRole"/>.</summary>
    /// <param name="shouldAwaitKey">False to load the signing key in the background: a slow meta group must not delay a lock's renewal.</param>
    public static RouteGroupBuilder WithReceipts(RouteGroupBuilder routes, bool shouldAwaitKey = true) =>
        routes.MapGroup("").WithMetadata(new GivesReceipts(shouldAwaitKey));

    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants) =>
        routes.MapGet("/v1/tenants/{name}/transactions/{receipt}", (HttpContext context, string name) =>
            ApiResponse.WriteAsync(context, async () => ApiResponse.Ok(await GetAsync(context, tenants, name))))
            .WithMetadata(new RouteDescription(
                "getTenantOutcome", $"Returns the final outcome of a write, by its header {ReceiptHeader}.", typeof(OutcomeDescription)));

    /// <summary>Middleware that runs after the check of the token.</summary>
    public static Task AddReceiptAsync(HttpContext context, RequestDelegate next, WriteReceipts receipts) =>
        context.GetEndpoint()?.Metadata.GetMetadata<GivesReceipts>() is { } route
        && RouteRights.Of(context.GetEndpoint(), context.Request.Method) == RouteAccess.WriteTenant
            ? RunWriteAsync(context, next, receipts, route.ShouldAwaitKey)
            : next(context);

    private static async Task RunWriteAsync(HttpContext context, RequestDelegate next, WriteReceipts receipts, bool shouldAwaitKey)
    {
        var tenant = FindRestrictedTenant(context);
        // Before the write: when its outcome is unknown, the meta group may not answer either.
        var loading = tenant is null ? Task.CompletedTask : receipts.LoadKeyAsync();
        if (shouldAwaitKey)
            await loading.WaitAsync(context.RequestAborted);
        RequestNotes.SetUnknownWriteHandler(context, error =>
        {
            var role = RequestNotes.FindWriteRole(context) ?? error.Role;
            if (role != WriteRole.None && (tenant is { } owner ? receipts.Sign(owner, error.Request) : error.Request.ToString()) is { } receipt)
                context.Response.Headers[ReceiptHeader] = receipt + SuffixOf(role);
        });
        await next(context);
    }

    private static async Task<OutcomeDescription> GetAsync(HttpContext context, TenantDirectory tenants, string name)
    {
        var receipt = (string)context.GetRouteValue("receipt")!;
        var role = Enum.GetValues<WriteRole>().Last(r => r != WriteRole.None && receipt.EndsWith(SuffixOf(r), StringComparison.Ordinal));
        receipt = receipt[..^SuffixOf(role).Length];
        if (!WriteReceipts.TryReadId(receipt, out var id)
            || (FindRestrictedTenant(context) is { } tenant && !await tenants.Parts.Receipts.IsValidAsync(tenant, receipt, context.RequestAborted)))
            throw new ArgumentException($"The path must end with the header {ReceiptHeader} of a write of tenant {name}.");
        var outcome = await tenants.Open(name).GetOutcomeAsync(id, cancellationToken: context.RequestAborted);
        return new(outcome.Kind == OutcomeKind.Unknown ? "forgotten" : StatusOf(role, outcome.TookEffect));
    }

    private static string StatusOf(WriteRole role, bool isOk) => (role, isOk) switch
    {
        (WriteRole.Deciding or WriteRole.Last, true) or (WriteRole.Trailing, _) => "committed",
        (WriteRole.Failure, true) => "failure-committed",
        (WriteRole.Attempt, true) => "attempted",
        (WriteRole.Last or WriteRole.Middle, _) => "partly-committed",
        _ => "aborted",
    };

    /// <summary>Returns the end of a receipt. It needs no signature, because it only words the answer.</summary>
    private static string SuffixOf(WriteRole role) => role == WriteRole.Deciding ? "" : $".{role}".ToLowerInvariant();

    /// <summary>Returns the id of the token's tenant; null if the client may ask about every write, and so needs no signature.</summary>
    private static uint? FindRestrictedTenant(HttpContext context) =>
        AccessGuard.GrantOf(context) is { IsAdministrator: false } grant ? grant.TenantId : null;

    private sealed record GivesReceipts(bool ShouldAwaitKey);
}
