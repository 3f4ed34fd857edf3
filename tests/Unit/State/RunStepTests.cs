using RaftKv.Engine.State.Commands.Lists;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Steps of commands on large lists and streams with values of 32 bytes, and the bytes by which each extends the store's log.</summary>
public sealed class RunStepTests
{
    private const int Rounds = 1_000;

    [Theory]
    [InlineData("LPUSH", "LPUSH", 0.5, 3, 2.1, 20, 45)]
    [InlineData("RPUSH", "RPUSH", 0.5, 3, 2.1, 20, 45)]
    [InlineData("RPUSH", "LPOP", 0.5, 3, 3.1, 5, 0)]
    [InlineData("RPUSH", "LRANGE", 7, 0, 6, 5, 0)]
    [InlineData("XADD", "XADD", 0.5, 4.1, 2.1, 20, 62)]
    [InlineData("XADD", "XADD MAXLEN ~", 0.5, 4.1, 6.9, 20, 62)]
    public void A_command_takes_few_steps(string fill, string command, double reads, double writes, double descents, double bytes, int logBytes)
    {
        using var counter = new StepCounter();
        for (var i = 0; i < 2 * Rounds; i++)
            Run(counter, fill);
        var tail = counter.Store.TailAddress;
        counter.Count(Rounds, _ => Run(counter, command)).AssertAtMost(reads, writes, descents, bytes);
        Assert.InRange((counter.Store.TailAddress - tail) / Rounds, 0, logBytes);
    }

    private static void Run(StepCounter counter, string command) => _ = command switch
    {
        "LPUSH" => counter.Apply(into => ListPushCommand.Encode(into, "k"u8, ListEnd.First, new byte[32])),
        "RPUSH" => counter.Apply(into => ListPushCommand.Encode(into, "k"u8, ListEnd.Last, new byte[32])),
        "LPOP" => counter.Apply(into => ListPopCommand.Encode(into, "k"u8, ListEnd.First)),
        "LRANGE" => counter.Query(into => ListRangeCommand.Encode(into, "k"u8, 1_000, 1_099)),
        "XADD" => counter.Apply(StreamDriver.Add("k", 0, bytes: 32)),
        _ => counter.Apply(StreamDriver.Add("k", 0, new() { MaxLength = 2 * Rounds, Limit = 10_000 }, bytes: 32)),
    };
}
