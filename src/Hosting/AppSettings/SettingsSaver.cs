using System.Threading.Channels;

namespace RaftKv.Hosting.AppSettings;

/// <summary>Takes a checkpoint of the node after its settings have changed. Thread-safe.</summary>
/// <remarks>
/// After a crash, a replica has the state of its last checkpoint until a leader says which later entries are committed. On a quiet node that
/// checkpoint can be months old.
/// Invariant: a killed node that restarts without a majority has the settings that were saved: <c>AppSettingsTests</c>.
/// </remarks>
internal sealed class SettingsSaver(RaftKvNode node)
{
    /// <summary>Minimum time between two checkpoints, each of which delays a few writes.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(10);

    private readonly Channel<bool> _requests = Channel.CreateBounded<bool>(1);

    public void Request() => _requests.Writer.TryWrite(true);

    /// <summary>Runs until the token cancels it.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        while (await _requests.Reader.ReadAsync(stop).ConfigureAwait(false))
        {
            // On a full disk the node logs the failure, and tries again by itself.
            await node.Runtime.CheckpointAsync(Timeout.InfiniteTimeSpan).WaitAsync(stop).ConfigureAwait(false);
            await Task.Delay(Pause, stop).ConfigureAwait(false);
        }
    }
}
