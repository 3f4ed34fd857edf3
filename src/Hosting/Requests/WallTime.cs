using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Requests;

/// <summary>The date by which tokens expire and administrative actions are recorded.</summary>
internal static class WallTime
{
    /// <summary>
    /// Returns the date by the wall clocks of a majority, in milliseconds since the Unix epoch. Until this node knows it, the date by its own
    /// clock.
    /// </summary>
    public static long Of(IOperationExecutor executor) =>
        executor.TimeOf(NodeConfiguration.MetaGroup) is { Now: not 0 } time
            ? time.ToWall(time.Now)
            : ClientClock.Of(executor).GetUtcNow().ToUnixTimeMilliseconds();
}
