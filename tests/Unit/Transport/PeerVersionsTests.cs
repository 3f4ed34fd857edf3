using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Feature levels and program versions in the handshake.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class PeerVersionsTests
{
    [Fact]
    public async Task Both_nodes_know_level_and_program_of_the_other_after_it_disconnects()
    {
        await using var one = new TestNode(1, versions: new PeerVersions { Level = 7 });
        var two = new TestNode(2, versions: new PeerVersions { Level = 9 });
        Assert.Null(one.Versions.VersionOf(2));
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        Assert.Equal(new PeerVersion(7, PeerVersions.Program), two.Versions.VersionOf(1));
        await two.DisposeAsync();
        await one.Handler.ExpectAsync("disconnected 2");
        Assert.Equal(new PeerVersion(9, PeerVersions.Program), one.Versions.VersionOf(2));
    }

    [Theory]
    [InlineData("1.2.3", "1.2.3")]
    [InlineData("1.2.3+e7eee234a3b30b09326604e7ac40aa10dad23220", "1.2.3+e7eee23")]
    [InlineData("1.2.3-beta+local", "1.2.3-beta+local")]
    public void A_version_contains_the_beginning_of_the_commit(string built, string told) => Assert.Equal(told, PeerVersions.Shorten(built));

    [Theory]
    [InlineData(1, 2)]
    [InlineData(2, 1)]
    public async Task A_node_below_the_level_of_the_cluster_is_refused_by_both_sides(ulong current, ulong old)
    {
        await using var upgraded = new TestNode(current, versions: new PeerVersions { Level = 2, ClusterLevel = 2 });
        await using var late = new TestNode(old, versions: new PeerVersions { Level = 1 });
        TestNode.Start(upgraded, late);
        await late.Handler.ExpectAsync(
            $"refused {current}: node {old} (n{old}) runs RaftKv {PeerVersions.Program}, which reads feature level 1; the cluster uses "
                + $"level 2: start the node with a later version of RaftKv");
        Assert.Null(upgraded.Versions.VersionOf(old));
        upgraded.Handler.ExpectNothingMore();
    }

    [Fact]
    public async Task A_node_of_version_0_1_is_accepted_at_level_0_only()
    {
        await using var two = new TestNode(2);
        two.SetPeer(1, 1);
        TestNode.Start(two);
        using (var first = await RawPeer.ConnectAsync(two))
            await RawPeer.ShakeHandsAsync(first, two);
        Assert.Equal(new PeerVersion(0, ""), two.Versions.VersionOf(1));
        Assert.Equal("0.1.0", two.Versions.ProgramOf(1));
        two.Versions.ClusterLevel = 1;
        using var second = await RawPeer.ConnectAsync(two);
        await RawPeer.SendAsync(second, FrameHeader.Frame(FrameType.Hello, RawPeer.Hello(two)));
        var refusal = RefusalException.Read(await RawPeer.ReceiveAsync(second, FrameType.Refused));
        Assert.Equal((RefusalCode.Level,
            "node 1 (n1) runs an older RaftKv, which reads feature level 0; the cluster uses level 1: start the node with a later version "
                + "of RaftKv"), (refusal.Code, refusal.Message));
    }

    /// <summary>Version 0.1.0 reads an introduction up to this point.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Extensions_follow_everything_that_version_0_1_reads(bool isFinal)
    {
        var sender = new NodeIdentity(7, 1, "n1", 1000) { Founders = "n1,n2", IsFinal = isFinal };
        var introduction = new Introduction(1, 1, sender, 2) { Incarnations = isFinal ? [1000, 2000] : [] };
        byte[] before = Bytes(introduction), now = Bytes(introduction with { Extensions = Full }),
            unknown = [.. before, 200, 2, 0, 1, 1, .. now[before.Length..]];
        Assert.Equal(before, now[..before.Length]);
        Assert.Same(IntroductionExtensions.None, Introduction.Read(before).Extensions);
        Assert.Equal(Full, Introduction.Read(now).Extensions);
        Assert.Equal(Full, Introduction.Read(unknown).Extensions);
    }

    [Fact]
    public void The_longest_introduction_fits_the_limit()
    {
        var founders = string.Join(',', Enumerable.Range(10, 31).Select(i => $"{new string('n', 62)}{i}"));
        var sender = new NodeIdentity(7, 1, new string('n', NodeIdentity.MaxNameBytes),
            1000)
        { ClusterName = new string('c', NodeIdentity.MaxNameBytes), Founders = founders };
        var introduction = new Introduction(1, 1, sender, 2)
        {
            Incarnations = [.. Enumerable.Repeat(ulong.MaxValue, 31)],
            Extensions = Full with
            {
                Program = new string('p', IntroductionExtensions.MaxTextBytes),
                Address = new string('a', IntroductionExtensions.MaxTextBytes)
            }
        };
        Assert.InRange(Bytes(introduction).Length, 2000, Introduction.MaxBytes);
    }

    private static IntroductionExtensions Full { get; } = new()
    {
        Level = 3, ClusterLevel = 2, Program = "1.2.3",
        Start = new NodeStart(4, ulong.MaxValue), Address = "[::1]:7000", RememberedStart = new NodeStart(5, 6), RememberedIncarnation = 7
    };

    private static byte[] Bytes(Introduction introduction)
    {
        using var buffer = new PooledBuffer();
        introduction.Write(buffer);
        return buffer.Span.ToArray();
    }
}
