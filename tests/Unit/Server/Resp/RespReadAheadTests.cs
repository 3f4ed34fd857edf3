using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Server.Resp.RespFixture.Client;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Many client libraries send a whole pipeline before they read a reply.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RespReadAheadTests
{
    private const int Count = 20_000;

    /// <summary>Regression: the node and the client waited for each other.</summary>
    [Fact]
    public async Task Commands_are_read_ahead_while_the_client_does_not_read()
    {
        using var fixture = new RespFixture(limits: new RespLimits { OutputHighWater = 4096 });
        var client = fixture.Connect(outputPause: 8192);
        client.Do("SET", "a", new string('x', 1000));
        client.Write(Encoding.Latin1.GetBytes(Encode("GET", "a")));
        var commands = Encoding.Latin1.GetBytes(string.Concat(Enumerable.Repeat(Encode("GET", "a"), Count / 100)));
        for (var i = 0; i < 100; i++)
            client.Write(commands);
        var connected = Assert.Single(fixture.Server.Clients);
        await Wait.UntilAsync(() => connected.HeldBytes >= Count * 20);
        for (var left = (Count + 1) * 1009; left > 0;)
            left -= (await client.ReceiveAsync(1)).Length;
    }

    [Fact]
    public void Reading_ahead_has_a_limit()
    {
        using var fixture = new RespFixture();
        fixture.Connect();
        var pipe = new Pipe();
        using var input = new CommandInput(pipe.Reader, new RespLimits { MaxReadAheadBytes = 100 }, Assert.Single(fixture.Server.Clients),
            TimeProvider.System, static () => { });
        Send();
        Assert.True(input.TryRead());
        Send();
        Assert.True(input.ReadAhead());
        Send();
        Assert.False(input.ReadAhead());
        Assert.Equal(120, input.Data.Length);

        void Send()
        {
            pipe.Writer.Write(new byte[60]);
            _ = pipe.Writer.FlushAsync().AsTask();
        }
    }

    [Fact]
    public void A_command_that_was_read_ahead_does_not_time_out()
    {
        using var fixture = new RespFixture(limits: new RespLimits { OutputHighWater = 4096 }, clock: TimeProvider.System);
        var client = fixture.Connect(outputPause: 8192);
        client.Do("SET", "a", new string('x', 10_000));
        var last = Encode("GET", "a");
        client.Write(Encoding.Latin1.GetBytes(last[..5]));
        var connected = Assert.Single(fixture.Server.Clients);
        Wait.Until(() => connected.CommandStartedAt is not null);
        client.Write(Encoding.Latin1.GetBytes(last[5..] + last + last + last[..5]));
        Wait.Until(() => connected.CommandStartedAt is null);
    }
}
