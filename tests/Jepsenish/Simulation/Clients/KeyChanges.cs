using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Reads the changes for keyspace notifications of a process in simulated time, and records when some were no longer known.
/// </summary>
internal sealed class KeyChanges(Cluster cluster, Process process, uint group)
{
    /// <summary>Returns changes of all keys after a position, or from now on.</summary>
    public async IAsyncEnumerable<ChangeBatch> WatchAsync(IKeyRouter keys, string? from, [EnumeratorCancellation] CancellationToken stopped)
    {
        KeyLayout? layout = null;
        ulong[] revisions = [];
        if (from is not null && !WatchPosition.TryParse(from, out layout, out revisions))
            throw WatchPosition.Invalid();
        var watch = new ChangeWatch(new ChangeReader(cluster, process, keys, [], new ForgottenChanges(cluster)));
        await using var batches = watch.RunAsync(layout, revisions).GetAsyncEnumerator(CancellationToken.None);
        while (await MoveNextAsync(batches))
        {
            // The real reader ends by itself.
            stopped.ThrowIfCancellationRequested();
            yield return batches.Current;
        }
    }

    private async Task<bool> MoveNextAsync(IAsyncEnumerator<ChangeBatch> batches)
    {
        try
        {
            return await batches.MoveNextAsync();
        }
        catch (HistoryCompactedException)
        {
            process.ForgottenAt[group] = cluster.History.Position();
            throw;
        }
        catch (SimulationViolationException e)
        {
            // An exception would only end the notifications, so record it here.
            cluster.Problem ??= e;
            throw;
        }
        catch (RaftKvException) when (!process.IsAlive)
        {
            throw new OperationCanceledException("the process has ended");
        }
    }
}
