using RaftKv.Engine.State.Sessions;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RemoteFailoverTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;
    private FaultyDialler _network = null!;
    private RaftKvClient _client = null!;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromSeconds(60));
        _network = new FaultyDialler(_cluster);
        _client = _cluster.CreateClient(_network, null);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task Writes_take_effect_once_and_in_order_although_answers_are_lost()
    {
        var answers = 0;
        _network.BreaksAt = type => type == ClientFrame.Answer && Interlocked.Increment(ref answers) % 301 == 0;
        await AssertCountedAsync(Increment(_client.Tenant, 3_000));
        Assert.True(_network.Breaks >= 9);
    }

    [Theory]
    [InlineData("kill")]
    [InlineData("pause")]
    [InlineData("cut")]
    public async Task Writes_continue_in_order_at_the_next_leader(string fault)
    {
        var leader = _cluster.Leader;
        var writes = Increment(_client.Tenant, 2_000);
        await writes[100];
        if (fault == "kill")
            await leader.KillAsync();
        else if (fault == "pause")
            leader.Pause();
        else
            leader.CutOff();
        await AssertCountedAsync([.. writes, .. Increment(_client.Tenant, 100)]);
    }

    [Fact]
    public async Task Writes_follow_a_partition_that_moves_away_and_back()
    {
        var tenant = await _client.Tenants.CreateAsync("a");
        var writes = new List<Task<long>>();
        foreach (var group in new uint[] { 1, 2, 1 })
        {
            var move = _client.Tenants.MoveAsync("a", 0, group);
            while (!move.IsCompleted)
            {
                writes.AddRange(Increment(tenant, 20));
                await writes[^20];
            }

            await move;
        }

        await AssertCountedAsync(writes);
    }

    [Fact]
    public async Task An_idle_client_confirms_a_long_result()
    {
        var list = _client.Tenant.List("jobs");
        await list.AddLastAsync(new string('x', 1 << 20));
        await list.RemoveFirstAsync();
        var results = _cluster.Leader.Node.Running.Clients.Runtime.Configuration.Memory.Results;
        // Another session's writes acknowledge nothing for the client.
        using var other = _cluster.CreateClient();
        for (var i = 0; i < 2 || (i < 1_000 && !results.IsEmpty); i++)
            await other.Tenant.PutAsync("other", "1");
        Assert.True(results.IsEmpty);
        await AssertCountedAsync(Increment(_client.Tenant, 10));
    }

    [Fact]
    public async Task Long_results_of_pops_survive_lost_answers()
    {
        var list = _client.Tenant.List("jobs");
        var jobs = Enumerable.Range(0, 40).Select(i => new string((char)('A' + i), 1 << 20)).ToList();
        foreach (var job in jobs)
            await list.AddLastAsync(job);
        var answers = 0;
        _network.BreaksAt = type => type == ClientFrame.Answer && Interlocked.Increment(ref answers) % 20 == 1;
        var popped = await Task.WhenAll(jobs.Select(async _ => (await list.RemoveFirstAsync())?.Value));
        Assert.True(jobs.SequenceEqual(popped));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_transaction_over_groups_returns_its_result_although_its_connection_breaks(bool isBeforeVotes)
    {
        var tenant = await _client.Tenants.CreateAsync("a", new TenantSettings { Partitions = 2 });
        await _client.Tenants.MoveAsync("a", 0, 1);
        await _client.Tenants.MoveAsync("a", 1, 2);
        var hasVotes = false;
        _network.BreaksAt = type => (hasVotes |= type == ClientFrame.Votes) && _network.Breaks == 0 && (isBeforeVotes || type == ClientFrame.Answer);
        using var batch = tenant.CreateBatch();
        for (var i = 1; i <= 10; i++)
            batch.Increment($"k{i}", i);
        // A node confirms its own results after 2 MiB.
        await tenant.PutAsync("long", new string('v', isBeforeVotes ? 1 : 3 << 20));
        batch.Get("long");
        Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        Assert.Equal(1, _network.Breaks);
        for (var i = 1; i <= 10; i++)
            Assert.Equal($"{i}", (await tenant.GetAsync($"k{i}"))?.Text);
    }

    [Fact]
    public async Task A_waiting_transaction_does_not_keep_the_results_of_later_ones()
    {
        var tenant = await _client.Tenants.CreateAsync("a", new TenantSettings { Partitions = 2 });
        await _client.Tenants.MoveAsync("a", 0, 1);
        await _client.Tenants.MoveAsync("a", 1, 2);
        await tenant.PutAsync("long", new string('v', 6 << 20));
        foreach (var port in _cluster.Nodes.Select(n => n.Node.Running.Clients))
        {
            // Votes that are never released, as those of a transaction that waits for a third group.
            var reserved = new TaskCompletionSource<string?>(TaskCreationOptions.RunContinuationsAsynchronously);
            port.OwnerOf(OwnedSession.Administrator).Transactions.Sessions
                .ReserveVotes([1, 2], port.Runtime.Now + 60_000_000_000, (_, refusal) => reserved.SetResult(refusal?.Reason));
            Assert.Null(await reserved.Task);
        }

        for (var round = 0; round < 10; round++)
        {
            using var batch = tenant.CreateBatch();
            for (var i = 0; i < 10; i++)
                batch.Increment($"k{i}", 1);
            batch.Get("long");
            Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        }

        Assert.Equal("10", (await tenant.GetAsync("k0"))?.Text);
    }

    [Fact]
    public async Task An_unknown_outcome_can_be_asked_for_after_many_later_writes()
    {
        await _client.Tenant.PutAsync("k", "1");
        _network.BreaksAt = type => type == ClientFrame.Answer;
        var unknown = await Assert.ThrowsAsync<OutcomeUnknownException>(
            () => _client.Tenant.PutAsync("k", "2", new WriteOptions { Timeout = TimeSpan.FromSeconds(1) }).AsTask());
        _network.BreaksAt = _ => false;
        await AssertCountedAsync(Increment(_client.Tenant, 2_000));
        var outcome = await _cluster.CreateClient().Tenant.GetOutcomeAsync(unknown.Request);
        Assert.Equal((await _client.Tenant.GetAsync("k"))?.Text == "2" ? OutcomeKind.Committed : OutcomeKind.NeverApplied, outcome.Kind);
    }

    [Fact]
    public async Task An_unanswered_write_does_not_stop_the_repetition_of_cancelled_ones()
    {
        var list = _client.Tenant.List("jobs");
        for (var i = 0; i < 20; i++)
            await list.AddLastAsync(new string('j', 1 << 20));
        var other = await _client.Tenants.CreateAsync("a");
        await _client.Tenants.MoveAsync("a", 0, 1);
        await other.PutAsync("k", "");
        // To the client, this looks like a write that waits for a transaction. It cannot acknowledge later results, so its session fills up.
        _network.DropsNextRequest = true;
        var slow = other.IncrementAsync("n").AsTask();
        for (var i = 0; i < 20; i++)
            Assert.NotNull(await list.RemoveFirstAsync());
        Assert.Equal(1, await slow);
    }

    private static List<Task<long>> Increment(Tenant tenant, int times) =>
        [.. Enumerable.Range(0, times).Select(_ => tenant.IncrementAsync("n").AsTask())];

    private static async Task AssertCountedAsync(List<Task<long>> writes) =>
        Assert.Equal(Enumerable.Range(1, writes.Count).Select(i => (long)i), await Task.WhenAll(writes));
}
