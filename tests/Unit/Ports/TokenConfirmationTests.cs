using System.Net;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;
using TestCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Ports;

/// <summary>The port for .NET clients runs as a whole. The check of the Redis and HTTP ports runs without their sockets.</summary>
[Trait(Timing.Name, Timing.Simulated)]
[Trait(Tier.Name, Tier.Gate)]
public sealed class TokenConfirmationTests
{
    private const long Second = 1_000_000_000;
    private const string Default = TenantRecord.Default;

    private static readonly byte[] Get = RawClient.Encode(into => GetCommand.Encode(into, "k"u8));

    [Fact]
    public async Task A_node_that_is_cut_off_with_a_tenants_group_serves_a_removed_token_for_less_than_30_seconds()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => (o.Groups, o.ReplicationFactor) = (1, 1));
        await NodeWaits.AwaitReplicasAsync([.. cluster.Nodes.Select(node => node.Node)], 1);
        var home = cluster.Leader;
        var other = cluster.Nodes.First(node => node != home).Node;
        var token = await other.Tenants.CreateTokenAsync(Default);
        using var client = await RawClient.ConnectAsync(home.Node, Default, token);
        using var stream = await IdleUse.OpenAsync(home.Node, token);
        // This confirmation ends between two checks, so a request notices its end first.
        await PassAsync(7.5);
        await SignInAsync(home.Node, token, Default, TokenProof.Leader);
        home.CutOff();
        var cutAt = home.Node.Runtime.Now;
        await Wait.UntilAsync(() => other.Runtime.Meta.IsLeaderReachable);
        await other.Tenants.RevokeTokensAsync(Default);

        for (var i = 0; i < 600 && client.Goodbye is null && (await client.ReadAsync(Get)).Status == OperationStatus.Completed; i++)
            await PassAsync(0.1);
        Assert.InRange(home.Node.Runtime.Now - cutAt, 27 * Second, 29 * Second);
        Assert.Null(client.Goodbye);
        Assert.Equal(OperationStatus.Deferred, (await client.ReadAsync(Get)).Status);
        await Wait.UntilAsync(() => client.Goodbye is not null && stream.End is not null);
        Assert.InRange(home.Node.Runtime.Now - cutAt, 27 * Second, 30 * Second);
        Assert.Equal((TokenConfirmations.Missing, IdleUse.Unconfirmed), (client.Goodbye, stream.End));
        Assert.Contains("group 0", await RawClient.GreetAsync(home.Node.Running.Clients, Default, token), StringComparison.Ordinal);
        home.Reconnect();
        Assert.StartsWith(PortRefusal.Denied, await RawClient.GreetAsync(home.Node.Running.Clients, Default, token), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Without_a_leader_the_replica_admits_a_token_only_while_it_is_confirmed()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var node = cluster.Nodes[0].Node;
        var used = await node.Tenants.Parts.Tokens.CreateTokenAsync("used", TokenRole.Metrics, null, null, default);
        var unused = await node.Tenants.Parts.Tokens.CreateTokenAsync("unused", TokenRole.Metrics, null, null, default);
        await SignInAsync(node, used, null, TokenProof.Confirmation);
        await PassAsync(1);
        cluster.Nodes[0].CutOff();
        await PassAsync(10);
        Assert.Equal("used", (await SignInAsync(node, used, null, TokenProof.Confirmation))?.Name);
        await Assert.ThrowsAsync<UnavailableException>(() => SignInAsync(node, unused, null, TokenProof.Confirmation));
        await Assert.ThrowsAsync<UnavailableException>(() => SignInAsync(node, used, null, TokenProof.Leader));
        // These sign-ins do not prolong the confirmation.
        Assert.NotNull(await SignInAsync(node, used, null, TokenProof.Confirmation));
        await PassAsync(8);
        await Assert.ThrowsAsync<UnavailableException>(() => SignInAsync(node, used, null, TokenProof.Confirmation));
    }

    [Theory]
    [InlineData(300)]
    [InlineData(5_000)]
    [InlineData(30_000)]
    public async Task Neither_a_leader_that_hangs_nor_a_restart_of_the_other_nodes_ends_a_use(int electionMilliseconds)
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.ElectionTimeout = TimeSpan.FromMilliseconds(electionMilliseconds));
        var token = await cluster.Nodes[0].Node.Tenants.CreateTokenAsync(Default);
        var leader = cluster.Nodes.Single(node => node.Number == cluster.Nodes[0].Node.Runtime.Meta.Leader);
        var follower = cluster.Nodes.First(node => node != leader);
        using var stream = await IdleUse.OpenAsync(follower.Node, token);
        await PassAsync(4.9);
        leader.Pause();
        await PassAsync(40 + (electionMilliseconds / 200));
        leader.Resume();
        foreach (var node in cluster.Nodes.Where(node => node != follower))
        {
            await PassAsync(10);
            await node.KillAsync();
            await PassAsync(40);
            await node.RestartAsync();
        }

        Assert.Null(stream.End);
        await follower.Node.Tenants.RevokeTokensAsync(Default);
        await PassAsync(2);
        Assert.Equal(IdleUse.Ended, stream.End);
    }

    [Fact]
    public async Task A_client_comes_back_after_a_long_outage_and_is_never_denied()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var token = await cluster.Nodes[0].Node.Tenants.CreateTokenAsync(Default);
        await cluster.Tenant.PutAsync("k", "v");
        var (client, own) = (cluster.CreateClient(o => o.Token = token), cluster.CreateClient());
        var stale = new ReadOptions { Consistency = ReadConsistency.Stale };
        await Task.WhenAll(client.Tenant.GetAsync("k", stale).AsTask(), own.Tenant.GetAsync("k", stale).AsTask());
        await PassAsync(1);
        cluster.Nodes.ToList().ForEach(node => node.CutOff());
        await PassAsync(20);
        Assert.Equal("v", (await client.Tenant.GetAsync("k", stale))?.Text);
        await PassAsync(10);
        for (var i = 0; i < 6; i++)
            await Assert.ThrowsAsync<UnavailableException>(() => client.Tenant.GetAsync("k", stale).AsTask());
        Assert.Equal("v", (await own.Tenant.GetAsync("k", stale))?.Text);
        cluster.Nodes.ToList().ForEach(node => node.Reconnect());
        Assert.Equal("v", (await client.Tenant.GetAsync("k", new ReadOptions { Timeout = TimeSpan.FromSeconds(10) }))?.Text);
    }

    [Fact]
    public async Task A_sign_in_without_a_leader_gets_its_reason_before_the_client_gives_up()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = Wait.Patience);
        var node = cluster.Nodes[0].Node;
        var token = await node.Tenants.CreateTokenAsync(Default);
        await PassAsync(1);
        cluster.Nodes[0].CutOff();
        var began = node.Runtime.Now;
        Assert.Equal(TokenConfirmations.Missing, await RawClient.GreetAsync(node.Running.Clients, Default, token));
        Assert.InRange(node.Runtime.Now - began, 0, 9 * Second);
    }

    /// <summary>The process stands still between a read and its answer, or between two checks.</summary>
    [Fact]
    public async Task A_pause_prolongs_no_confirmation_and_a_request_notices_its_end_before_any_check()
    {
        using var executor = new FakeExecutor();
        var tokens = new TenantDirectory(executor, static () => null, CommandLimits.Default, Wait.Patience).Parts.Tokens;
        var token = await tokens.CreateTokenAsync("t", TokenRole.Metrics, null, null, default);
        using var uses = new TokenUses(tokens);
        using var use = uses.Begin((await tokens.FindTokenAsync(token, null, isLocal: false, default))!, static () => { });
        executor.Now += 10 * Second;
        executor.Hold = true;
        var checking = uses.CheckAsync(default);
        executor.Now += (28 * Second) - 1;
        Assert.False(use.IsConfirmed);
        executor.CompleteHeld();
        await checking;
        Assert.True(use.IsConfirmed);
        executor.Now++;
        Assert.Equal((false, 1), (use.IsConfirmed, uses.Count));

        executor.Hold = true;
        var signingIn = new SignIn(new(Ambient.Time), null, null, Encoding.UTF8.GetBytes(token))
            .CompleteAsync(tokens, null, TokenProof.Leader, default);
        executor.Now += 28 * Second;
        executor.CompleteHeld();
        await Assert.ThrowsAsync<UnavailableException>(() => signingIn);
    }

    private static Task PassAsync(double seconds) => Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);

    private static Task<TokenGrant?> SignInAsync(RaftKvNode node, string token, string? tenant, TokenProof proof) =>
        new SignIn(node.Parts.Logins, null, IPAddress.Loopback, Encoding.UTF8.GetBytes(token))
            .CompleteAsync(node.Tenants.Parts.Tokens, tenant, proof, default);

    /// <summary>A stream of the Redis or HTTP port, which sends no requests.</summary>
    private sealed class IdleUse(TokenUses uses) : IDisposable
    {
        public const string Ended = "ended", Unconfirmed = "unconfirmed";

        public string? End { get; private set; }

        public static async Task<IdleUse> OpenAsync(RaftKvNode node, string token)
        {
            var uses = RespServerBuilder.CreateTokenUses(node, null, NullLogger.Instance);
            var stream = new IdleUse(uses);
            uses.Begin((await SignInAsync(node, token, Default, TokenProof.Leader))!, () => stream.End = Ended, () => stream.End = Unconfirmed);
            await uses.StartAsync(default);
            return stream;
        }

        public void Dispose() => uses.Dispose();
    }
}
