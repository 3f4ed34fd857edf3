using RaftKv.AspNetCore.Http;
using RaftKv.Engine.State;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>The search for the queues of all tenants.</summary>
public sealed class QueueSurveyTests
{
    private readonly ManualClock _clock = new();

    [Fact]
    public async Task All_queues_are_counted_and_those_with_the_most_dead_letters_are_listed()
    {
        await using var node = await StartAsync();
        for (var i = 0; i <= QueueSurvey.MaxQueues; i++)
            await node.Tenants.Open("orders").Queue($"q{i}").DeadLetters.EnqueueAsync("m");
        await node.Tenants.Open("orders").Queue("q99").DeadLetters.EnqueueAsync("m");
        await (await node.Tenants.CreateAsync("carts")).Queue("mails").EnqueueAsync("m");
        var result = await new QueueSurvey(node.Tenants.Parts, _clock).ReadAsync();
        Assert.Equal((3, 3, 202L, 202L, false), (result.Tenants, result.SearchedTenants, result.QueueCount, result.Dead, result.IsSearching));
        Assert.Equal(QueueSurvey.MaxQueues, result.Queues.Count);
        Assert.Equal(("orders", "q99"), (result.Queues[0].Tenant, result.Queues[0].Queue.Name));
    }

    [Fact]
    public async Task More_requests_do_not_shorten_the_pause_behind_a_search()
    {
        await using var node = await StartAsync();
        var survey = new QueueSurvey(node.Tenants.Parts, _clock);
        var first = await survey.ReadAsync();
        await node.Tenants.Open("orders").Queue("q").DeadLetters.EnqueueAsync("m");
        Assert.Same(first, await survey.ReadAsync());
        _clock.Tick();
        Assert.Equal(1, (await survey.ReadAsync()).Dead);
    }

    [Fact]
    public async Task A_tenant_that_cannot_be_read_does_not_count_as_one_without_dead_letters()
    {
        await using var node = await HttpNode.StartAsync();
        var result = await new QueueSurvey(node.Tenants.Parts, _clock).ReadAsync();
        Assert.Equal((2, 0), (result.Tenants, result.SearchedTenants));
        Assert.Contains("feature level", result.Problem, StringComparison.Ordinal);
    }

    private static async Task<HttpNode> StartAsync()
    {
        var node = await HttpNode.StartAsync();
        node.Executor.FeatureLevel = FeatureLevel.Current;
        return node;
    }
}
