using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Custom commands while nodes join, on nodes with real files and sockets.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class CustomCommandJoinTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-join-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Fact]
    public async Task A_member_that_never_starts_stops_calls_only_if_it_has_joined_with_other_commands()
    {
        await using var node = await StartAsync("n1", join: null);
        await AdmitAsync(node, "n2", "ping");
        Assert.Equal("pong", (await node.DefaultTenant.ExecuteAsync("ping", ["k"])).Text);

        await AdmitAsync(node, "n3", "other", "ping");
        var refusal = await Assert.ThrowsAsync<UnavailableException>(() => node.DefaultTenant.ExecuteAsync("ping", ["k"]).AsTask());
        Assert.Contains("node n3 has joined with other commands", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_member_that_has_joined_without_commands_stops_calls()
    {
        await using var node = await StartAsync("n1", join: null);
        await AdmitAsync(node, "n2");
        var refusal = await Assert.ThrowsAsync<UnavailableException>(() => node.DefaultTenant.ExecuteAsync("ping", ["k"]).AsTask());
        Assert.Contains("node n2 does not have the command", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_names_its_commands_when_it_joins()
    {
        await using var node = await StartAsync("n1", join: null);
        await using var joined = await StartAsync("n2", node.Options.Members[0].Address);
        var members = await node.Members.Records.ReadLocalAsync(CancellationToken.None);
        Assert.Equal(CommandsRecord.HashOf(["ping"]), members?.Find("n2")?.CommandsHash);
    }

    [Fact]
    public async Task A_call_ends_with_ObjectDisposedException_if_the_node_is_disposed_before_its_peers_have_started()
    {
        await using var cluster = new TestCluster(3, o => o.Commands.Add("ping", static context => context.Reply("pong")));
        var node = await cluster.StartAsync(0);
        await node.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => node.DefaultTenant.ExecuteAsync("ping", ["k"]).AsTask());
    }

    [Fact]
    public void An_announcement_replaces_the_commands_with_which_a_node_has_joined()
    {
        var record = new CommandsRecord([new(1, ["ping"]), new(2, [])]);
        Assert.Empty(record.WithJoined([new(2, "n2", "", CommandsHash: CommandsRecord.HashOf(["ping"]))]).Of(2));
    }

    private static async Task AdmitAsync(RaftKvNode node, string name, params string[] commands)
    {
        var request = new JoinRequest(
            name, $"127.0.0.1:{FreePorts.Take()}", Level: FeatureLevel.Current, CommandsHash: CommandsRecord.HashOf(commands));
        await node.Members.Admission.AnswerAsync(ClusterMessages.Serialize(request), names: null, CancellationToken.None);
        await Wait.UntilAsync(() => node.Runtime.Members.Find(name) is not null);
    }

    private async Task<RaftKvNode> StartAsync(string name, string? join)
    {
        var options = new RaftKvOptions
        {
            NodeName = name,
            DataDirectory = Path.Combine(_home, name),
            Members = [new(name, $"127.0.0.1:{FreePorts.Take()}")],
            Join = join,
            Groups = 1,
            Shards = 1,
            StoreMemoryBytes = 128 << 20,
            LogSegmentBytes = 4 << 20,
            RequestTimeout = Patience,
        };
        options.Commands.Add("ping", static context => context.Reply("pong"));
        var node = await RaftKvNode.StartAsync(options);
        await node.FirstReady.WithPatience();
        return node;
    }
}
