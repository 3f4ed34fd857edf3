using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>A router's own read: of a tenant's record, or of a partition's tenure. Used once.</summary>
internal sealed class RouterRead(Action<RouterRead> onCompleted) : Operation
{
    /// <summary>Nanoseconds. Later operations share the read, so on a slow network it must outlast the first one.</summary>
    private const long ShortestTime = 4_000_000_000, LongestTime = 30_000_000_000;

    /// <summary>The group's answer; null if there is none. A result that is too short is Malformed, so that no reader throws.</summary>
    public ResultStatus? Answer => Status != OperationStatus.Completed ? null
        : Result.Span is [var status, ..] && (status != (byte)ResultStatus.Ok || Result.Length >= ShortestResult) ? (ResultStatus)status
        : ResultStatus.Malformed;

    internal override bool CanPartitionMove => true;

    /// <summary>A record begins with its kind and its expiry. The other results are numbers.</summary>
    private int ShortestResult => CommandResult.HeadSize + sizeof(long) + (Route == PartitionRoute.Catalogue ? 1 : 0);

    /// <summary>Returns the deadline of a read for operations that wait until <paramref name="needed"/>.</summary>
    public static long DeadlineFor(long now, long needed) => Math.Clamp(needed, now + ShortestTime, now + LongestTime);

    protected internal override void OnCompleted()
    {
        onCompleted(this);
        Command.Dispose();
        Result.Dispose();
    }
}
