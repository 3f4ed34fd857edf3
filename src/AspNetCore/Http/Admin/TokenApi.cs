using Microsoft.AspNetCore.Http.Features;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Tokens with a name and a role: GET and POST (create) /v1/tokens; DELETE /v1/tokens/NAME. GET /v1/access returns the rights of the
/// client. Errors: 400 for an invalid name, role or time, 404 for an unknown token or tenant, 409 for a name in use.
/// </summary>
internal static class TokenApi
{
    /// <summary>Names the nodes that have not confirmed a removal, separated by commas. Absent if all have.</summary>
    public const string UnconfirmedHeader = "RaftKv-Unconfirmed";

    public const string UnconfirmedNote = $"The header {UnconfirmedHeader} names the nodes that have not confirmed it.";

    public static void Map(IEndpointRouteBuilder app, TenantDirectory tenants)
    {
        app.MapGet("/v1/access", (HttpContext context) =>
            HttpBody.WriteAsync(context, StatusCodes.Status200OK, HttpBody.Json, ClusterJson.Serialize(Describe(AccessGuard.GrantOf(context)))))
            .WithMetadata(new RouteRights(RouteAccess.AnyToken) { IsForDiagnosis = true },
                new RouteDescription("getAccess", "Returns the rights of the token in the request.", typeof(AccessDescription)));
        app.MapGet("/v1/tokens", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
            ApiResponse.Ok((await tenants.Parts.Tokens.ListTokensAsync(context.RequestAborted)).ToList())))
            .WithMetadata(new RouteDescription("listTokens", "Returns all tokens, without their texts.", typeof(List<TokenDescription>)));
        app.MapPost("/v1/tokens", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
        {
            var request = await ApiResponse.ReadJsonAsync<TokenRequest>(context)
                ?? throw new ArgumentException("The body must be JSON with 'name' and 'role'.");
            var role = TokenRoles.Find(request.Role)
                ?? throw new ArgumentException($"The field 'role' is '{request.Role}'; allowed: {TokenRoles.All}.");
            return ApiResponse.Created(new TenantToken(await tenants.Parts.Tokens.CreateTokenAsync(
                request.Name, role, request.Tenant, request.TtlMs is { } time ? TimeOf(time) : null, context.RequestAborted)));
        })).WithMetadata(new RouteDescription("createNamedToken", "Creates a token with a name and a role, which is shown only now.")
        {
            Body = typeof(TokenRequest),
            Answers = [new(StatusCodes.Status201Created, typeof(TenantToken))],
        });
        app.MapDelete("/v1/tokens/{token}", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
        {
            // In route values, a slash and an escaped slash look the same.
            var path = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget.Split('?')[0];
            var name = Uri.UnescapeDataString(path[(path.LastIndexOf('/') + 1)..]);
            if (!await tenants.Parts.Tokens.RemoveTokenAsync(name, context.RequestAborted))
                throw new ProblemException(new(ProblemCode.UnknownToken, $"There is no token '{name}'."));
            // A request ends with its token, so one that removes its own token cannot wait for the nodes.
            var isOwn = AccessGuard.GrantOf(context) is { Key: not null } own && own.Name == name;
            return await AnswerRemovalAsync(context, tenants, name, isOwn ? new CancellationToken(canceled: true) : context.RequestAborted);
        })).WithMetadata(new RouteDescription("removeToken", $"Removes a token, and disconnects its clients. {UnconfirmedNote}"));
    }

    /// <summary>Answers a request that has removed a token with a name, or all tokens of a tenant with that name.</summary>
    public static async Task<(int Status, byte[] Body)> AnswerRemovalAsync(
        HttpContext context, TenantDirectory tenants, string name, CancellationToken cancellation)
    {
        if (await tenants.Parts.Tokens.AnnounceRemovalAsync(name, cancellation) is [_, ..] nodes)
            context.Response.Headers[UnconfirmedHeader] = string.Join(", ", nodes);
        return ApiResponse.NoContent;
    }

    /// <summary>Converts milliseconds. Those that a <see cref="TimeSpan"/> cannot hold are far beyond the limit, and are refused as well.</summary>
    private static TimeSpan TimeOf(long milliseconds) =>
        TimeSpan.FromMilliseconds(Math.Clamp(milliseconds, 0, (long)TimeSpan.MaxValue.TotalMilliseconds));

    private static AccessDescription Describe(TokenGrant? grant) => new(
        grant?.Name, TokenRoles.NameOf(grant?.Role ?? TokenRole.Administrator), grant?.Tenant,
        grant is { Expires: not 0 } ? DateTimeOffset.FromUnixTimeMilliseconds(grant.Expires) : null);
}
