using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>The effects of <c>notify-keyspace-events</c>, and of its absence.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class KeyEventSettingTests : IDisposable
{
    private const string Name = "notify-keyspace-events";

    private readonly RespFixture _node = new(channels: CreateHub("KEA"));

    public void Dispose() => _node.Dispose();

    /// <summary>Returns the channels of a node that was started with these flags.</summary>
    internal static ChannelHub CreateHub(string flags) =>
        new(static _ => { }) { InitialSetting = new HostSettings { NotifyKeyspaceEvents = flags }.InitialEvents };

    [Theory]
    [InlineData("KEA")]
    [InlineData("Kx")]
    [InlineData("")]
    public async Task On_a_node_without_the_setting_CONFIG_SET_leaves_the_events_of_earlier_versions(string flags)
    {
        using var node = new RespFixture(channels: new ChannelHub(static _ => { }) { InitialSetting = new HostSettings().InitialEvents });
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var token = await node.CreateTenantAsync("shop", new() { Partitions = 1 });
        var (subscriber, writer, reader) = (node.Connect(), node.Connect(), node.Connect());
        await RunAsync(subscriber, $"AUTH shop {token}", "PSUBSCRIBE * __keyevent@0__:*");
        await RunAsync(writer, $"AUTH shop {token}", $"CONFIG SET {Name} {flags}");
        await RunAsync(reader, $"AUTH shop {await node.Tenants.Parts.Tokens.CreateTokenAsync("reader", TokenRole.ReadOnly, "shop", null, default)}");
        await RunAsync(reader, $"CONFIG SET {Name} {flags}");
        Assert.EndsWith("are KEAg$lshzxetd\r\n", reader.Do("CONFIG", "SET", Name, "En"), StringComparison.Ordinal);
        Assert.EndsWith("\r\nAKE\r\n", writer.Do("CONFIG", "GET", Name), StringComparison.Ordinal);
        await RunAsync(writer, "INCR a", "EXPIRE a 1000", "RENAME a b", "MULTI", "SET c 1", "APPEND c 1", "EXEC");
        Assert.Equal(["set a", "set a", "set b", "del a", "set c"], await EventsAsync(subscriber, writer));
    }

    [Fact]
    public async Task Each_node_sends_the_events_of_a_write_through_another_by_its_own_setting()
    {
        await using var cluster = await PatientCluster.StartAsync(3, static options => options.Groups = 1);
        using var writer = Connect(0, new ChannelHub(static _ => { }));
        using var plain = Connect(1, new ChannelHub(static _ => { }));
        using var enabled = Connect(2, CreateHub("EAn"));
        await RunAsync(plain, "PSUBSCRIBE __keyevent@0__:*");
        await RunAsync(enabled, "PSUBSCRIBE __keyevent@0__:*");
        await RunAsync(writer, "HINCRBY h f 1");
        await RunAsync(writer, "SET end 1");
        Assert.Equal(["hset h"], await EventsAsync(plain));
        Assert.Equal(["new h", "hincrby h", "new end"], await EventsAsync(enabled));

        RespFixture.Client Connect(int index, ChannelHub channels)
        {
            var node = cluster.Nodes[index].Node;
            var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
            {
                Level = node.DefaultTenant.Client.Level,
                Channels = channels,
                RequestTimeout = TimeSpan.FromSeconds(60),
            };
            return new RespFixture.Client(new RespServer(context), 64 << 10);
        }
    }

    [Theory]
    [InlineData("To:b From:a To:d From:c")]
    [InlineData("From:a To:b From:c To:d")]
    public void The_source_of_each_rename_precedes_its_target(string written)
    {
        Change[] changes = [.. written.Split(' ').Select(c => new Change(ChangeType.Put, Encoding.ASCII.GetBytes(c[^1..]), null)
        {
            Events = [(byte)Enum.Parse<KeyEvent>($"Rename{c[..^2]}")],
        })];
        Assert.Equal("abcd", string.Concat(KeyEvents.EventsOf(changes).Select(e => (char)e.Key.Span[0])));
    }

    [Fact]
    public async Task Below_the_feature_level_a_setting_selects_among_the_typical_events()
    {
        var (subscriber, writer) = (_node.Connect(), _node.Connect());
        await RunAsync(writer, $"CONFIG SET {Name} E$n");
        subscriber.Do("PSUBSCRIBE", "*");
        await RunAsync(writer, "INCR a", "DEL a");
        Assert.Equal(["set a"], await EventsAsync(subscriber, writer));
    }

    [Fact]
    public async Task A_setting_inside_MULTI_reaches_earlier_patterns_in_every_database()
    {
        _node.Executor.FeatureLevel = FeatureLevel.Current;
        var (subscriber, writer) = (_node.Connect(), _node.Connect());
        await RunAsync(writer, $"CONFIG SET {Name} ", "SELECT 3");
        await RunAsync(writer, "SET a 1");
        await RunAsync(subscriber, "PSUBSCRIBE __*");
        await RunAsync(_node.Connect(), "MULTI", $"CONFIG SET {Name} EA", "EXEC");
        await RunAsync(writer, "INCR a");
        await RunAsync(writer, "SET end 1");
        Assert.Equal(["incrby a"], await EventsAsync(subscriber));
    }

    [Fact]
    public async Task Neither_another_tenant_nor_a_token_that_can_only_read_nor_a_refused_command_changes_the_setting()
    {
        _node.Executor.FeatureLevel = FeatureLevel.Current;
        var token = await _node.CreateTenantAsync("shop");
        var (subscriber, writer, other) = (_node.Connect(), _node.Connect(), _node.Connect());
        await RunAsync(writer, $"AUTH shop {token}", $"CONFIG SET {Name} E$");
        Assert.EndsWith("\r\nAKE\r\n", other.Do("CONFIG", "GET", Name), StringComparison.Ordinal);
        await RunAsync(other, $"CONFIG SET {Name} K");
        await RunAsync(
            subscriber, $"AUTH shop {await _node.Tenants.Parts.Tokens.CreateTokenAsync("reader", TokenRole.ReadOnly, "shop", null, default)}");
        await RunAsync(subscriber, $"CONFIG SET {Name} E");
        Assert.StartsWith("-NOPERM", subscriber.Do("CONFIG", "SET", Name, "KA"), StringComparison.Ordinal);
        Assert.StartsWith("-ERR", writer.Do("CONFIG", "SET", Name, "K", "maxmemory", "1"), StringComparison.Ordinal);
        subscriber.Do("PSUBSCRIBE", "*");
        await RunAsync(other, "SET other 1");
        await RunAsync(writer, "INCR a", "DEL a");
        Assert.Equal(["incrby a"], await EventsAsync(subscriber, writer));
    }

    private static async Task RunAsync(RespFixture.Client client, params string[] commands)
    {
        foreach (var command in commands)
        {
            var reply = client.Do(command.Split(' '));
            Assert.Matches("^[+:*]", reply.Length > 0 ? reply : await client.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(90)));
        }
    }

    /// <summary>Returns event and key of the messages so far.</summary>
    private static async Task<string[]> EventsAsync(RespFixture.Client subscriber, RespFixture.Client writer)
    {
        await RunAsync(writer, "SET end 1");
        return await EventsAsync(subscriber);
    }

    private static async Task<string[]> EventsAsync(RespFixture.Client subscriber)
    {
        var text = "";
        while (!text.EndsWith(":set\r\n$3\r\nend\r\n", StringComparison.Ordinal))
            text += await subscriber.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(60));
        return [.. text.Split("\r\n")[..^1].Chunk(9).SkipLast(1).Select(message => $"{message[6].Split(':')[1]} {message[8]}")];
    }
}
