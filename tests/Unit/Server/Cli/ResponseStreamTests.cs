using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Gate)]
public sealed class ResponseStreamTests
{
    /// <summary>A backup can go to a program that asks its user for a password before it reads.</summary>
    [Fact]
    public async Task Only_the_node_has_to_be_fast()
    {
        var clock = new ManualTimers();
        using var silence = new CancellationTokenSource(Timeout.InfiniteTimeSpan, clock);
        using var body = new MemoryStream([1, 2, 3]);
        await using var response = new ResponseStream("n1:8080", body, silence, TimeSpan.FromSeconds(30));
        Assert.Equal(1, await response.ReadAsync(new byte[1]));
        Assert.Equal([TimeSpan.FromSeconds(30), Timeout.InfiniteTimeSpan], clock.Due);
    }

    /// <summary>Records the times for which timers are set.</summary>
    private sealed class ManualTimers : TimeProvider
    {
        public List<TimeSpan> Due { get; } = [];

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) => new Timer(this);

        private sealed class Timer(ManualTimers all) : ITimer
        {
            public bool Change(TimeSpan dueTime, TimeSpan period)
            {
                all.Due.Add(dueTime);
                return true;
            }

            public void Dispose()
            {
            }

            public ValueTask DisposeAsync() => default;
        }
    }
}
