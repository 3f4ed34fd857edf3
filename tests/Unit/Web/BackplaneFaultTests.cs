using Microsoft.AspNetCore.SignalR;
using RaftKv.AspNetCore.Hubs;
using RaftKv.Engine;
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
