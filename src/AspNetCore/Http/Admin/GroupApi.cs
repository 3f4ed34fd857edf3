using System.Globalization;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Data groups: GET (list), POST (add) and PATCH (replication factor) /v1/groups; GET, PATCH (weight, leader) and
/// DELETE /v1/groups/ID. With <c>?dryRun=true</c> a change of weights only returns the partitions that would move.
/// Errors: 400 for an invalid number or value, 404 for an unknown group, 409 for an impossible change, 503 if groups do
/// not answer or a group is not empty in time.
/// </summary>
internal static class GroupApi
{
    public static void Map(IEndpointRouteBuilder app, GroupCatalogue groups)
    {
        app.MapGet("/v1/groups", (HttpContext context) => ApiResponse.WriteAsync(context, async () => await ListAsync(context, groups)))
            .WithMetadata(new RouteDescription("listGroups", "Returns the data groups.", typeof(List<GroupSummary>)));
        app.MapPost("/v1/groups", (HttpContext context) => ApiResponse.WriteAsync(context, async () => await AddAsync(context, groups)))
            .WithMetadata(new RouteDescription("addGroup", "Adds a data group.")
            {
                Body = typeof(GroupRequest),
                Answers =
                [
                    new(StatusCodes.Status201Created, typeof(GroupSummary)),
                    new(StatusCodes.Status200OK, typeof(List<PartitionMoveDescription>)),
                ],
                Parameters = [RouteParameter.DryRun],
            });
        app.MapPatch("/v1/groups", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
        {
            await groups.SetReplicationFactorAsync(
                ApiResponse.ParseJson<GroupsRequest>(context, await ApiResponse.ReadAsync(context) ?? []).ReplicationFactor,
                context.RequestAborted);
            return await PartialEffect.MarkFailureAsync(ListAsync(context, groups));
        })).WithMetadata(new RouteDescription("setReplicationFactor", "Sets the number of nodes that hold each group.", typeof(List<GroupSummary>))
        {
            Body = typeof(GroupsRequest),
        });
        app.MapGet("/v1/groups/{id}",
            (HttpContext context, string id) => ApiResponse.WriteAsync(context, () => DescribeAsync(context, groups, Number(id))))
            .WithMetadata(new RouteDescription("getGroup", "Returns a data group.", typeof(GroupSummary)));
        app.MapPatch("/v1/groups/{id}",
            (HttpContext context, string id) => ApiResponse.WriteAsync(context, () => ChangeAsync(context, groups, Number(id))))
            .WithMetadata(new RouteDescription("changeGroup", "Changes the weight or the leader of a data group.")
            {
                Body = typeof(GroupRequest),
                Answers =
                [
                    new(StatusCodes.Status200OK, typeof(GroupSummary)),
                    new(StatusCodes.Status200OK, typeof(List<PartitionMoveDescription>)),
                ],
                Parameters = [RouteParameter.DryRun],
            });
        app.MapDelete("/v1/groups/{id}",
            (HttpContext context, string id) => ApiResponse.WriteAsync(context, () => RemoveAsync(context, groups, Number(id))))
            .WithMetadata(new RouteDescription("removeGroup", "Moves the partitions of a data group away and deletes it.")
            {
                Answers = [new(StatusCodes.Status204NoContent), new(StatusCodes.Status200OK, typeof(List<PartitionMoveDescription>))],
                Parameters = [RouteParameter.DryRun],
            });
    }

    private static async Task<(int Status, byte[] Body)> ListAsync(HttpContext context, GroupCatalogue groups) =>
        ApiResponse.Ok((await groups.ListAsync(context.RequestAborted)).ToList());

    private static async Task<(int Status, byte[] Body)> AddAsync(HttpContext context, GroupCatalogue groups)
    {
        var request = await ReadAsync(context);
        if (request.Leader is not null)
            throw new ArgumentException("The field 'leader' is not allowed for a new group. Set it after the group was created.");
        var weight = request.Weight ?? 1;
        if (ApiResponse.IsTrue(context, RouteParameter.DryRun.Name))
            return await PlanAsync(context, groups, null, weight);
        return await ApiResponse.CreateOnceAsync(async () =>
        {
            var added = await groups.AddAsync(weight, context.RequestAborted);
            return ApiResponse.Created(await PartialEffect.MarkFailureAsync(groups.DescribeAsync(added, context.RequestAborted)));
        });
    }

    private static async Task<(int Status, byte[] Body)> ChangeAsync(HttpContext context, GroupCatalogue groups, uint group)
    {
        var request = await ReadAsync(context);
        if (ApiResponse.IsTrue(context, RouteParameter.DryRun.Name))
            return request.Weight is { } planned ? await PlanAsync(context, groups, group, planned) : await DescribeAsync(context, groups, group);
        if (request.Leader is { } leader)
            await groups.TransferLeadershipAsync(group, leader.Length == 0 ? null : leader, context.RequestAborted);
        if (request.Weight is { } weight)
        {
            var weighing = groups.SetWeightAsync(group, weight, context.RequestAborted);
            await (request.Leader is null ? weighing : PartialEffect.MarkFailureAsync(weighing));
        }

        var describing = DescribeAsync(context, groups, group);
        return await (request is { Leader: null, Weight: null } ? describing : PartialEffect.MarkFailureAsync(describing));
    }

    private static async Task<(int Status, byte[] Body)> RemoveAsync(HttpContext context, GroupCatalogue groups, uint group)
    {
        if (ApiResponse.IsTrue(context, RouteParameter.DryRun.Name))
            return ApiResponse.Ok((await groups.PlanRemovalAsync(group, context.RequestAborted)).ToList());
        return await ApiResponse.WaitAsync(context, cancellation => ApiResponse.LimitTimeAsync(
            async token =>
            {
                await groups.RemoveAsync(group, token);
                return ApiResponse.NoContent;
            },
            $"group {group} still holds partitions or unfinished transactions",
            cancellation));
    }

    private static async Task<(int Status, byte[] Body)> DescribeAsync(HttpContext context, GroupCatalogue groups, uint group) =>
        ApiResponse.Ok(await groups.DescribeAsync(group, context.RequestAborted));

    private static async Task<(int Status, byte[] Body)> PlanAsync(HttpContext context, GroupCatalogue groups, uint? group, int weight) =>
        ApiResponse.Ok((await groups.PlanAsync(group, weight, context.RequestAborted)).ToList());

    private static async Task<GroupRequest> ReadAsync(HttpContext context) =>
        await ApiResponse.ReadJsonAsync<GroupRequest>(context) ?? new GroupRequest();

    private static uint Number(string id) =>
        uint.TryParse(id, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number
        : throw new ArgumentException("The path must contain the number of a group.");
}
