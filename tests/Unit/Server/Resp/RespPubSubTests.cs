using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Channels of one node. Messages are written at once on the test's thread. The expected bytes are those of Redis.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RespPubSubTests : IDisposable
{
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute(), limits: new RespLimits { MaxMessageBytes = 20_000 });

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void Messages_reach_exactly_the_subscribers_of_channel_and_patterns()
    {
        var (first, second, other) = (_fixture.Connect(), _fixture.Connect(), _fixture.Connect());
        Assert.Equal("*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n", first.Do("SUBSCRIBE", "news", "b"));
        Assert.Equal("*3\r\n$10\r\npsubscribe\r\n$2\r\nn*\r\n:1\r\n", second.Do("PSUBSCRIBE", "n*"));
        Assert.Equal(":2\r\n", other.Do("PUBLISH", "news", "hello"));
        Assert.Equal("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$5\r\nhello\r\n", first.Received());
        Assert.Equal("*4\r\n$8\r\npmessage\r\n$2\r\nn*\r\n$4\r\nnews\r\n$5\r\nhello\r\n", second.Received());
        Assert.Equal("*2\r\n$4\r\nnews\r\n:1\r\n", other.Do("PUBSUB", "NUMSUB", "news"));
        Assert.Equal(":1\r\n", other.Do("PUBSUB", "NUMPAT"));
        Assert.Equal("*1\r\n$1\r\nb\r\n", other.Do("PUBSUB", "CHANNELS", "b*"));
        Assert.Equal("*3\r\n$11\r\nunsubscribe\r\n$4\r\nnews\r\n:1\r\n", first.Do("UNSUBSCRIBE", "news"));
        Assert.Equal(":1\r\n", other.Do("PUBLISH", "news", "again"));
        Assert.Equal("", first.Received());
        Assert.Equal(":0\r\n", other.Do("PUBLISH", "a channel that nobody listens to", "x"));
    }

    [Fact]
    public void In_RESP2_a_subscriber_can_use_only_subscription_commands()
    {
        var client = _fixture.Connect();
        client.Do("SUBSCRIBE", "a");
        Assert.Equal("-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context\r\n",
            client.Do("GET", "k"));
        Assert.Equal("*2\r\n$4\r\npong\r\n$0\r\n\r\n", client.Do("PING"));
        Assert.Equal("*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:0\r\n", client.Do("UNSUBSCRIBE"));
        Assert.Equal("*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n", client.Do("UNSUBSCRIBE"));
        Assert.Equal("$-1\r\n", client.Do("GET", "k"));
        client.Do("SUBSCRIBE", "a");
        Assert.Equal("+RESET\r\n", client.Do("RESET"));
        Assert.Equal(":0\r\n", client.Do("PUBLISH", "a", "x"));
    }

    [Fact]
    public void In_RESP3_messages_are_pushes_between_replies()
    {
        var client = _fixture.Connect();
        client.Do("HELLO", "3");
        Assert.Equal(">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n", client.Do("SUBSCRIBE", "a"));
        Assert.Equal("+OK\r\n", client.Do("SET", "k", "v"));
        Assert.Equal(":1\r\n>3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n", client.Do("PUBLISH", "a", "x"));
    }

    [Fact]
    public void PUBLISH_in_a_transaction_is_sent_if_the_transaction_succeeds()
    {
        var (client, other) = (_fixture.Connect(), _fixture.Connect());
        other.Do("SUBSCRIBE", "a");
        client.Do("WATCH", "k");
        _fixture.Connect().Do("SET", "k", "changed");
        client.Do("MULTI");
        Assert.Equal("+QUEUED\r\n", client.Do("PUBLISH", "a", "x"));
        client.Do("SET", "k", "v");
        Assert.Equal("*-1\r\n", client.Do("EXEC"));
        Assert.Equal("", other.Received());
        client.Do("MULTI");
        client.Do("SET", "k", "v");
        client.Do("PUBLISH", "a", "y");
        Assert.Equal("*2\r\n+OK\r\n:1\r\n", client.Do("EXEC"));
        Assert.Equal("*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\ny\r\n", other.Received());
    }

    [Fact]
    public async Task A_subscriber_that_does_not_read_is_disconnected()
    {
        var (slow, other) = (_fixture.Connect(outputPause: 1_000), _fixture.Connect());
        slow.Do("SUBSCRIBE", "a");
        for (var i = 0; i < 100 && !slow.IsClosed; i++)
            Assert.StartsWith(":", other.Do("PUBLISH", "a", new string('x', 500)), StringComparison.Ordinal);
        await slow.Closed;
        Assert.Equal("+PONG\r\n", other.Do("PING"));
    }

    [Fact]
    public void Many_long_patterns_are_compared_on_the_thread_pool()
    {
        var later = new Queue<IThreadPoolWorkItem>();
        using var fixture = new RespFixture(schedule: later.Enqueue);
        var (listener, speaker) = (fixture.Connect(), fixture.Connect());
        listener.Do(["PSUBSCRIBE", .. Enumerable.Range(0, 10).Select(i => new string('*', 1_000) + i)]);
        Assert.Equal(":1\r\n", speaker.Do("PUBLISH", "a3", "x"));
        var name = new string('a', 1_000) + "3";
        Assert.Equal("", speaker.Do("PUBLISH", name, "x"));
        Run(later);
        Assert.Equal(":1\r\n", speaker.Received());
        speaker.Do("MULTI");
        speaker.Do("PUBLISH", "a3", "x");
        Assert.Equal("", speaker.Do("EXEC"));
        Run(later);
        Assert.EndsWith("*1\r\n:1\r\n", speaker.Received(), StringComparison.Ordinal);
    }

    /// <summary>
    /// A shard's thread receives the messages. Those of one tenant keep their order, and other tenants do not wait.
    /// </summary>
    [Fact]
    public void Messages_of_other_nodes_keep_their_order()
    {
        var later = new Queue<IThreadPoolWorkItem>();
        var here = new ChannelHub(_ => { }, later.Enqueue);
        var there = new ChannelHub(message => here.Receive(message.Span));
        var (listener, other) = (new Subscriber(1 << 20), new Subscriber(1 << 20));
        for (var i = 0; i < 10; i++)
            here.Subscribe("orders", listener, Encoding.ASCII.GetBytes(new string('*', 1_000) + i), isPattern: true);
        here.Subscribe("carts", other, "a3"u8.ToArray(), isPattern: false);
        there.Publish("orders", Encoding.ASCII.GetBytes(new string('a', 1_000) + "3"), "first"u8);
        there.Publish("orders", "a3"u8, "second"u8);
        there.Publish("carts", "a3"u8, "now"u8);
        Assert.Equal("", Told(listener));
        Assert.Equal("now", Told(other));
        Run(later);
        there.Publish("orders", "a3"u8, "third"u8);
        Assert.Equal("first second third", Told(listener));
        Assert.Empty(later);
    }

    /// <summary>
    /// Without the wait, long messages would arrive faster than other nodes receive them, and the queue would use up
    /// the processors.
    /// </summary>
    [Fact(Timeout = 60_000)]
    public async Task The_publisher_of_a_long_message_waits_until_it_is_sent()
    {
        var isBehind = true;
        using var fixture = new RespFixture(channels: new ChannelHub(static _ => { }, isBehind: () => Volatile.Read(ref isBehind)));
        var (speaker, other) = (fixture.Connect(), fixture.Connect());
        Assert.Equal(":0\r\n", speaker.Do("PUBLISH", "a", "short"));
        Assert.Equal(":0\r\n", speaker.Do("PUBLISH", "a", new string('x', 100_000)));
        Assert.Equal("", speaker.Do("PING"));
        Assert.Equal("+PONG\r\n", other.Do("PING"));
        Volatile.Write(ref isBehind, false);
        Assert.Equal("+PONG\r\n", await speaker.ReceiveAsync(7));
    }

    [Fact(Timeout = 60_000)]
    public async Task The_publisher_does_not_wait_for_an_unresponsive_node()
    {
        using var fixture = new RespFixture(clock: new QuickClock(), channels: new ChannelHub(static _ => { }, isBehind: static () => true));
        var speaker = fixture.Connect();
        speaker.Write(Encoding.Latin1.GetBytes(RespFixture.Client.Encode("PUBLISH", "a", new string('x', 100_000))
            + RespFixture.Client.Encode("PING")));
        Assert.Equal(":0\r\n+PONG\r\n", await speaker.ReceiveAsync(11));
    }

    private static void Run(Queue<IThreadPoolWorkItem> items)
    {
        while (items.TryDequeue(out var item))
            item.Execute();
    }

    private static string Told(Subscriber subscriber)
    {
        using var bytes = new PooledBuffer();
        var writer = new RespWriter(bytes);
        var told = new List<string>();
        for (; subscriber.TryWrite(writer); bytes.Clear())
            told.Add(Encoding.ASCII.GetString(bytes.Span).TrimEnd().Split("\r\n")[^1]);
        return string.Join(' ', told);
    }

    [Fact]
    public void Subscriptions_and_patterns_have_limits()
    {
        var client = _fixture.Connect();
        Assert.StartsWith("-ERR the pattern has 1025 bytes", client.Do("PSUBSCRIBE", new string('x', 1_025)), StringComparison.Ordinal);
        var tooLong = new string('x', 1_025);
        Assert.Equal("-ERR the name of the channel has 1025 bytes; the limit is 1024 bytes\r\n", client.Do("PUBLISH", tooLong, "x"));
        Assert.Equal("-ERR the name of the channel has 1025 bytes; the limit is 1024 bytes\r\n", client.Do("SUBSCRIBE", "a", tooLong));
        Assert.StartsWith("-ERR the subscriptions of the connection would have",
            client.Do(["SUBSCRIBE", .. Enumerable.Range(0, 50_000).Select(i => $"channel{i}")]), StringComparison.Ordinal);
        Assert.Equal("+PONG\r\n", client.Do("PING"));
    }

    /// <summary>A clock that advances by a tenth of a second at each read.</summary>
    private sealed class QuickClock : TimeProvider
    {
        private long _now;

        public override long GetTimestamp() => Interlocked.Add(ref _now, TimestampFrequency / 10);
    }
}
