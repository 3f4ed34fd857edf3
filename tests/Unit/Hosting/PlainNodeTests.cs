using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Nodes without a master key beside nodes that have one.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class PlainNodeTests
{
    private readonly string _key = MasterKey.CreateText();

    [Fact]
    public async Task A_single_node_is_encrypted_by_a_second_one_and_then_admits_plain_nodes_only_if_they_are_allowed()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        var encrypted = await cluster.JoinAsync("n2", o => o.MasterKey = _key);
        await encrypted.FirstReady.WithPatience();
        var address = encrypted.Options.Members[0].Address;
        foreach (var member in new[] { cluster[0].Options.Members[0].Address, address })
        {
            var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.JoinAsync("n3", o => o.Join = member));
            Assert.Contains("node n2 encrypts its data, and node n3 would store it in plain text", refusal.Message, StringComparison.Ordinal);
        }

        await encrypted.Members.RemoveAsync("n1").WithPatience();
        await cluster.StopAsync(0);
        var allowed = await cluster.JoinAsync("n3", o => (o.Join, o.AllowUnencrypted) = (address, true));
        await allowed.FirstReady.WithPatience();
        Assert.Equal("1", (await allowed.DefaultTenant.GetAsync("k"))?.Text);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public async Task A_founder_whose_key_was_forgotten_fails_and_can_start_again_with_it(int plain)
    {
        var forgotten = $"n{plain + 1}";
        await using var cluster = new TestCluster(3, o => o.MasterKey = o.NodeName == forgotten ? null : _key);
        await cluster.StartUnsettledAsync();
        Assert.Contains("--allow-unencrypted", await cluster[plain].Failure.WithPatience(), StringComparison.Ordinal);
        await cluster.StopAsync(plain);
        forgotten = "";
        await (await cluster.StartAsync(plain)).FirstReady.WithPatience();
    }
}
