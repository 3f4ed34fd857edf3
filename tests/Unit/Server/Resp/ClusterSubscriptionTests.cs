using RaftKv.Engine.State;
using RaftKv.Redis.Channels;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>PUBSUB and the sharded channels on three nodes. socket.io asks NUMSUB how many servers will answer it.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ClusterSubscriptionTests : IDisposable
{
    private readonly RespNodes _nodes = new();

    public void Dispose() => _nodes.Dispose();

    [Theory]
    [InlineData("PUBSUB NUMSUB a b none a", "*8 a :3 b :1 none :0 a :3")]
    [InlineData("PUBSUB NUMSUB", "*0")]
    [InlineData("PUBSUB NUMPAT", ":2")]
    [InlineData("PUBSUB CHANNELS", "*2 a b")]
    [InlineData("PUBSUB CHANNELS [b-z]", "*1 b")]
    [InlineData("PUBSUB SHARDNUMSUB a b s", "*6 a :1 b :0 s :2")]
    [InlineData("PUBSUB SHARDCHANNELS", "*2 a s")]
    [InlineData("PUBSUB SHARDCHANNELS s*", "*1 s")]
    [InlineData("PUBSUB CHANNELS a b", "-ERR unknown subcommand or wrong number of arguments for 'CHANNELS'. Try PUBSUB HELP.")]
    public async Task PUBSUB_describes_all_nodes_also_in_a_pipeline_and_in_a_transaction(string command, string reply)
    {
        Listen(0, "SUBSCRIBE a", "PSUBSCRIBE p*", "SSUBSCRIBE s");
        Listen(1, "SUBSCRIBE a b", "PSUBSCRIBE p*", "SSUBSCRIBE a s");
        Listen(2, "SUBSCRIBE a", "PSUBSCRIBE q*");
        Listen(2, $"AUTH orders {await _nodes[2].CreateTenantAsync("orders")}", "SUBSCRIBE a c", "PSUBSCRIBE r*", "SSUBSCRIBE s t");
        Assert.Equal($":1 {reply} :0 {reply} :2", await DoAsync("INCR k", command, "PUBLISH none 1", command, "INCR k"));
        Assert.Equal($"+OK +QUEUED *1 {reply}", await DoAsync("MULTI", command, "EXEC"));
        Assert.EndsWith($"*3 :2 :3 {reply}", await DoAsync("MULTI", "PUBSUB NUMPAT", "INCR k", command, "EXEC"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Lists_and_counts_of_several_pages_are_complete()
    {
        string[] names = [.. Enumerable.Range(0, 5000).Select(i => i < 600 ? $"{i}".PadRight(1000, 'x') : $"{i}")];
        foreach (var (node, step) in new[] { (1, 1), (2, 2) })
            _nodes[node].Connect(long.MaxValue / 2).Do(["SUBSCRIBE", .. names.Where((_, i) => i % step == 0)]);
        Listen(2, "SUBSCRIBE z");
        Assert.Equal(names.Append("z").Order(), (await DoAsync("PUBSUB CHANNELS")).Split(' ').Skip(1).Order());
        Assert.Equal($"*10000 {string.Join(' ', names.Select((name, i) => $"{name} :{2 - (i % 2)}"))}",
            await DoAsync(RespFixture.Client.Encode(["PUBSUB", "NUMSUB", .. names])));
        Assert.Equal(0, _nodes[0].Server.Context.Memory.Used);
    }

    [Fact]
    public async Task A_stalled_node_is_left_out()
    {
        Listen(1, "SUBSCRIBE a");
        Listen(2, "SUBSCRIBE a");
        _nodes.Stalled.Add(2);
        var replies = DoAsync("PUBSUB NUMSUB a", "PUBSUB CHANNELS");
        _nodes.Clock.Tick();
        _nodes.Clock.Tick();
        Assert.Equal("*2 a :1 *1 a", await replies);
    }

    [Fact]
    public async Task A_node_of_the_last_release_gets_no_question_about_subscriptions()
    {
        _nodes.Earlier.Add(2);
        Listen(1, "SUBSCRIBE a");
        Assert.Equal("*2 a :1 :0", await DoAsync("PUBSUB NUMSUB a", "PUBSUB NUMPAT"));
        Assert.Equal([1, 1], _nodes.Delivered.Where(message => message.Question[0] == SubscriptionSurvey.Mark).Select(message => message.To));
    }

    [Theory]
    [InlineData(2, "SPUBLISH a hi", ":2")]
    [InlineData(3, "SPUBLISH a hi", ":2")]
    [InlineData(2, "MULTI / INCR k / SPUBLISH a hi / EXEC", "+OK +QUEUED +QUEUED *2 :1 :2")]
    [InlineData(2, "EVAL \"return redis.call('SPUBLISH', 'a', 'hi')\" 0", ":1")]
    public async Task A_sharded_message_reaches_only_sharded_subscribers(int protocol, string commands, string replies)
    {
        RespFixture.Client[] sharded = [Listen(0, $"HELLO {protocol}", "SSUBSCRIBE a"), Listen(1, $"HELLO {protocol}", "SSUBSCRIBE a")];
        RespFixture.Client[] others = [Listen(0, "SUBSCRIBE a"), Listen(0, "SUBSCRIBE a"), Listen(1, "SUBSCRIBE a", "PSUBSCRIBE *")];
        var stranger = Listen(1, $"AUTH orders {await _nodes[1].CreateTenantAsync("orders")}", "SSUBSCRIBE a");
        _nodes[0].Executor.FeatureLevel = FeatureLevel.Current;
        Assert.Equal(replies, await DoAsync(commands.Split(" / ")));
        _nodes.Run();
        var message = $"{(protocol == 2 ? '*' : '>')}3\r\n$8\r\nsmessage\r\n$1\r\na\r\n$2\r\nhi\r\n";
        Assert.All(sharded, client => Assert.Equal(message, client.Received()));
        Assert.All(others.Append(stranger), client => Assert.Equal("", client.Received()));
        Assert.Equal(":4", await DoAsync("PUBLISH a hi"));
        Assert.All(sharded, client => Assert.Equal("", client.Received()));
    }

    [Fact]
    public async Task Sharded_subscriptions_are_counted_and_ended_apart_from_the_others()
    {
        var client = _nodes[1].Connect();
        Assert.Equal("*3 subscribe a :1 *3 ssubscribe a :1 *3 ssubscribe b :2 *3 unsubscribe a :0 *2 pong *3 sunsubscribe a :1 *3 sunsubscribe b :0 "
            + "*3 sunsubscribe :0",
            await _nodes.DoAsync(client, "SUBSCRIBE a", "SSUBSCRIBE a b", "UNSUBSCRIBE", "PING", "SUNSUBSCRIBE a", "SUNSUBSCRIBE", "SUNSUBSCRIBE"));
        Assert.Contains(" sub=0 psub=0 ssub=2 ", await _nodes.DoAsync(client, "HELLO 3", "SSUBSCRIBE a b", "CLIENT INFO"), StringComparison.Ordinal);
        Listen(2, "SSUBSCRIBE a").Dispose();
        client.Do("RESET");
        Assert.Equal("*0", await DoAsync("PUBSUB SHARDCHANNELS"));
    }

    private RespFixture.Client Listen(int node, params string[] commands)
    {
        var client = _nodes[node].Connect();
        client.Send(string.Concat(commands.Select(command => $"{command}\r\n")));
        return client;
    }

    private Task<string> DoAsync(params string[] commands) => _nodes.DoAsync(_nodes[0].Connect(), commands);
}
