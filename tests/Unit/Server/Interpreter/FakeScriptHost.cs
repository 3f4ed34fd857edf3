using System.Text;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Tests.Unit.Server.Interpreter;

/// <summary>Runs scripts without a node, with a clock that advances at each reading. Replies have '|' in place of their line ends.</summary>
internal sealed class FakeScriptHost : TimeProvider, IScriptHost
{
    private long _now;

    public TimeSpan Tick { get; init; }

    public TimeSpan Time { get; init; } = TimeSpan.FromMilliseconds(100);

    public long MemoryBytes { get; init; } = 8 << 20;

    public long FreeBytes { get; init; } = long.MaxValue;

    /// <summary>True to answer commands without waiting.</summary>
    public bool AnswersAtOnce { get; init; }

    public Func<string[], string> Answer { get; init; } = command => command[0] switch
    {
        "echo" => $"${command[1].Length}|{command[1]}",
        "ping" => "+PONG",
        _ => "-ERR Unknown Redis command called from script",
    };

    public ScriptEnd End { get; private set; }

    public long Reserved { get; private set; } = ScriptLimits.InitialBytes;

    public long Allocated { get; private set; }

    /// <summary>The last word of each command whose result was discarded.</summary>
    public List<string> Unseen { get; } = [];

    public List<string> Lines { get; } = [];

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public async Task<string> RunAsync(string source, int protocol = 2, CancellationToken cancellation = default)
    {
        if (CompiledScript.Compile(Encoding.Latin1.GetBytes(source), out var error) is not { } script)
            return error!;
        var run = new ScriptRun(script, this, new() { Clock = this, Time = Time, MemoryBytes = MemoryBytes }, cancellation);
        var result = await run.RunAsync([], [], protocol);
        (End, Allocated) = (result.End, run.Budget.Allocated);
        return new StringBuilder(Encoding.Latin1.GetString(result.Reply)[..^2]).Replace("\r\n", "|").Replace(script.Sha, "SHA").ToString();
    }

    public override long GetTimestamp() => _now += Tick.Ticks;

    /// <summary>Answers after an hour of this clock, and by default on another thread.</summary>
    public async ValueTask<ReadOnlyMemory<byte>> CallAsync(string[] command, int protocol, CancellationToken cancellation)
    {
        if (!AnswersAtOnce)
            await Task.Yield();
        _now += TimeSpan.TicksPerHour;
        var reply = Answer(command) + "|";
        return Encoding.Latin1.GetBytes(reply.Replace("|", "\r\n", StringComparison.Ordinal));
    }

    public ValueTask<ReadOnlyMemory<byte>> CallUnseenAsync(string[] command, int protocol, CancellationToken cancellation)
    {
        Unseen.Add(command[^1]);
        return CallAsync(command, protocol, cancellation);
    }

    public bool TryReserve(long bytes) => (Reserved += bytes) <= FreeBytes;

    public void Log(int level, string message) => Lines.Add(message);
}
