using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Remote;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClientFairnessTests : IAsyncLifetime
{
    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);

    private TestCluster _cluster = null!;
    private FaultyDialler _network = null!;
    private RaftKvClient _client = null!;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = Minute);
        _network = new FaultyDialler(_cluster);
        _client = _cluster.CreateClient(_network, null);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData(CommandKind.Put, 1, 512)]
    [InlineData(CommandKind.Put, 20_000, 16)]
    [InlineData(CommandKind.Get, 0, 64)]
    public async Task A_backlog_stays_in_the_client_and_other_tenants_and_renewals_pass_it(CommandKind kind, int bytes, int mostSent)
    {
        Tenant big = await CreateAsync("big"), small = await CreateAsync("small");
        await big.LockAsync("job", new LockOptions { Owner = "me", TimeToLive = Minute });
        var sent = 0;
        _network.Drops = request => request.Tenant.SequenceEqual("big"u8) && CommandEnvelope.Kind(request.Command) == kind && ++sent > 0;
        var value = new string('v', bytes);
        var backlog = Enumerable.Range(0, 1_000)
            .Select(_ => kind == CommandKind.Get ? (Task)big.GetAsync("k").AsTask() : big.PutAsync("k", value).AsTask()).ToList();
        await AssertCountsInOrderAsync(small, 1_500);
        Assert.Equal("1500", (await small.GetAsync("n"))?.Text);
        Assert.True((await big.RenewLockAsync("job", "me", Minute)).IsHeld);
        Assert.InRange(sent, 2, mostSent);
        Assert.DoesNotContain(backlog, call => call.IsCompleted);
    }

    [Fact]
    public async Task More_backlogs_than_sessions_take_effect_once_and_in_order_although_answers_are_lost()
    {
        var tenants = new List<Tenant>();
        for (var i = 0; i < 6; i++)
            tenants.Add(await CreateAsync($"t{i}"));
        var answers = 0;
        _network.BreaksAt = type => type == ClientFrame.Answer && Interlocked.Increment(ref answers) % 701 == 0;
        await Task.WhenAll(tenants.Select(tenant => AssertCountsInOrderAsync(tenant, 1_000)));
        Assert.True(_network.Breaks >= 8);
    }

    [Fact]
    public async Task A_lost_write_is_repeated_although_a_renewal_with_its_tag_has_passed_it()
    {
        var tenant = await CreateAsync("a");
        await tenant.LockAsync("{t}job", new LockOptions { Owner = "me", TimeToLive = Minute });
        var (sent, answers) = (0, 0);
        _network.Drops = request => CommandEnvelope.Kind(request.Command) == CommandKind.Increment && ++sent == 1;
        var write = tenant.IncrementAsync("{t}n").AsTask();
        Assert.True((await tenant.RenewLockAsync("{t}job", "me", Minute)).IsHeld);
        _network.BreaksAt = type => type == ClientFrame.Answer && Interlocked.Increment(ref answers) == 1;
        await tenant.GetAsync("k");
        Assert.Equal(1, await write);
    }

    private static async Task AssertCountsInOrderAsync(Tenant tenant, int times) => Assert.Equal(
        Enumerable.Range(1, times).Select(i => (long)i),
        await Task.WhenAll(Enumerable.Range(0, times).Select(_ => tenant.IncrementAsync("n").AsTask())));

    private async Task<Tenant> CreateAsync(string name)
    {
        var tenant = await _client.Tenants.CreateAsync(name);
        await _client.Tenants.MoveAsync(name, 0, 1);
        await tenant.PutAsync("k", "");
        return tenant;
    }
}
