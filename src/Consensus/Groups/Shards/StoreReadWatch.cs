using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Replicas;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Makes a shard give up its leaderships while the store's disk does not answer a long command. Heartbeats continue during such a command, so
/// the followers would never replace a leader that can no longer apply entries.
/// </summary>
/// <remarks>Invariant: neither many slow reads nor a standstill of the process count as a disk that hangs (HungStoreTests).</remarks>
internal sealed partial class StoreReadWatch(ReplicaContext context, ILogger logger)
{
    /// <summary>Nanoseconds after which one read hangs. A slow disk returns the largest record in less.</summary>
    private const long HangsAfter = 2_000_000_000;

    /// <summary>Nanoseconds between two checks. A longer pause counts as one interval.</summary>
    private const long Interval = 100_000_000;

    private long _nextCheck = long.MinValue;

    public long NextDeadline => context.LongCommands.IsAnyRunning || context.Health.IsStoreSilent ? Math.Max(_nextCheck, context.Now) : long.MaxValue;

    public void Update()
    {
        if (context.Now < NextDeadline)
            return;
        _nextCheck = context.Now + Interval;
        var isSilent = context.LongCommands.MeasureDiskWait(Interval) >= context.Configuration.OverdueAfter(HangsAfter);
        if (isSilent == context.Health.IsStoreSilent)
            return;
        context.Health.SetStoreSilent(isSilent);
        if (isSilent)
            LogSilent();
        else
            LogAnswers();
    }

    [LoggerMessage(450, LogLevel.Error, "the disk of the store does not answer a read; this node transfers leaderships until the disk answers again")]
    private partial void LogSilent();

    [LoggerMessage(451, LogLevel.Information, "the disk of the store answers again")]
    private partial void LogAnswers();
}
