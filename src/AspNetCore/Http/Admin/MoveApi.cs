using System.Globalization;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Moves of partitions: GET /v1/moves; POST /v1/tenants/NAME/partitions/N/move?group=G. Without a group, the partition
/// moves to the one that the ring names. With dryRun=true nothing moves. Both return a list of moves; it is empty if
/// the partition is already there. GET /v1/tenants/NAME/partitions lists the groups of a tenant's partitions.
/// Errors: 400 for an unknown partition or group, 404 for an unknown tenant, 503 if the meta group does not answer.
/// </summary>
internal static class MoveApi
{
    public static void Map(IEndpointRouteBuilder app, TenantDirectory tenants)
    {
        app.MapGet("/v1/moves", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
            ApiResponse.Ok(await tenants.ListMovesAsync(context.RequestAborted).ToListAsync(context.RequestAborted))))
            .WithMetadata(new RouteDescription("listMoves", "Returns partitions that are moving.", typeof(List<PartitionMoveDescription>)));
        app.MapGet("/v1/tenants/{name}/partitions", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
            ApiResponse.Ok((await tenants.Parts.Descriptions.ListPartitionsAsync(name, context.RequestAborted)).ToList())))
            .WithMetadata(new RouteDescription("listPartitions", "Returns the partitions of a tenant.", typeof(List<TenantPartition>)));
        app.MapPost("/v1/tenants/{name}/partitions/{partition:int}/move",
            (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var partition = int.Parse((string)context.GetRouteValue("partition")!, CultureInfo.InvariantCulture);
            var isDry = ApiResponse.IsTrue(context, RouteParameter.DryRun.Name);
            var move = await tenants.BeginMoveAsync(name, partition, GroupOf(context.Request.Query["group"]), isDry, context.RequestAborted);
            return (isDry || move.From == move.To ? StatusCodes.Status200OK
                : StatusCodes.Status202Accepted, ClusterJson.Serialize<List<PartitionMoveDescription>>(move.From == move.To ? [] : [move]));
        })).WithMetadata(new RouteDescription("movePartition", "Moves a partition to another group.")
        {
            Answers =
            [
                new(StatusCodes.Status202Accepted, typeof(List<PartitionMoveDescription>)),
                new(StatusCodes.Status200OK, typeof(List<PartitionMoveDescription>)),
            ],
            Parameters =
            [
                new("group", typeof(uint), "Number of the group. Without it, the cluster chooses the group."),
                RouteParameter.DryRun,
            ],
        });
    }

    private static uint? GroupOf(string? text) =>
        string.IsNullOrEmpty(text) ? null : uint.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var group) ? group
        : throw new ArgumentException($"The parameter 'group' is '{text}'; it must be the number of a group.");
}
