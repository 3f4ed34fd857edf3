using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>The requests with which <c>raftkv lock run</c> waits for a lock. The test answers each of them.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RemoteLockTests : IDisposable
{
    private const string Held = """{"isHeld":true,"isWaiting":false,"fencingToken":7,"holder":"me","heldSince":null}""";

    private const string NotFree = """{"isHeld":false,"isWaiting":false,"fencingToken":0,"holder":"other","heldSince":null}""";

    private readonly TcpListener _node = new(IPAddress.Loopback, 0);

    public void Dispose() => _node.Dispose();

    /// <summary>A node releases the claim once at the end of each request that has not got the lock.</summary>
    [Fact]
    public async Task A_request_waits_at_the_node_while_another_one_ends_and_is_repeated()
    {
        _node.Start();
        var clock = new FirstTimer();
        var held = new RemoteLock(_node.LocalEndpoint.ToString()!, "/lock", TimeSpan.FromHours(1)) { Clock = clock };
        var acquired = held.AcquireAsync(wait: null, CancellationToken.None);
        using var first = await AcceptAsync("POST", held.Owner);
        (await clock.Started.Task.WaitAsync(Patience))();
        using var bridge = await AcceptAsync("POST", held.Owner);
        await AnswerAsync(first, "409 Conflict", NotFree);
        using var next = await AcceptAsync("POST", held.Owner);
        await AnswerAsync(next, "200 OK", Held);
        await AnswerAsync(bridge, "200 OK", Held);
        using var renewal = await AcceptAsync("PUT", held.Owner);
        await AnswerAsync(renewal, "200 OK", Held);
        Assert.Equal(7UL, await acquired);

        // Two requests have acquired the lock, and the third one may have.
        var released = held.ReleaseAsync();
        for (var i = 0; i < 3; i++)
        {
            using var release = await AcceptAsync("DELETE", Uri.EscapeDataString(held.Owner));
            await AnswerAsync(release, "200 OK", "");
        }

        await released;
    }

    private static async Task AnswerAsync(Socket client, string status, string body) =>
        await client.SendAsync(Encoding.UTF8.GetBytes(FakeNode.Answer(status, body)));

    private async Task<Socket> AcceptAsync(string method, string owner)
    {
        using var limit = new CancellationTokenSource(Patience);
        var client = await _node.AcceptSocketAsync(limit.Token);
        var (request, buffer) = ("", new byte[4096]);
        while (!request.Contains(owner, StringComparison.Ordinal) && await client.ReceiveAsync(buffer, limit.Token) is > 0 and var length)
            request += Encoding.UTF8.GetString(buffer, 0, length);
        Assert.StartsWith(method, request, StringComparison.Ordinal);
        Assert.Contains(owner, request, StringComparison.Ordinal);
        return client;
    }

    /// <summary>A clock whose first timer the test fires. Later ones never fire.</summary>
    private sealed class FirstTimer : TimeProvider
    {
        public TaskCompletionSource<Action> Started { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Started.TrySetResult(() => callback(state));
            return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
        }
    }
}
