using System.Net.Sockets;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Resp;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter.Generated;

/// <summary>Runs generated programs in the interpreter and in redis-server 7. RAFTKV_CASES sets their number, and RAFTKV_SEED repeats one.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class GeneratedProgramTests
{
    [SkippableFact]
    public async Task Generated_programs_have_the_results_of_Redis()
    {
        using var redis = await RedisProcess.StartAsync();
        using var client = new TcpClient("127.0.0.1", redis.Port) { NoDelay = true, ReceiveTimeout = 60_000 };
        using var stream = new BufferedStream(client.GetStream());
        foreach (var seed in CaseCount.Seeds(200))
            await CompareAsync(seed, stream);
    }

    private static async Task CompareAsync(ulong seed, Stream redis)
    {
        var program = ProgramGenerator.Generate(seed);

        // A long string makes the interpreter check its clock after each instruction, and a clock that ticks ends the turn at each check.
        var isInterrupted = seed % 8 == 0;
        var host = new FakeScriptHost { Tick = TimeSpan.FromMilliseconds(isInterrupted ? 1 : 0), Time = TimeSpan.MaxValue, MemoryBytes = 1 << 30 };
        program = (isInterrupted ? "string.rep('x', 2 ^ 20) " : "") + program;

        var expected = TranscriptRecorder.Call(redis, ["EVAL", program, "0"])[..^2].Split("\r\n");
        if (expected[0] is not ['*', ..])
            Assert.Fail($"RAFTKV_SEED={seed}: Redis refuses the program: {expected[0]}\n{program}");
        var actual = (await host.RunAsync(program)).Split('|');
        if (actual.SequenceEqual(expected))
            return;
        var (theirs, ours) = (Entries(expected), Entries(actual));
        var same = theirs.AsSpan().CommonPrefixLength(ours);
        Assert.Fail($"RAFTKV_SEED={seed}: entry {same + 1} of the log differs\nRedis:  {theirs.ElementAtOrDefault(same)}\n"
            + $"RaftKv: {ours.ElementAtOrDefault(same)}\n{program}");
    }

    private static string[] Entries(string[] reply) => Array.FindAll(reply, line => line is not ['*' or '$', ..]);
}
