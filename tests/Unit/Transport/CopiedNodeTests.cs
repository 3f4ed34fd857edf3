using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Groups;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>
/// Two processes with the same identity, or a data directory that was restored from an old copy. Only one of them
/// exchanges frames, and the other one learns the reason.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class CopiedNodeTests
{
    private const string WayOut =
        "if every group has a leader without this node, move its directory's files aside and start it with --join (Join) or its list of all "
            + "members, which makes it a new member";
    private readonly MemoryFiles _files = new();

    /// <summary>Node 2 of three: node 1 dials it, and it dials node 3.</summary>
    [Fact]
    public async Task A_copy_is_refused_while_the_original_runs()
    {
        await using var one = new TestNode(1);
        await using var two = Start(2);
        await using var three = new TestNode(3);
        TestNode.Start(one, two, three);
        foreach (var node in new[] { one, two, three })
            await Wait.UntilAsync(() => Others(node).All(node.Transport.IsConnected));
        await using var copy = Start(2);
        copy.SetPeer(1, one.Port);
        copy.SetPeer(3, three.Port);
        TestNode.Start(copy);
        string[] refusals = [await copy.Handler.NextAsync(), await copy.Handler.NextAsync()];
        var sentence = $"node 2 (n2) is already running, at 127.0.0.1:{two.Port}: this is another process with a copy of its data "
            + $"directory; {WayOut}";
        Assert.Equal([$"refused 1: {sentence}", $"refused 3: {sentence}"], refusals.Order());
        await three.Logger.ExpectAsync("Warning: refused", sentence);
        foreach (var node in new[] { one, two, three })
        {
            Assert.StartsWith("connected", await node.Handler.NextAsync(), StringComparison.Ordinal);
            Assert.StartsWith("connected", await node.Handler.NextAsync(), StringComparison.Ordinal);
            node.Handler.ExpectNothingMore();
        }
    }

    /// <summary>A virtual machine that was cloned while it was running: both processes have the same start.</summary>
    [Fact]
    public async Task A_clone_with_the_same_start_is_refused_while_the_original_answers()
    {
        var starts = TestNode.NewStart(_files);
        await using var three = new TestNode(3);
        var original = new TestNode(1, starts: starts);
        TestNode.Start(original, three);
        await three.Handler.ExpectAsync("connected 1");
        await using var clone = new TestNode(1, starts: starts);
        clone.SetPeer(3, three.Port);
        TestNode.Start(clone);
        Assert.StartsWith("refused 3: node 1 (n1) is already running", await clone.Handler.NextAsync(), StringComparison.Ordinal);
        three.Handler.ExpectNothingMore();
        // An attempt that the original has given up looks the same, so only the clone warns.
        await clone.Logger.ExpectAsync("is already running");
        Assert.All(three.Logger.Lines.Where(line => line.Contains("is already running", StringComparison.Ordinal)),
            line => Assert.StartsWith("Debug", line, StringComparison.Ordinal));
        await original.DisposeAsync();
        await three.Handler.ExpectAsync("disconnected 1", "connected 1");
    }

    [Theory]
    [InlineData(1, 2)]
    [InlineData(2, 1)]
    public async Task A_restart_is_accepted_at_once_and_a_restored_directory_never(ulong number, ulong peer)
    {
        await using var witness = new TestNode(peer);
        var first = Start(number);
        var copy = _files["/starts"];
        await MeetAsync(witness, first);
        await MeetAsync(witness, Start(number));
        _files["/starts"] = copy;
        for (var start = 0; start < 3; start++)
        {
            await using var old = Start(number);
            TestNode.Start(old);
            old.SetPeer(peer, witness.Port);
            witness.SetPeer(number, old.Port);
            Assert.Equal(
                $"refused {peer}: node {peer} (n{peer}) remembers start 2 of node {number} (n{number}), which is not in the data directory "
                    + "of this process: the directory was restored from an older copy, or another process has used a copy of it. "
                    + $"If the whole cluster was put back, stop n{peer}, which has newer data. Otherwise, {WayOut}",
                await old.Handler.NextAsync());
            witness.Handler.ExpectNothingMore();
        }
    }

    private static IEnumerable<ulong> Others(TestNode node) => new ulong[] { 1, 2, 3 }.Where(n => n != node.Identity.Number);

    private static async Task MeetAsync(TestNode witness, TestNode node)
    {
        await using (node)
        {
            var number = node.Identity.Number;
            witness.SetPeer(number, node.Port);
            node.SetPeer(witness.Identity.Number, witness.Port);
            if (witness.Versions.VersionOf(number) is null)
                TestNode.Start(witness);
            TestNode.Start(node);
            await witness.Handler.ExpectAsync($"connected {number}");
        }

        await witness.Handler.ExpectAsync($"disconnected {node.Identity.Number}");
    }

    private TestNode Start(ulong number) => new(number, starts: TestNode.NewStart(_files));
}
