using RaftKv.Hosting.Ports;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

public sealed class PeriodicCheckTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_check_that_throws_is_logged_and_the_next_one_follows(bool isCancellation)
    {
        var (clock, log) = (new ManualClock(), new LineLogger());
        using var check = new FailingCheck(clock, log, isCancellation);
        await check.StartAsync(default);
        while (!check.Second.Task.IsCompleted && !check.ExecuteTask!.IsCompleted)
        {
            clock.Tick();
            await Wait.PauseAsync();
        }

        await check.StopAsync(default);
        Assert.Equal("Error: FailingCheck had an internal error; its next check begins in 1 s", Assert.Single(log.Lines));
    }

    private sealed class FailingCheck(TimeProvider clock, LineLogger log, bool isCancellation) : PeriodicCheck(TimeSpan.FromSeconds(1), log, clock)
    {
        private int _checks;

        public TaskCompletionSource Second { get; } = new();

        protected override Task CheckAllAsync(CancellationToken stopping)
        {
            if (++_checks == 1)
                throw isCancellation ? new OperationCanceledException() : new Engine.InvariantViolationException("planted by the test");
            Second.TrySetResult();
            return Task.CompletedTask;
        }
    }
}
