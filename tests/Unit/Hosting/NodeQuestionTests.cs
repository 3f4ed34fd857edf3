using System.Collections.Concurrent;
using System.Text;
using RaftKv.Consensus.Transport;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Questions between real nodes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class NodeQuestionTests
{
    /// <summary>An embedded node has no Redis port, and so no handler. The publisher must not wait for it.</summary>
    [Fact]
    public async Task Each_node_answers_and_an_older_node_gets_a_broadcast_instead()
    {
        // With this timeout a busy machine loses no connection, and with it no message.
        await using var cluster = new TestCluster(3, options => options.ElectionTimeout = TimeSpan.FromSeconds(10));
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        var (runtime, heard) = (cluster[0].Runtime, new ConcurrentQueue<string>());
        await Wait.UntilAsync(() => runtime.Messages.FindAnsweringPeers().Length == 2);
        cluster[1].Runtime.Messages.QuestionReceived = question => [.. question, .. "!"u8];
        runtime.Messages.AnswerReceived = (peer, id, answer) => heard.Enqueue($"{peer} {id} {Encoding.ASCII.GetString(answer)}");
        // A shard learns of a connection a moment after the transport, and drops questions until then.
        await Wait.UntilAsync(
            () => runtime.Messages.TryAsk([2, 3], 7, "a"u8.ToArray()) && heard.Contains("2 7 a!") && heard.Contains("3 7 "));

        runtime.Versions.Remember(3, new PeerVersion(2, "0.2.0"));
        Assert.Equal([2UL], runtime.Messages.FindAnsweringPeers());
        cluster[1].Runtime.Messages.BroadcastReceived = message => heard.Enqueue($"n2 {Encoding.ASCII.GetString(message)}");
        cluster[2].Runtime.Messages.BroadcastReceived = message => heard.Enqueue($"n3 {Encoding.ASCII.GetString(message)}");
        runtime.Messages.BroadcastToOlder("older"u8.ToArray());
        runtime.Messages.Broadcast("all"u8.ToArray());
        await Wait.UntilAsync(() => heard.Contains("n2 all") && heard.Contains("n3 all"));
        Assert.Equal(["n3 older"], heard.Where(text => text.EndsWith("older", StringComparison.Ordinal)));
    }
}
