using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>A request that a node executes for the client, and that no session makes safe to repeat.</summary>
internal sealed class NodeCall(RequestType type, ClientClock clock) : Operation, IPoolWork
{
    private readonly TaskCompletionSource _ended = new();

    public RequestType Type => type;

    /// <summary>The votes of a transaction's latest attempt. Without them, it cannot have had an effect.</summary>
    public List<AnnouncedVote>? Votes { get; set; }

    /// <inheritdoc cref="IQuotaUse.IsFollowUp"/>
    public bool IsFollowUp { get; init; }

    /// <inheritdoc cref="RequestFrame.IsDebt"/>
    public bool IsDebt { get; init; }

    public Task Ended => _ended.Task;

    void IPoolWork.Run() => _ended.SetResult();

    protected internal override void OnCompleted() => clock.Continue(this);
}
