using Microsoft.AspNetCore.Builder;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

/// <summary>Calls of administration that fail after their first step, as an application and the HTTP port answer them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class PartialEffectTests
{
    private const string Unknown = "504 unknown Unknown", Refused = "503 refused Refused";

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_change_of_a_tenant_that_is_in_the_catalogue_is_not_called_refused(bool isClient)
    {
        await using var cluster = await LeaderlessGroup.StartAsync();
        var (node, tenants) = (cluster.Running, cluster.OpenTenants(isClient));
        Assert.Equal(Unknown, await AnswerAsync(node, tenants.CreateAsync("new", new TenantSettings { Partitions = 16 })));
        Assert.Equal(Unknown, await AnswerAsync(node, tenants.AlterAsync("stuck", settings => settings with { Weight = 7 })));
        Assert.Equal(Unknown, await AnswerAsync(node, tenants.CreateTokenAsync("stuck")));
        Assert.Equal(Refused, await AnswerAsync(node, tenants.DescribeAsync("stuck")));
        Assert.Equal(Unknown, await AnswerAsync(node, tenants.DropAsync("stuck")));
        Assert.Equal(["default", "healthy", "new"], await node.Node.Tenants.Parts.Descriptions.ListNamesAsync(default));
        Assert.Equal("409 refused Refused", await AnswerAsync(node, tenants.CreateAsync("healthy")));
    }

    [Fact]
    public async Task Tokens_of_both_kinds_are_removed_by_one_entry_while_the_group_of_their_tenant_has_no_leader()
    {
        await using var cluster = await LeaderlessGroup.StartAsync();
        var (tenants, parts) = (cluster.Running.Node.Tenants, cluster.Running.Node.Tenants.Parts);
        await parts.Tokens.CreateTokenAsync("partner", TokenRole.ReadWrite, "stuck", null, default);
        await parts.Tokens.CreateTokenAsync("other", TokenRole.ReadWrite, "healthy", null, default);
        for (var i = 0; i < 2; i++)
            Assert.Equal(Unknown, await AnswerAsync(cluster.Running, tenants.CreateTokenAsync("stuck")));
        var generated = (await ListAsync()).First(name => name.StartsWith("stuck#", StringComparison.Ordinal));
        Assert.True(await parts.Tokens.RemoveTokenAsync(generated, default));
        Assert.Equal(3, (await ListAsync()).Count);

        await using var changes = parts.Catalogue.WatchAsync(default, default).GetAsyncEnumerator();
        await changes.MoveNextAsync();
        await tenants.RevokeTokensAsync("stuck");
        Assert.Equal(["other"], await ListAsync());
        while (await changes.MoveNextAsync() && !changes.Current.Changes.Any(IsOfTokens))
        {
        }

        Assert.Equal(3, changes.Current.Changes.Count(IsOfTokens));

        static bool IsOfTokens(Change change) =>
            change.Key.Span.StartsWith("token"u8) || change.Key.Span.SequenceEqual(TenantRecord.KeyOf("stuck"));

        async Task<List<string>> ListAsync() => [.. (await parts.Tokens.ListTokensAsync(default)).Select(token => token.Name)];
    }

    [Fact]
    public async Task A_removal_or_a_move_that_has_begun_is_not_called_refused()
    {
        await using var cluster = await LeaderlessGroup.StartAsync();
        var (node, api) = (cluster.Running, cluster.Running.Node);
        var moving = api.Tenants.MoveAsync("healthy", 0, LeaderlessGroup.Group);
        await Wait.UntilAsync(async () => await api.Tenants.ListMovesAsync().AnyAsync());
        Assert.Equal(Unknown, await AnswerAsync(node, api.Members.RemoveAsync(cluster.Dead.Name)));
        Assert.Equal(cluster.Dead.Name, Assert.Single(await api.Members.ListAsync(), member => member.Draining).Name);
        var removing = api.Groups.RemoveAsync(LeaderlessGroup.Group);
        await Wait.UntilAsync(async () => (await api.Groups.ListAsync()).Any(group => group.Weight == 0));
        node.CutOff();
        Assert.Equal((Unknown, Unknown), (await AnswerAsync(node, moving), await AnswerAsync(node, removing)));
        Assert.Equal(Refused, await AnswerAsync(node, api.Groups.AddAsync()));
    }

    [Fact]
    public async Task A_group_that_was_added_without_its_weight_is_not_called_refused()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.Groups = 1);
        var node = cluster.Nodes[0];
        var adding = node.Node.Groups.AddAsync();
        await Wait.UntilAsync(async () => (await node.Node.Groups.ListAsync()).Count == 2);
        node.CutOff();
        Assert.Equal(Unknown, await AnswerAsync(node, adding));
    }

    [Fact]
    public async Task The_HTTP_port_does_not_invite_the_repetition_of_an_added_group()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.Groups = 1);
        var node = cluster.Nodes[0];
        await using var port = await MemoryService.StartAsync(node, _ => { }, app => GroupApi.Map(app, node.Node.Groups));
        var adding = port.SendAsync("/v1/groups", new { weight = 1 });
        await Wait.UntilAsync(async () => (await node.Node.Groups.ListAsync()).Count == 2);
        node.CutOff();
        Assert.Equal(504, (await adding).Status);
    }

    [Fact]
    public async Task A_change_of_a_group_without_fields_is_refused_if_it_fails()
    {
        await using var cluster = await TestCluster.StartAsync();
        var node = cluster.Nodes[0];
        await using var port = await MemoryService.StartAsync(node, _ => { }, app =>
        {
            app.UseHttpMethodOverride().UseRouting();
            GroupApi.Map(app, node.Node.Groups);
        });
        var answer = await port.SendAsync("/v1/groups/99", new { }, ("X-HTTP-Method-Override", "PATCH"), ("Accept", Problem.ContentType));
        Assert.Equal((404, "unknown-group", "refused"), (answer.Status, answer["code"], answer["outcome"]));
    }

    /// <summary>Returns the status and outcome that an application answers, and the outcome of the HTTP port.</summary>
    private static async Task<string> AnswerAsync(TestNode node, Task call)
    {
        var failure = await Assert.ThrowsAnyAsync<RaftKvException>(() => call);
        await using var service = await MemoryService.StartAsync(node, _ => { }, app => app.MapGet("/", () => call));
        var answer = await service.SendAsync("/");
        return $"{answer.Status} {answer["outcome"]} {Problem.Of(failure).Outcome}";
    }
}
