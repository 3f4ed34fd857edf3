using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>A router's own read: of a tenant's record, or of a partition's tenure. Used once.</summary>
internal sealed class RouterRead(Action<RouterRead> onCompleted) : Operation
{
    /// <summary>Nanoseconds. Later operations share the read, so on a slow network it must outlast the first one.</summary>
    private const long ShortestTime = 4_000_000_000, LongestTime = 30_000_000_000;

    /// <summary>The group's answer; null if there is none.</summary>
    public ResultStatus? Answer => Status == OperationStatus.Completed ? new CommandResult(Result.Span).Status : null;

    internal override bool CanPartitionMove => true;

    /// <summary>Returns the deadline of a read for operations that wait until <paramref name="needed"/>.</summary>
    public static long DeadlineFor(long now, long needed) => Math.Clamp(needed, now + ShortestTime, now + LongestTime);

    protected internal override void OnCompleted()
    {
        onCompleted(this);
        Command.Dispose();
        Result.Dispose();
    }
}
