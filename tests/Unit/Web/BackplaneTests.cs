using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Protocol;
using RaftKv.AspNetCore.Hubs;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

/// <summary>What SignalR expects of a backplane. The connections are at instance 0, and the sender is that instance or another one.</summary>
/// <remarks>The third node has no backplane.</remarks>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BackplaneTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;
    private HubInstance[] _instances = [];

    public static TheoryData<int> Senders => [0, 1];

    public async Task InitializeAsync()
    {
        _cluster = await PatientCluster.StartAsync(3);
        _instances = [new(_cluster.Nodes[0]), new(_cluster.Nodes[1])];
    }

    public async Task DisposeAsync()
    {
        Array.ForEach(_instances, instance => instance.Dispose());
        await _cluster.DisposeAsync();
    }

    [Theory]
    [MemberData(nameof(Senders))]
    public async Task Each_kind_of_message_reaches_exactly_its_connections(int sender)
    {
        var hub = _instances[sender].Hub;
        HubPeer[] peers = [await ConnectAsync("a", "ada"), await ConnectAsync("b", "bob"), await _instances[1].ConnectAsync("c", "ada")];
        await hub.AddToGroupAsync("a", "red");
        await hub.AddToGroupAsync("c", "red");
        await hub.AddToGroupAsync("b", "blue");

        await hub.SendAllAsync("all", []);
        await hub.SendAllExceptAsync("others", [], ["a"]);
        await hub.SendConnectionAsync("b", "one", []);
        await hub.SendConnectionsAsync(["a", "c", "a", "none"], "two", []);
        await hub.SendGroupAsync("red", "group", []);
        await hub.SendGroupExceptAsync("red", "rest", [], ["c"]);
        await hub.SendGroupsAsync(["red", "blue"], "groups", []);
        await hub.SendUserAsync("ada", "user", []);
        await hub.SendUsersAsync(["bob", "none"], "users", []);
        await hub.SendGroupAsync("Red", "wrong", []);
        await hub.SendGroupAsync("ada", "wrong", []);
        await hub.SendUserAsync(null!, "wrong", []);
        await _instances[sender].ManagerOf<OtherHub>().SendAllAsync("wrong", []);
        await hub.SendAllAsync("end", []);

        Assert.Equal("all two group rest groups user", await peers[0].ReadToEndAsync());
        Assert.Equal("all others one groups users", await peers[1].ReadToEndAsync());
        Assert.Equal("all others two group groups user", await peers[2].ReadToEndAsync());
        Assert.All(_instances, instance => Assert.Empty(instance.Events));
    }

    [Theory]
    [MemberData(nameof(Senders))]
    public async Task A_change_of_a_group_holds_for_all_instances_when_it_returns(int sender)
    {
        var (hub, other, peer) = (_instances[sender].Hub, _instances[1 - sender].Hub, await ConnectAsync("a"));
        await hub.RemoveFromGroupAsync("a", "red");
        await hub.AddToGroupAsync("none", "red");
        await hub.AddToGroupAsync("a", "red");
        await other.AddToGroupAsync("a", "red");
        await other.SendGroupAsync("red", "once", [7, "tea"]);
        Assert.Equal("""[7,"tea"]""", (await peer.ReadAsync())["arguments"]!.ToJsonString());

        await hub.RemoveFromGroupAsync("a", "red");
        await other.SendGroupAsync("red", "wrong", []);
        await other.SendAllAsync("end", []);
        Assert.Equal("", await peer.ReadToEndAsync());
    }

    [Theory]
    [MemberData(nameof(Senders))]
    public async Task A_connection_that_has_ended_or_fails_does_not_affect_the_others_of_its_group_and_user(int sender)
    {
        var hub = _instances[sender].Hub;
        var (ended, broken, sound) = (await ConnectAsync("a", "ada"), await ConnectAsync("b", "ada"), await ConnectAsync("c", "ada"));
        await Task.WhenAll(hub.AddToGroupAsync("a", "red"), hub.AddToGroupAsync("b", "red"), hub.AddToGroupAsync("c", "red"));
        await ended.DisconnectAsync();
        var successor = await ConnectAsync("a");
        broken.IsBroken = true;

        await hub.SendGroupAsync("red", "group", []);
        await hub.SendUserAsync("ada", "user", []);
        await hub.SendConnectionAsync("b", "lost", []);
        await hub.SendAllAsync("end", []);

        Assert.Equal("group user", await sound.ReadToEndAsync());
        Assert.Equal("", await successor.ReadToEndAsync());
        Assert.False(ended.ReadAsync().IsCompleted);
        Assert.True(broken.ConnectionAborted.IsCancellationRequested);
        Assert.Equal([103], _instances[0].Events);
    }

    [Fact]
    public async Task A_message_for_an_own_connection_stays_in_its_instance()
    {
        var (own, namesake) = (await ConnectAsync("a"), await _instances[1].ConnectAsync("a"));
        await _instances[0].Hub.SendConnectionAsync("a", "one", []);
        await _instances[0].Hub.SendAllAsync("end", []);
        Assert.Equal(("one", ""), (await own.ReadToEndAsync(), await namesake.ReadToEndAsync()));
    }

    [Theory]
    [MemberData(nameof(Senders))]
    public async Task A_backlog_keeps_its_order(int sender)
    {
        var (hub, peer, text) = (_instances[sender].Hub, await ConnectAsync("a"), new string('x', 1000));
        for (var i = 0; i < 2000; i++)
            await (i % 2 == 0 ? hub.SendAllAsync($"{i}", [text]) : hub.SendConnectionsAsync(["a"], $"{i}", [text]));
        await hub.SendAllAsync("end", []);
        Assert.Equal(string.Join(' ', Enumerable.Range(0, 2000)), await peer.ReadToEndAsync());
    }

    [Fact]
    public async Task A_message_that_cannot_travel_is_refused_and_reaches_nobody()
    {
        var (hub, peer) = (_instances[0].Hub, await ConnectAsync("a"));
        await Assert.ThrowsAsync<ArgumentException>(() => hub.SendAllAsync("long", [new string('x', Envelope.MaxBytes)]));
        await Assert.ThrowsAnyAsync<ArgumentException>(() => hub.SendGroupAsync("red\ud800", "invalid", []));
        await Assert.ThrowsAsync<ArgumentNullException>(() => hub.SendGroupAsync(null!, "nameless", []));
        await hub.SendAllAsync("end", []);
        Assert.Equal("", await peer.ReadToEndAsync());
    }

    [Theory]
    [MemberData(nameof(Senders))]
    public async Task A_call_returns_the_result_or_the_error_of_its_client(int sender)
    {
        var peer = await ConnectAsync("a");
        Assert.Equal([1, 2], await CallAsync<List<int>>("\"result\":[1,2]"));
        Assert.Null(await CallAsync<string?>("\"result\":null"));
        Assert.Equal("no tea", (await Assert.ThrowsAsync<HubException>(() => CallAsync<int>("\"error\":\"no tea\""))).Message);
        var wrongType = await Assert.ThrowsAsync<HubException>(() => CallAsync<int>("\"result\":\"text\""));
        Assert.Contains("Int32", wrongType.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<IOException>(() => _instances[sender].Hub.InvokeConnectionAsync<int>("none", "ask", [], default));

        async Task<T> CallAsync<T>(string answer)
        {
            var result = _instances[sender].Hub.InvokeConnectionAsync<T>("a", "ask", [], default);
            await peer.AnswerAsync(await peer.ReadCallAsync(), answer);
            return await result;
        }
    }

    [Fact]
    public async Task A_result_that_is_too_long_for_the_backplane_fails_its_call()
    {
        var peer = await ConnectAsync("a");
        var result = _instances[1].Hub.InvokeConnectionAsync<string>("a", "ask", [], default);
        await peer.AnswerAsync(await peer.ReadCallAsync(), $"\"result\":\"{new string('x', Envelope.MaxBytes)}\"");
        await Assert.ThrowsAsync<HubException>(() => result);
    }

    [Fact]
    public async Task Calls_of_two_instances_wait_for_as_long_as_their_own_client_needs()
    {
        var (peer, stranger) = (await ConnectAsync("a"), await ConnectAsync("b"));
        var near = _instances[0].Hub.InvokeConnectionAsync<int>("a", "ask", [], default);
        var far = _instances[1].Hub.InvokeConnectionAsync<int>("a", "ask", [], default);
        var (first, second) = (await peer.ReadCallAsync(), await peer.ReadCallAsync());
        foreach (var call in new[] { first, second })
            await Assert.ThrowsAsync<InvalidOperationException>(() => stranger.AnswerAsync(call, "\"result\":0"));

        await Wait.SimulatedAsync(TimeSpan.FromSeconds(8), default);
        await peer.AnswerAsync(second, "\"result\":2");
        Assert.Equal(2, await far);
        Assert.False(near.IsCompleted);
        await peer.AnswerAsync(first, "\"result\":1");
        Assert.Equal(1, await near);
    }

    [Theory]
    [InlineData(0, typeof(IOException))]
    [InlineData(1, typeof(HubException))]
    public async Task A_call_ends_with_its_connection(int sender, Type exception)
    {
        var peer = await ConnectAsync("a");
        var result = _instances[sender].Hub.InvokeConnectionAsync<int>("a", "ask", [], default);
        var call = await peer.ReadCallAsync();
        await peer.DisconnectAsync();
        await Assert.ThrowsAsync(exception, () => result);
        await UntilForgottenAsync(call);
    }

    [Theory]
    [MemberData(nameof(Senders))]
    public async Task A_cancelled_call_is_forgotten_and_ignores_its_late_result(int sender)
    {
        var peer = await ConnectAsync("a");
        using var cancel = new CancellationTokenSource();
        var result = _instances[sender].Hub.InvokeConnectionAsync<int>("a", "ask", [], cancel.Token);
        var call = await peer.ReadCallAsync();
        await cancel.CancelAsync();
        await Assert.ThrowsAsync<HubException>(() => result);
        await UntilForgottenAsync(call);
        await _instances[0].Hub.SetConnectionResultAsync("a", CompletionMessage.WithResult(call, 1));
    }

    private Task<HubPeer> ConnectAsync(string id, string? user = null) => _instances[0].ConnectAsync(id, user);

    private Task UntilForgottenAsync(string call) => Wait.UntilAsync(() => !_instances.Any(instance => instance.Hub.TryGetReturnType(call, out _)));

    public sealed class OtherHub : Hub;
}
