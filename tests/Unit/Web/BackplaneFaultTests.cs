using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Hubs;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Peers;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

/// <summary>The backplane with instances and browsers that are slow, cut off or dead. Instance 0 has the connection "0", and so on.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BackplaneFaultTests : IAsyncLifetime
{
    private static readonly string Long = new('x', 512 << 10);

    private TestCluster _cluster = null!;
    private HubInstance[] _instances = [];
    private HubPeer[] _peers = [];

    public async Task InitializeAsync()
    {
        _cluster = await PatientCluster.StartAsync(3);
        _instances = [.. _cluster.Nodes.Select(node => new HubInstance(node))];
        _peers = await Task.WhenAll(_instances.Select((instance, i) => instance.ConnectAsync($"{i}")));
    }

    public async Task DisposeAsync()
    {
        Array.ForEach(_instances, instance => instance.Dispose());
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task A_kill_delays_no_other_instance_and_ends_the_calls_that_need_the_dead_one()
    {
        var hub = _instances[0].Hub;
        var call = hub.InvokeConnectionAsync<int>("2", "ask", [], default);
        await _peers[2].ReadCallAsync();
        await SecondsAsync(0.1);
        await _cluster.Nodes[2].KillAsync();

        var began = Ambient.Time.GetTimestamp();
        await hub.AddToGroupAsync("1", "red");
        await hub.SendGroupAsync("red", "end", []);
        Assert.Equal("", await _peers[1].ReadToEndAsync());
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalMilliseconds, 0, 50);

        await Assert.ThrowsAsync<IOException>(() => call);
        await Assert.ThrowsAsync<IOException>(() => hub.RemoveFromGroupAsync("2", "red"));
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 0, 6);
        Assert.Equal([100], _instances[0].Events);
    }

    [Fact]
    public async Task A_restarted_instance_sends_and_receives()
    {
        await _instances[2].Hub.SendConnectionAsync("0", "end", []);
        await _peers[0].ReadToEndAsync();
        await _cluster.Nodes[2].KillAsync();
        _instances[2].Dispose();
        await _cluster.Nodes[2].RestartAsync();
        _instances[2] = new(_cluster.Nodes[2]);
        var peer = await _instances[2].ConnectAsync("new");

        await _instances[2].Hub.SendConnectionAsync("0", "end", []);
        await _instances[0].Hub.SendConnectionAsync("new", "end", []);
        Assert.Equal(("", ""), (await _peers[0].ReadToEndAsync(), await peer.ReadToEndAsync()));
    }

    [Fact]
    public async Task Short_cuts_lose_and_repeat_nothing()
    {
        for (var i = 0; i < 60; i++)
        {
            await _instances[0].Hub.SendConnectionAsync("2", $"{i}", []);
            await _instances[2].Hub.SendConnectionAsync("0", $"{i}", []);
            // The cut falls before a batch, or between it and its receipt.
            await SecondsAsync(i % 20 * 0.0001);
            _cluster.Nodes[2].CutOff();
            await SecondsAsync(i == 30 ? 3 : 0.01);
            _cluster.Nodes[2].Reconnect();
            await SecondsAsync(0.3);
        }

        await _instances[0].Hub.SendConnectionAsync("2", "end", []);
        await _instances[2].Hub.SendConnectionAsync("0", "end", []);
        var all = string.Join(' ', Enumerable.Range(0, 60));
        Assert.Equal((all, all), (await _peers[0].ReadToEndAsync(), await _peers[2].ReadToEndAsync()));
    }

    [Fact]
    public async Task A_batch_whose_receipt_is_lost_takes_effect_once()
    {
        var messages = _cluster.Nodes[0].Node.Runtime.Messages;
        var (answer, lost) = (messages.QuestionReceived!, 0);
        messages.QuestionReceived = question => new BackplaneFrame(question).IsReceipt && ++lost <= 6 ? [1] : answer(question);
        await _instances[0].Hub.SendAllAsync("once", []);
        await SecondsAsync(0.1);
        await _instances[0].Hub.SendAllAsync("end", []);
        Assert.Equal("once", await _peers[1].ReadToEndAsync());
        Assert.True(lost > 6);
    }

    [Fact]
    public async Task An_instance_that_is_cut_off_for_long_serves_its_own_connections_and_misses_the_rest()
    {
        _cluster.Nodes[2].CutOff();
        await _instances[0].Hub.SendAllAsync("majority", []);
        await _instances[2].Hub.SendAllAsync("alone", []);
        await Assert.ThrowsAsync<IOException>(() => _instances[2].Hub.AddToGroupAsync("0", "red"));
        await SecondsAsync(1);
        await _instances[0].Hub.SendAllAsync("later", []);
        _cluster.Nodes[2].Reconnect();
        await SecondsAsync(1);
        await _instances[0].Hub.SendAllAsync("end", []);

        Assert.Equal(("majority later", "alone"), (await _peers[1].ReadToEndAsync(), await _peers[2].ReadToEndAsync()));
        Assert.Equal([100], _instances[0].Events);
        Assert.Equal([100, 100], _instances[2].Events);
    }

    [Fact]
    public async Task An_instance_that_stands_still_gets_one_batch_and_a_bounded_queue()
    {
        var (hub, count) = (_instances[0].Hub, 2 * PeerSender.MaxQueuedBytes / Long.Length);
        var messages = _cluster.Nodes[2].Node.Runtime.Messages;
        var (answer, batches) = (messages.QuestionReceived!, new HashSet<ulong>());
        messages.QuestionReceived = question =>
        {
            batches.Add(new BackplaneFrame(question).Id);
            return [1];
        };
        for (var i = 0; i < count; i++)
        {
            await hub.SendConnectionsAsync(["1", "2"], "long", [Long]);
            await _peers[1].ReadAsync();
        }

        Assert.Single(batches);
        Assert.Equal([101], _instances[0].Events);
        messages.QuestionReceived = answer;
        var read = _peers[2].ReadToEndAsync();
        await SecondsAsync(2);
        await hub.SendAllAsync("end", []);
        Assert.InRange((await read).Split(' ').Length, count / 2, (count / 2) + 2);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_browser_that_reads_nothing_is_closed_and_delays_nobody(int sender)
    {
        var slow = await _instances[0].ConnectAsync("slow");
        for (var sent = 0; sent < LocalConnection.MaxUnreadBytes; sent += Long.Length)
        {
            Assert.False(slow.ConnectionAborted.IsCancellationRequested);
            Assert.True(_instances[sender].Hub.SendConnectionAsync("slow", "long", [Long]).IsCompletedSuccessfully);
            Assert.True(_instances[sender].Hub.SendAllAsync("end", []).IsCompletedSuccessfully);
            await _peers[0].ReadToEndAsync();
        }

        Assert.True(slow.ConnectionAborted.IsCancellationRequested);
        Assert.Equal([102], _instances[0].Events);
    }

    [Fact]
    public async Task A_hub_method_waits_for_its_own_caller()
    {
        var hub = _instances[0].Hub;
        var caller = new HubPeer("caller", hub);
        await hub.OnConnectedAsync(caller);
        var sent = hub.SendConnectionAsync("caller", "long", [Long]);
        Assert.False(sent.IsCompleted);
        await caller.ReadAsync();
        await sent;
    }

    [Fact]
    public async Task Too_many_unread_bytes_in_all_close_the_connection_with_the_most()
    {
        _instances[0].Dispose();
        var instance = _instances[0] = new(_cluster.Nodes[0], maxUnreadBytes: 6 * Long.Length);
        var (most, few) = (await instance.ConnectAsync("most"), await instance.ConnectAsync("few"));
        foreach (var id in "most most most most few few few few".Split(' '))
            await instance.Hub.SendConnectionAsync(id, "long", [Long]);
        await instance.Hub.SendConnectionAsync("few", "end", []);

        Assert.True(most.ConnectionAborted.IsCancellationRequested);
        Assert.Equal("long long long long", await few.ReadToEndAsync());
        Assert.Equal([102], instance.Events);
    }

    [Fact]
    public async Task A_batch_that_fails_is_unknown_and_the_sender_goes_on()
    {
        var sender = new PeerSender(_cluster.Nodes[0].Node.Runtime, _cluster.Nodes[0].Number, _cluster.Nodes[1].Number, _instances[0])
        {
            EncodeBatch = static (_, _, _) => throw new InsufficientMemoryException(),
        };
        for (var i = 0; i < 2; i++)
        {
            var delivery = new TaskCompletionSource<Delivery>(TaskCreationOptions.RunContinuationsAsynchronously);
            sender.Enqueue([1], delivery);
            Assert.Equal(Delivery.Unknown, await delivery.Task.WithPatience());
        }
    }

    [Fact]
    public async Task A_fast_hub_method_waits_for_an_instance_that_answers_and_loses_nothing()
    {
        var (hub, count) = (_instances[0].Hub, 2 * PeerSender.MaxQueuedBytes / Long.Length);
        await hub.OnConnectedAsync(new HubPeer("caller", hub));
        var read = _peers[1].ReadToEndAsync();
        for (var i = 0; i < count; i++)
            await hub.SendConnectionAsync("1", "long", [Long]);
        await hub.SendConnectionAsync("1", "end", []);
        Assert.Equal(count, (await read).Split(' ').Length);
        Assert.Empty(_instances[0].Events);
    }

    [Fact]
    public async Task A_fast_hub_method_does_not_wait_for_a_dead_instance()
    {
        var hub = _instances[0].Hub;
        await hub.OnConnectedAsync(new HubPeer("caller", hub));
        await _cluster.Nodes[2].KillAsync();
        var began = Ambient.Time.GetTimestamp();
        for (var i = 0; i < 8; i++)
            await hub.SendGroupAsync("none", "long", [Long]);
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 0, 2);
    }

    [Fact]
    public async Task A_full_queue_has_room_for_the_change_of_a_group()
    {
        var hub = _instances[0].Hub;
        _cluster.Nodes[1].CutOff();
        for (var sent = 0; sent < PeerSender.MaxQueuedBytes + (4 * Long.Length); sent += Long.Length)
            await hub.SendGroupAsync("none", "long", [Long]);
        var added = hub.AddToGroupAsync("1", "red");
        _cluster.Nodes[1].Reconnect();
        await added;
        Assert.Contains(101, _instances[0].Events);
    }

    [Fact]
    public async Task A_large_frame_gets_more_time_for_its_receipt()
    {
        var messages = _cluster.Nodes[1].Node.Runtime.Messages;
        var answer = messages.QuestionReceived!;
        messages.QuestionReceived = static _ => [1];
        await _instances[0].Hub.SendConnectionAsync("1", "end", [Long, Long]);
        await SecondsAsync(6.5);
        messages.QuestionReceived = answer;
        Assert.Empty(_instances[0].Events);
        Assert.Equal("", await _peers[1].ReadToEndAsync());
    }

    [Fact]
    public async Task A_remote_connection_cannot_join_a_group_before_the_node_has_started()
    {
        await using var node = new RaftKvNode(new RaftKvOptions { DataDirectory = "never-opened" });
        using var backplane = new Backplane(NullLoggerFactory.Instance, node);
        var envelope = new Envelope("hub", EnvelopeKind.AddToGroup) { Targets = ["1"], Subject = "red" };
        await Assert.ThrowsAsync<IOException>(() => backplane.AskOwnerAsync(envelope, default));
    }

    [Fact]
    public async Task A_graceful_stop_sends_the_queued_messages()
    {
        for (var i = 0; i < 4; i++)
            await _instances[0].Hub.SendConnectionAsync("1", "long", [Long]);
        await _instances[0].Hub.SendAllAsync("end", []);
        await _instances[0].Backplane.StoppedAsync(default);
        await _cluster.Nodes[0].KillAsync();
        Assert.Equal("long long long long", await _peers[1].ReadToEndAsync());
    }

    [Fact]
    public async Task A_node_of_version_0_6_takes_a_batch_for_a_malformed_message_and_delays_no_call()
    {
        // That version gives each such question to its channels.
        var channels = new ChannelHub(static _ => { });
        _cluster.Nodes[2].Node.Runtime.Messages.QuestionReceived = question => Publication.EncodeAnswer(channels.Receive(question));
        await _instances[0].Hub.AddToGroupAsync("none", "red");
        Assert.Empty(_instances[0].Events);
    }

    [Fact]
    public async Task Malformed_and_unknown_envelopes_cost_only_themselves()
    {
        var (messages, sender, receiver) = (_cluster.Nodes[0].Node.Runtime.Messages, _cluster.Nodes[0].Number, _cluster.Nodes[1].Number);
        var future = new Envelope(typeof(Hub).ToString(), (EnvelopeKind)200).Encode();
        var end = "{\"target\":\"end\"}\u001e"u8.ToArray();
        var valid = Envelope.Decode(future) with { Kind = EnvelopeKind.SendToAll, Payloads = [new("json", end)] };
        messages.TryAsk([receiver], QuestionRouter.HubBit, QuestionRouter.HubMark.ToArray());
        messages.TryAsk([receiver], QuestionRouter.HubBit, BackplaneFrame.EncodeBatch(sender, 7, [future[..9], future, [.. valid.Encode(), 1, 2]]));
        Assert.Equal("", await _peers[1].ReadToEndAsync());
        Assert.Equal([104], _instances[1].Events);
    }

    private static Task SecondsAsync(double seconds) => Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);
}
