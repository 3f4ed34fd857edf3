using RaftKv.Engine;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Lets the first tickets of an index expire one after the other, and asks for the oldest live one meanwhile.</summary>
internal sealed class ExpiryWave(Service service, TicketModel model, Troubles troubles, Reads reads, Writes writes)
{
    private const int Tickets = 300;
    private const long Spacing = 2 * Millisecond, Length = Tickets * Spacing;

    /// <summary>Entries in another partition outlive their records by about this time.</summary>
    private const long EntryMargin = 30 * Second;

    /// <summary>Shorter than the wave, so that a call cannot wait for its end.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(400);

    private readonly long _start = model.Now + Second;

    public async Task RunAsync()
    {
        await troubles.DuringAsync(Trouble.BulkWrites, PutAsync);
        await CallAsync(_start, at => reads.FindAsync(at, Queries.ByPrice, isInTransaction: Ambient.Random.OneIn(2), Timeout));
        await CallAsync(_start + EntryMargin, at => writes.RaisePricesAsync(at, Queries.ByPrice, limit: 1, Timeout));
    }

    private async Task PutAsync()
    {
        foreach (var numbers in Enumerable.Range(0, Tickets).Chunk(50))
        {
            var at = service.PickAny();
            await writes.PutExpiringAsync(at, numbers.ToDictionary(
                i => $"e{i}", i => (Draws.Ticket(at.Release, email: null) with { Price = i - Tickets }, TimeUntil(_start + (i * Spacing)))));
        }
    }

    private async Task CallAsync(long from, Func<Instance, Task> call)
    {
        await Wait.SimulatedAsync(TimeUntil(from), default);
        for (; model.Now < from + Length; await SleepAsync(50, 150))
            await call(service.PickAny());
    }

    private TimeSpan TimeUntil(long time) => TimeSpan.FromMilliseconds(Math.Max(1, (time - model.Now) / Millisecond));
}
