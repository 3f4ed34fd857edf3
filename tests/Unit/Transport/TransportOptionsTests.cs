using System.Net;
using RaftKv.Consensus.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>An operator raises the election timeout for a slow network, and no other time limit.</summary>
public sealed class TransportOptionsTests
{
    private static readonly TransportOptions Usual = new() { Listen = new IPEndPoint(IPAddress.Loopback, 0) };

    /// <summary>A handshake with TLS and the proof of membership needs several answers, and a join some more.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(15)]
    [InlineData(60)]
    public void Time_limits_grow_with_the_election_timeout(int seconds)
    {
        var election = TimeSpan.FromSeconds(seconds);
        var options = Usual.For(election);
        Assert.Equal((election, 5 * election, 10 * election), (options.ConnectTimeout, options.HandshakeTimeout, options.JoinTimeout));
    }

    [Fact]
    public void A_short_election_timeout_does_not_shorten_them()
    {
        var options = Usual.For(TimeSpan.FromMilliseconds(100));
        Assert.Equal(
            (Usual.ConnectTimeout, Usual.HandshakeTimeout, Usual.JoinTimeout),
            (options.ConnectTimeout, options.HandshakeTimeout, options.JoinTimeout));
    }
}
