using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Cli;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

// The removal of tokens in a cluster.
public sealed partial class RuleTableTests
{
    [Fact]
    public async Task A_node_without_its_peers_shows_its_state_to_tokens_that_it_has_never_confirmed_and_nothing_else()
    {
        var node = await Cluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromSeconds(5));
        await Cluster.CreateTenantAsync(Shop);
        var tokens = node.Node.Tenants.Parts.Tokens;
        var root = await tokens.CreateTokenAsync("root", TokenRole.Administrator, null, null, default);
        await RuleCluster.RepeatAsync(async () => (await tokens.FindTokenAsync(root, null, isLocal: true, default))?.Name ?? "", until: "root");
        await Task.WhenAll(Cluster.Nodes.Skip(1).Select(other => other.StopAsync()));
        await Wait.UntilAsync(() => !node.Node.Runtime.Meta.IsLeaderReachable);

        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        http.DefaultRequestHeaders.Authorization = new("Bearer", root);
        string[] paths = ["metrics", "v1/cluster", "v1/access", "v1/encryption", $"v1/tenants/{Shop}/keys/k?consistency=stale", "v1/failovers"];
        var answers = await Task.WhenAll(paths.Select(path => http.GetAsync($"http://{node.Endpoints.Http}/{path}")));
        Assert.Equal([200, 200, 200, 200, 503, 503], answers.Select(answer => (int)answer.StatusCode));
    }

    [SkippableFact]
    public async Task A_removal_has_ended_the_token_at_each_node_that_it_does_not_name()
    {
        var node = await Cluster.StartAsync(3);
        var generated = await Cluster.CreateTenantAsync(Shop);
        var named = await Cluster.Tenants.Parts.Tokens.CreateTokenAsync("partner", TokenRole.ReadWrite, Shop, null, default);
        var root = await Cluster.Tenants.Parts.Tokens.CreateTokenAsync("root", TokenRole.Administrator, null, null, default);
        var callers = await Cluster.Nodes[1].ConnectAllAsync(Shop, named);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        Assert.Equal("204 ", await DeleteAsync("tokens/partner", RuleCluster.AdministratorToken));
        await TokenEnded.CheckAsync(callers, caller => caller.GetAsync("k"));
        Assert.Equal("204 n1, n2, n3", await DeleteAsync("tokens/root", root));

        callers = await Cluster.Nodes[1].ConnectAllAsync(Shop, generated);
        await Cluster.Nodes[2].StopAsync();
        await Wait.UntilAsync(() => Cluster.Nodes.Take(2).All(other => other.Node.Runtime.Views.All(view => view.IsLeaderReachable)));
        var (exitCode, text) = await BuiltProgram.RunAsync(
            $"\"$0\" tenant revoke {Shop} --yes --endpoint {node.Endpoints.Http}", ("RAFTKV_TOKEN", RuleCluster.AdministratorToken));
        Assert.Equal(0, exitCode);
        Assert.StartsWith($"revoked all tokens of {Shop}\nraftkv: warning: not confirmed by n3. ", text, StringComparison.Ordinal);
        await TokenEnded.CheckAsync(callers, caller => caller.GetAsync("k"));

        async Task<string> DeleteAsync(string path, string token)
        {
            http.DefaultRequestHeaders.Authorization = new("Bearer", token);
            using var answer = await http.DeleteAsync($"http://{node.Endpoints.Http}/v1/{path}");
            return $"{(int)answer.StatusCode} {(answer.Headers.TryGetValues(TokenApi.UnconfirmedHeader, out var nodes) ? nodes.Single() : "")}";
        }
    }
}
