using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Runs the real <see cref="PartitionChanges"/> on a process, for a watcher that outlives the process. Checks each report of forgotten changes.
/// </summary>
internal sealed class ChangeReader(Cluster cluster, Process process, IKeyRouter keys, byte[] prefix, ForgottenChanges forgotten) : IChangeSource
{
    private readonly PartitionChanges _changes = new(
        new TenantClient(new SimulatedExecutor(process), keys, CommandLimits.Default, TimeSpan.FromSeconds(2)), prefix, default, null, default);

    public long Now => process.Machine.Clock.Now;

    public async ValueTask<KeyLayout> FindLayoutAsync() => await RunAsync(() => _changes.FindLayoutAsync().AsTask());

    public async Task<ChangePage> ReadAsync(int index, PartitionCursor cursor, int maxBytes)
    {
        var elections = forgotten.Elections;
        // A page must fit a frame, like every result.
        var page = await RunAsync(() => _changes.ReadAsync(index, cursor, Math.Min(maxBytes, cluster.Options.FrameBytes / 4)));
        if (page.IsCompacted)
            forgotten.OnForgotten(process, cursor.Number, cursor.Revision);
        else if (page.Entries.Count > 0)
            forgotten.OnPassed(cursor.Number, page.Through);
        else if (!ReferenceEquals(page, ChangePage.Nothing))
            forgotten.OnKnown(cursor.Number, page.Through, elections);
        return page;
    }

    private async Task<T> RunAsync<T>(Func<Task<T>> call)
    {
        Task<T>? running = null;
        process.Run(() => running = call());
        while (running is not { IsCompleted: true })
        {
            if (!process.IsAlive)
                throw new UnavailableException("the process has ended");
            var pause = cluster.Scheduler.SleepAsync(20 * SimulatedTime.Millisecond);
            await (running is null ? pause : Task.WhenAny(running, pause));
        }

        return await running;
    }
}
