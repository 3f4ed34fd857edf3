using System.Text;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /v1/live/tenants and GET /v1/live/queues: the console's lists over all tenants, for administrators. Their answers are short for any
/// number of tenants.
/// </summary>
internal static class ConsoleApi
{
    private const int TenantsPerPage = 25;

    private static readonly RouteParameter Find = new("find", typeof(string), "Text that the names contain, in any case."),
        Page = new("page", typeof(int), "Number of the page, from 1. A number behind the end means the last page.");

    public static void Map(IEndpointRouteBuilder routes, TenantParts tenants, TimeProvider clock)
    {
        routes.MapGet("/v1/live/tenants", (HttpContext context) => ApiResponse.WriteAsync(context,
            async () => ApiResponse.Ok(await FindTenantsAsync(tenants.Descriptions, new ByteQuery(context), context.RequestAborted))))
            .WithMetadata(new RouteDescription("findTenants", "Returns a page of tenants. Later versions can change it.", typeof(TenantPage))
            {
                Parameters = [Find, Page],
            });
        var survey = new QueueSurvey(tenants, clock);
        routes.MapGet("/v1/live/queues",
            (HttpContext context) => ApiResponse.WriteAsync(context, async () => ApiResponse.Ok(await survey.ReadAsync())))
            .WithMetadata(new RouteDescription(
                "surveyQueues", "Continues the search for the queues of all tenants. Later versions can change it.", typeof(SurveyResult)));
    }

    private static async Task<TenantPage> FindTenantsAsync(TenantDescriptions tenants, ByteQuery query, CancellationToken cancellation)
    {
        var (text, asked) = (Encoding.UTF8.GetString(query.BytesOf(Find.Name) ?? []), query.NumberOf(Page.Name, int.MaxValue) ?? 1);
        var names = (await tenants.ListNamesAsync(cancellation)).FindAll(name => name.Contains(text, StringComparison.OrdinalIgnoreCase));
        var pages = Math.Max(1, (names.Count + TenantsPerPage - 1) / TenantsPerPage);
        var page = (int)Math.Min(asked, pages);
        var found = await tenants.DescribeManyAsync(names.Skip((page - 1) * TenantsPerPage).Take(TenantsPerPage), cancellation);
        return new TenantPage(found, names.Count, page, pages);
    }
}
