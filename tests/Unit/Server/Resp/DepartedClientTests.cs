using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>A client leaves while its pipeline is under way, and a failed command has undone the others of a shared request.</summary>
public sealed class DepartedClientTests : IDisposable
{
    private readonly RespFixture _fixture = new(MemoryExecutorMode.Manual, schedule: static item => item.Execute())
    {
        Executor = { FeatureLevel = FeatureLevel.Current, SupportsChains = true },
    };

    public void Dispose() => _fixture.Dispose();

    [Theory]
    [InlineData("INCR a|SETNX long 1|INCR b|INCR a|INCR c", false, "2 1 1")]
    [InlineData("INCR a|SETNX long 1|GETDEL long|INCR a", false, "1 $-1 $-1")]
    [InlineData("INCR a|SETNX long 1|INCR b", true, "$-1 $-1 $-1")]
    public async Task Its_writes_are_repeated_up_to_a_long_result_unless_the_node_has_disconnected_it(string commands, bool isEvicted, string values)
    {
        var gone = _fixture.Connect();
        await RunAsync(gone, "SETRANGE long 9000 x");
        gone.Send(Lines(commands));
        if (isEvicted)
            _fixture.Server.Clients.Single().Disconnect();
        else
            gone.Reset();
        await TurnUntilAsync(() => gone.IsClosed);
        Assert.Equal(values, await RunAsync(_fixture.Connect(), "GET a|GET b|GET c"));
    }

    /// <summary>The first pop is in the partition of the failed command. It is cancelled, while the others learn their lengths.</summary>
    [Fact]
    public async Task The_repetition_pops_no_long_element_of_any_partition()
    {
        var creation = _fixture.CreateTenantAsync("shop", new() { Partitions = 4 });
        await TurnUntilAsync(() => creation.IsCompleted);
        var (other, gone, login) = (_fixture.Connect(), _fixture.Connect(), $"AUTH shop {await creation}");
        await RunAsync(other, login);
        await RunAsync(gone, login);
        string[] lists = ["{a}jobs", .. Enumerable.Range(0, 7).Select(static i => $"jobs-{i}")];
        await RunAsync(other, string.Join('|', lists.Select(static list => $"RPUSH {list} {new string('x', 9000)}")));
        gone.Send(Lines(string.Join('|', ["SET {a}1 x", "SET {a}2 y XX", .. lists.Select(static list => $"LPOP {list}")])));
        gone.Reset();
        await TurnUntilAsync(() => gone.IsClosed);
        Assert.Equal("x :8", await RunAsync(other, $"GET {{a}}1|EXISTS {string.Join(' ', lists)}"));
    }

    [Fact]
    public async Task A_long_transaction_behind_the_failed_command_is_repeated()
    {
        var gone = _fixture.Connect();
        await RunAsync(gone, "SET a 0|GET a|SET b 0");
        gone.Send(Lines(string.Join('|', ["INCR a", "SETNX b 1", "MULTI", .. Enumerable.Repeat("INCR c", 300), "EXEC"])));
        gone.Reset();
        await TurnUntilAsync(() => gone.IsClosed);
        Assert.Equal("1 300", await RunAsync(_fixture.Connect(), "GET a|GET c"));
    }

    [Fact]
    public async Task A_disconnected_client_gets_no_repetition_while_an_earlier_write_still_waits()
    {
        var gone = _fixture.Connect();
        gone.Send(Lines("SET held 1"));
        gone.Send(Lines("SET a 1|SET b 1 XX"));
        _fixture.Server.Clients.Single().Disconnect();
        _fixture.Executor.TurnLast();
        await TurnUntilAsync(() => gone.IsClosed);
        Assert.Equal("1 $-1", await RunAsync(_fixture.Connect(), "GET held|GET a"));
    }

    private static string Lines(string commands) => commands.Replace("|", "\r\n", StringComparison.Ordinal) + "\r\n";

    private Task TurnUntilAsync(Func<bool> condition) => Wait.UntilAsync(() =>
    {
        _fixture.Executor.Turn();
        return condition();
    });

    /// <summary>Sends a pipeline, and returns its replies without the lengths of their strings.</summary>
    private async Task<string> RunAsync(RespFixture.Client client, string commands)
    {
        const string End = "$3\r\nend\r\n";
        var replies = client.Send(Lines(commands + "|ECHO end"));
        await TurnUntilAsync(() => (replies += client.Received()).EndsWith(End, StringComparison.Ordinal) && !client.IsRunning);
        return string.Join(' ', replies[..^End.Length].Split("\r\n").Where(line => line is "$-1" or [not '$', ..]));
    }
}
