using System.CommandLine.Completions;
using System.Globalization;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Server.Cli;

/// <summary>Names in the running cluster, for completion. There are none if its node does not answer in time.</summary>
internal static class NameCompletion
{
    /// <summary>Time limit for an answer, because a user is typing.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);

    public static IEnumerable<string> Tenants(CompletionContext context) =>
        Read<List<TenantDescription>>(context, "/v1/tenants")?.Select(t => t.Name) ?? [];

    public static IEnumerable<string> Nodes(CompletionContext context) =>
        Read<List<MemberDescription>>(context, "/v1/nodes")?.Select(n => n.Name) ?? [];

    public static IEnumerable<string> Groups(CompletionContext context) =>
        Read<List<GroupSummary>>(context, "/v1/groups")?.Select(g => g.Id.ToString(CultureInfo.InvariantCulture)) ?? [];

    private static T? Read<T>(CompletionContext context, string path) where T : class
    {
        using var late = new CancellationTokenSource(Patience);
        try
        {
            var endpoint = context.ParseResult.GetValue<string>(NodeClient.EndpointFlag)!;
            return NodeClient.Read<T>(endpoint, NodeClient.SendAsync(endpoint, HttpMethod.Get, path, null, late.Token).GetAwaiter().GetResult());
        }
        catch (Exception e) when (e is CommandLineException or OperationCanceledException or InvalidOperationException or ArgumentException)
        {
            // The library also asks for an error message about a wrong value. Then there is no command line with an endpoint.
            return null;
        }
    }
}
