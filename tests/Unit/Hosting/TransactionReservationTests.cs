using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class TransactionReservationTests
{
    [Fact]
    public async Task The_last_run_does_not_count_towards_the_age_of_a_reservation()
    {
        using var executor = new MemoryExecutor(MemoryExecutorMode.Manual) { FeatureLevel = FeatureLevel.Current };
        var client = new TenantClient(executor, new FixedRoute(new(1, 0)), CommandLimits.Default, TimeSpan.FromMinutes(1));
        using var retry = new TransactionRetry(client, nanoseconds: 60_000_000_000);
        var ages = new List<uint>();
        executor.SkippedTime = 1_000_000_000;
        executor.Fault = operation =>
        {
            if (ReserveKeysCommand.TryRead(operation.Command.Span[CommandEnvelope.Size..], out var command))
                ages.Add(command.Age);
            return null;
        };
        var acquiring = new TransactionReservation(client, retry, lastRun: TimeSpan.FromMilliseconds(700))
            .TryAcquireAsync(new() { Reads = ["k"u8.ToArray()] }, TimeSpan.FromSeconds(1), default);
        executor.Turn();
        await acquiring;
        Assert.Equal(300u, Assert.Single(ages));
    }
}
