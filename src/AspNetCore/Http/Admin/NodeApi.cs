using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Members of the cluster: POST /v1/cluster/upgrade; GET /v1/nodes; PUT (drain) and DELETE (undo) /v1/nodes/NAME/drain;
/// DELETE /v1/nodes/NAME; POST /v1/nodes/NAME/give-up.
/// Errors: 404 for an unknown member, 409 for an impossible change, 503 if the meta group does not answer or the member
/// is not drained in time.
/// </summary>
internal static class NodeApi
{
    public static void Map(IEndpointRouteBuilder app, MemberDirectory members)
    {
        app.MapPost("/v1/cluster/upgrade",
            (HttpContext context) => ApiResponse.WriteAsync(context, async () => await UpgradeAsync(context, members)))
            .WithMetadata(new RouteDescription("upgradeCluster", "Raises the feature level of the cluster.", typeof(UpgradeResponse)));
        app.MapGet("/v1/nodes", (HttpContext context) => ApiResponse.WriteAsync(context, async () => await ListAsync(context, members)))
            .WithMetadata(new RouteDescription("listNodes", "Returns the members of the cluster.", typeof(List<MemberDescription>)));
        app.MapPut("/v1/nodes/{name}/drain",
            (HttpContext context, string name) => ApiResponse.WriteAsync(context, () => DrainAsync(context, members, name, drain: true)))
            .WithMetadata(new RouteDescription("drainNode", "Moves the votes of a node to other nodes.", typeof(List<MemberDescription>)));
        app.MapDelete("/v1/nodes/{name}/drain",
            (HttpContext context, string name) => ApiResponse.WriteAsync(context, () => DrainAsync(context, members, name, drain: false)))
            .WithMetadata(new RouteDescription("undrainNode", "Lets a drained node vote again.", typeof(List<MemberDescription>)));
        app.MapDelete("/v1/nodes/{name}",
            (HttpContext context, string name) => ApiResponse.WriteAsync(context, () => RemoveAsync(context, members, name)))
            .WithMetadata(new RouteDescription("removeNode", "Drains and removes a node."));
        app.MapPost("/v1/nodes/{name}/give-up", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            IgnoredInput.RequireNone(context);
            await members.GiveUpAsync(name, context.RequestAborted);
            return ApiResponse.NoContent;
        })).WithMetadata(new RouteDescription("giveUpNode", "Removes a dead node although groups have no majority without it."));
    }

    private static Task<(int Status, byte[] Body)> UpgradeAsync(HttpContext context, MemberDirectory members) =>
        ApiResponse.LimitTimeAsync(
            async cancellation => ApiResponse.Ok(new UpgradeResponse(await members.UpgradeAsync(cancellation))),
            "not all nodes have stored the new feature level",
            context.RequestAborted);

    private static Task<(int Status, byte[] Body)> RemoveAsync(HttpContext context, MemberDirectory members, string name) =>
        ApiResponse.LimitTimeAsync(
            async cancellation =>
            {
                await members.RemoveAsync(name, cancellation);
                return ApiResponse.NoContent;
            },
            $"node {name} still votes, because its replacements are catching up, or it serves its clients for its drain time",
            context.RequestAborted);

    private static async Task<(int Status, byte[] Body)> DrainAsync(HttpContext context, MemberDirectory members, string name, bool drain)
    {
        await members.DrainAsync(name, drain, context.RequestAborted);
        return await PartialEffect.MarkFailureAsync(ListAsync(context, members));
    }

    private static async Task<(int Status, byte[] Body)> ListAsync(HttpContext context, MemberDirectory members) =>
        ApiResponse.Ok((await members.ListAsync(context.RequestAborted)).ToList());
}
