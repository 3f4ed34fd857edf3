using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using RaftKv.Tests.Unit.Rules;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

[Trait(Timing.Name, Timing.Simulated)]
public sealed class TokenConfirmationTests
{
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task Without_a_leader_a_client_signs_in_and_reads_tenures_but_no_stale_keys()
    {
        await using var cluster = await RaftKv.Testing.TestCluster.StartAsync(3, o => o.RequestTimeout = Wait.Patience);
        var node = cluster.Nodes[0].Node;
        using (var administrator = cluster.CreateClient(o => o.RequestTimeout = Wait.Patience))
            await administrator.Tenant.PutAsync("k", "v");
        var token = await node.Tenants.CreateTokenAsync("default");
        await RuleCluster.RepeatAsync(
            async () => (await node.Tenants.Parts.Tokens.FindTokenAsync(token, "default", isLocal: true, default))?.Tenant ?? "", until: "default");
        await node.AwaitAppliedAsync("k");
        cluster.Nodes[0].CutOff();
        await Wait.UntilAsync(() => !node.Runtime.IsLeaderReachable(NodeConfiguration.MetaGroup));

        using var client = await RawClient.ConnectAsync(node, "default", token);
        var get = RawClient.Encode(into => GetCommand.Encode(into, "k"u8));
        Assert.Null(client.Goodbye);
        Assert.Equal(OperationStatus.Completed, (await client.ReadStaleAsync(RawClient.Encode(ReadTenureCommand.Encode))).Status);
        Assert.Equal(OperationStatus.Deferred, (await client.ReadStaleAsync(get)).Status);
        cluster.Nodes[0].Reconnect();
        await RuleCluster.RepeatAsync(async () => $"{(await client.ReadStaleAsync(get)).Status}", until: nameof(OperationStatus.Completed));
    }

    /// <summary>The node's replica has the token. The leader lacks it, and answers only when the port has begun to wait.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task A_sign_in_waits_for_a_reachable_leader_that_knows_of_a_revocation()
    {
        await using var cluster = await RaftKv.Testing.TestCluster.StartAsync(1, o => o.RequestTimeout = Wait.Patience);
        using (var administrator = cluster.CreateClient(o => o.RequestTimeout = Wait.Patience))
            await administrator.Tenant.PutAsync("k", "v");
        var token = await cluster.Nodes[0].Node.Tenants.CreateTokenAsync("default");
        var own = cluster.Nodes[0].Node.Running.Clients;
        using var leader = new FakeExecutor { Hold = true };
        using var uses = new TokenUses(new TenantTokens(new(leader, Wait.Patience), null!, null!, null));
        var tenants = new TenantDirectory(new EndlessDelays(own.Runtime, leader.CompleteHeld), static () => null, own.Limits, Wait.Patience);
        using var port = new ClientPort(own.Runtime, tenants.Parts)
        {
            Identity = own.Identity, Limiters = own.Limiters, Tokens = own.Tokens, TokenUses = uses, Logins = own.Logins, Log = own.Log,
        };
        Assert.StartsWith(PortRefusal.Denied, await RawClient.GreetAsync(port, "default", token), StringComparison.Ordinal);
        Assert.False(leader.Hold);
    }

    [Theory]
    [InlineData(300, 4)]
    [InlineData(5_000, 22)]
    public void A_confirmation_outlasts_an_election_and_a_new_connection_shares_it_without_extending_it(int electionMilliseconds, int seconds)
    {
        using var executor = new FakeExecutor();
        var tokens = new TenantTokens(new(executor, Wait.Patience), null!, null!, null);
        using var uses = new TokenUses(tokens) { ElectionTimeout = TimeSpan.FromMilliseconds(electionMilliseconds) };
        using var first = Begin("a", isConfirmed: true);
        executor.Now += (seconds * 1_000_000_000L) - 1;
        using var second = Begin("a", isConfirmed: false);
        using var other = Begin("b", isConfirmed: false);
        Assert.Equal((true, true, false), (first.IsConfirmed, second.IsConfirmed, other.IsConfirmed));
        executor.Now++;
        Assert.Equal((false, false), (first.IsConfirmed, second.IsConfirmed));

        TokenUses.Use Begin(string hash, bool isConfirmed) => uses.Begin(TokenGrant.OfHash("shop", 1, hash), static () => { }, isConfirmed);
    }

    /// <summary>Reports each delay of an executor's callers, and lets none end.</summary>
    private sealed class EndlessDelays(IOperationExecutor inner, Action onDelay) : ClientClock, IOperationExecutor
    {
        public long Now => inner.Now;

        public TimeProvider CallerClock => this;

        public override Task DelayAsync(TimeSpan time, CancellationToken cancellationToken)
        {
            onDelay();
            return new TaskCompletionSource().Task;
        }

        public void Submit(Operation operation) => inner.Submit(operation);

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            inner.TryReadLocal(route, key, value, out found, out header);

        public bool IsLeaderReachable(uint group) => inner.IsLeaderReachable(group);

        public GroupTime TimeOf(uint group) => inner.TimeOf(group);
    }
}
