using System.Text;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>PUBLISH counts the subscribers of all nodes. SignalR takes 0 for a connection that does not exist.</summary>
public sealed class ClusterPublishTests : IDisposable
{
    private readonly RespNodes _nodes = new();

    public void Dispose() => _nodes.Dispose();

    [Fact]
    public void A_subscriber_of_any_node_is_counted_from_its_confirmation_on()
    {
        var speaker = _nodes[0].Connect();
        Assert.Equal(":0\r\n", _nodes.Do(speaker, "PUBLISH news 0"));
        var listener = Subscribe(1);
        Assert.Equal(":1\r\n", _nodes.Do(speaker, "PUBLISH news 1"));
        Assert.Equal(Message("1"), listener.Received());
        Subscribe(0);
        _nodes[2].Connect().Do("PSUBSCRIBE", "n*", "*s", "x*");
        Assert.Equal(":4\r\n", _nodes.Do(speaker, "PUBLISH news 2"));
        listener.Do("UNSUBSCRIBE");
        Assert.Equal(":3\r\n", _nodes.Do(speaker, "PUBLISH news 3"));
    }

    /// <summary>A client with one connection for all its threads would otherwise publish once for each round trip between nodes.</summary>
    [Fact]
    public void Messages_of_a_pipeline_leave_together_and_the_replies_keep_their_order()
    {
        var (speaker, here) = (_nodes[0].Connect(), Subscribe(0));
        Subscribe(1);
        Assert.Equal("", speaker.Send("PUBLISH news 1\r\nPUBLISH other 2\r\nPUBLISH news 3\r\nGET k\r\nPUBLISH news\r\nPUBLISH news 4\r\nPING\r\n"));
        Assert.Equal(Message("1") + Message("3"), here.Received());
        _nodes.Run();
        Assert.Equal(":2\r\n:0\r\n:2\r\n$-1\r\n-ERR wrong number of arguments for 'publish' command\r\n:2\r\n+PONG\r\n", speaker.Received());
        Assert.Equal(":0\r\n", _nodes.Do(speaker, "CLIENT REPLY SKIP\r\nPUBLISH news 5\r\nPUBLISH other 6"));
    }

    [Fact]
    public void A_message_leaves_after_the_write_before_it()
    {
        using var nodes = new RespNodes(MemoryExecutorMode.Manual);
        var (speaker, listener) = (nodes[0].Connect(), nodes[1].Connect());
        listener.Do("SUBSCRIBE", "news");
        Assert.Equal(":1\r\n", nodes.Do(speaker, "PUBLISH news 1\r\nSET k v\r\nPUBLISH news 2"));
        Assert.Equal(Message("1"), listener.Received());
        nodes[0].Executor.Turn();
        nodes.Run();
        Assert.Equal(("+OK\r\n:1\r\n", Message("2")), (speaker.Received(), listener.Received()));
    }

    [Theory]
    [InlineData("PING", "+PONG")]
    [InlineData("INCR k", ":1")]
    [InlineData("MSET k 1 lock 2", "-WRONGTYPE")]
    public void A_transaction_counts_all_subscribers_and_runs_once(string command, string reply)
    {
        var (speaker, listener) = (_nodes[0].Connect(), Subscribe(1));
        speaker.Do("LOCK.ACQUIRE", "lock", "me", "60000");
        speaker.Send($"MULTI\r\nPUBLISH news 1\r\nPUBLISH other 2\r\n{command}\r\n");
        var replies = _nodes.Do(speaker, "EXEC\r\nECHO end");
        Assert.StartsWith($"*3\r\n:1\r\n:0\r\n{reply}", replies, StringComparison.Ordinal);
        Assert.EndsWith("\r\n$3\r\nend\r\n", replies, StringComparison.Ordinal);
        Assert.Equal(Message("1"), listener.Received());
        Assert.Equal(0, _nodes[0].Server.Clients.Single().Session.Buffers!.CommandBytes);
    }

    [Theory]
    [InlineData("other", 1)]
    [InlineData("k", 0)]
    public void A_transaction_whose_client_is_gone_publishes_if_it_takes_effect(string watched, int messages)
    {
        using var nodes = new RespNodes(MemoryExecutorMode.Manual);
        var (speaker, listener) = (nodes[0].Connect(), nodes[1].Connect());
        listener.Do("SUBSCRIBE", "news");
        speaker.Do("WATCH", watched);
        nodes[0].Executor.Turn();
        speaker.Do("SET", "k", "old");
        nodes[0].Executor.Turn();
        speaker.Send("MULTI\r\nSET k new\r\nPUBLISH news 1\r\nEXEC\r\n");
        Assert.Equal(1, nodes[0].Executor.Waiting);

        nodes[0].Server.Clients.Single().Disconnect();
        nodes[0].Executor.Turn();
        nodes.Run();
        Assert.Equal(string.Concat(Enumerable.Repeat(Message("1"), messages)), listener.Received());
        Assert.True(speaker.IsClosed);
    }

    [Fact]
    public void A_transaction_publishes_while_its_client_does_not_read()
    {
        using var nodes = new RespNodes(MemoryExecutorMode.Manual);
        var (speaker, listener) = (nodes[0].Connect(outputPause: 1000), nodes[0].Connect());
        listener.Do("SUBSCRIBE", "news");
        speaker.Write(Encoding.ASCII.GetBytes($"ECHO {new string('x', 2000)}\r\nMULTI\r\nSET k v\r\nPUBLISH news 1\r\nEXEC\r\n"));
        nodes[0].Executor.Turn();
        Assert.Equal(Message("1"), listener.Received());
        var replies = speaker.Received();
        nodes.Run();
        Assert.EndsWith("*2\r\n+OK\r\n:1\r\n", replies + speaker.Received(), StringComparison.Ordinal);
        Assert.Equal("", listener.Received());
    }

    [Fact]
    public void A_transaction_publishes_while_a_later_write_of_its_pipeline_waits()
    {
        using var nodes = new RespNodes(MemoryExecutorMode.Manual);
        var (speaker, listener) = (nodes[0].Connect(), nodes[0].Connect());
        listener.Do("SUBSCRIBE", "news");
        speaker.Send("MULTI\r\nSET k v\r\nPUBLISH news 1\r\nEXEC\r\nSET later v\r\n");
        Assert.Equal(2, nodes[0].Executor.Waiting);
        nodes[0].Executor.Turn(1);
        Assert.Equal(Message("1"), listener.Received());
        nodes[0].Executor.Turn();
        nodes.Run();
    }

    [Fact]
    public void A_transaction_whose_client_leaves_during_the_count_publishes_once()
    {
        var (speaker, listener) = (_nodes[0].Connect(), Subscribe(1));
        speaker.Send("MULTI\r\nSET k v\r\nPUBLISH news 1\r\nEXEC\r\n");
        _nodes[0].Server.Clients.Single().Disconnect();
        _nodes.Run();
        Assert.Equal(Message("1"), listener.Received());
        Assert.True(speaker.IsClosed);
    }

    [Fact]
    public void A_node_that_dies_is_not_waited_for()
    {
        var speaker = _nodes[0].Connect();
        Subscribe(1);
        _nodes.Stalled.Add(2);
        Assert.Equal("", _nodes.Do(speaker, "PUBLISH news 1"));
        _nodes.Dead.Add(2);
        _nodes.Clock.Tick();
        Assert.Equal(":1\r\n", speaker.Received());
        Assert.Equal(":1\r\n", _nodes.Do(speaker, "PUBLISH news 2"));
        _nodes.Clock.Tick();
        Assert.False(_nodes.Clock.HasTimers);
    }

    [Fact]
    public void A_slow_node_is_waited_for_once_and_counted_again_when_it_answers_in_time()
    {
        var (speaker, slow) = (_nodes[0].Connect(), Subscribe(2));
        Subscribe(1);
        _nodes.Stalled.Add(2);
        Assert.Equal("", _nodes.Do(speaker, "PUBLISH news 1"));
        _nodes.Clock.Tick();
        Assert.Equal("", _nodes.Do(speaker, "PUBLISH news 2"));
        _nodes.Clock.Tick();
        Assert.Equal(":1\r\n:1\r\n", speaker.Received());
        Assert.Equal(":1\r\n", _nodes.Do(speaker, "PUBLISH news 3"));

        _nodes.Stalled.Clear();
        _nodes.Run();
        Assert.Equal(Message("1") + Message("2") + Message("3"), slow.Received());
        Assert.Equal(":2\r\n", _nodes.Do(speaker, "PUBLISH news 4"));
    }

    [Fact]
    public void A_node_whose_answers_were_late_is_counted_again_after_a_pause()
    {
        var speaker = _nodes[0].Connect();
        Subscribe(2);
        _nodes.Stalled.Add(2);
        _nodes.Do(speaker, "PUBLISH news 1");
        for (var i = 0; i < 2 + 15; i++)
            _nodes.Clock.Tick();
        _nodes.Stalled.Clear();
        Assert.Equal(":0\r\n", speaker.Received());
        Assert.Equal(":1\r\n", _nodes.Do(speaker, "PUBLISH news 2"));
    }

    [Fact]
    public void The_connection_of_a_publisher_that_has_left_ends_with_the_answers()
    {
        var speaker = _nodes[0].Connect();
        speaker.Send("PUBLISH news 1\r\nPUBLISH news 2\r\n");
        speaker.HangUp();
        _nodes.Run();
        Assert.Equal(":0\r\n:0\r\n", speaker.Received());
        Assert.True(speaker.IsClosed);
    }

    private static string Message(string text) => $"*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\n{text}\r\n";

    private RespFixture.Client Subscribe(int node)
    {
        var client = _nodes[node].Connect();
        client.Do("SUBSCRIBE", "news");
        return client;
    }
}
