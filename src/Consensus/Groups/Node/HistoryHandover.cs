using Microsoft.Extensions.Logging;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>Carries the change histories of a node from an orderly stop to its next start, in the <see cref="HistoryFile"/>.</summary>
/// <remarks>Invariant: a problem with the file costs the histories, and never the stop or the start (WatchRestartTests).</remarks>
internal static partial class HistoryHandover
{
    /// <summary>Maximum time for which a stop waits for the file.</summary>
    private static readonly TimeSpan WriteTime = TimeSpan.FromSeconds(1);

    /// <summary>Reads and deletes the file. Call it before the node starts.</summary>
    public static void Load(NodeRuntime runtime, DataDirectory directory, ILoggerFactory loggers)
    {
        var (file, shards) = (FileOf(directory), runtime.Shards);
        var reason = file.TryReadAndDelete(group => shards[NodeConfiguration.ShardOf(group, shards.Count)].Context.Replicas.Find(group)?.Machine);
        if (reason is not null)
            LogNotRead(loggers.CreateLogger<NodeRuntime>(), file.FullPath, reason);
    }

    /// <summary>Disposes the runtime, and then writes the file, unless the node has failed. The directory must still be open.</summary>
    public static async Task DisposeAndSaveAsync(NodeRuntime runtime, DataDirectory directory, ILoggerFactory loggers)
    {
        if (!runtime.Failure.IsCompleted)
        {
            foreach (var shard in runtime.Shards)
                shard.KeptHistories = [];
        }

        await runtime.DisposeAsync().ConfigureAwait(false);
        // A failure may have interrupted an entry.
        if (runtime.Failure.IsCompleted)
            return;
        var histories = runtime.Shards.SelectMany(shard => shard.KeptHistories!).ToList();
        var file = FileOf(directory);
        if (histories.Count > 0 && await file.TryWriteAsync(histories, WriteTime).ConfigureAwait(false) is { } reason)
            LogNotWritten(loggers.CreateLogger<NodeRuntime>(), file.FullPath, reason);
    }

    private static HistoryFile FileOf(DataDirectory directory) =>
        new(directory.Files, directory.FullPath, directory.Keys, directory.Identity.Incarnation);

    [LoggerMessage(930, LogLevel.Warning, "{path} was not written completely ({reason}); no data is lost, but watches may not resume on this node "
        + "from a position before this stop")]
    private static partial void LogNotWritten(ILogger logger, string path, string reason);

    [LoggerMessage(931, LogLevel.Warning, "{path} could not be read or deleted ({reason}); no data is lost, but watches may not resume on this node "
        + "from a position before its last stop")]
    private static partial void LogNotRead(ILogger logger, string path, string reason);
}
