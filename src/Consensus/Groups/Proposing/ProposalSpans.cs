using System.Diagnostics;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.Callbacks;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Spans of the leader for proposals whose requests are traced, below the spans of the requests. Their events show how the group
/// replicates the entry: <c>written</c> to this node's disk, <c>acknowledged</c> by each follower, <c>committed</c>, <c>applied</c>. The
/// leader knows all of these, so neither entries nor messages to followers carry trace data. Used by the shard's thread only.
/// </summary>
/// <remarks>Invariant: each span ends, when its entry is applied or the leadership lost (ProposalSpansTests).</remarks>
internal sealed class ProposalSpans(uint group, ulong self, Func<ulong, string> nameOf)
{
    /// <summary>Maximum number of open spans. Each turn visits them all, so further entries get none.</summary>
    private const int MaxOpen = 256;

    private readonly Queue<TracedEntry> _open = new();

    /// <summary>Starts the span of a proposed entry.</summary>
    /// <param name="request">The span of the request.</param>
    public void Begin(ulong index, in ActivityContext request)
    {
        var kind = request.IsRemote ? ActivityKind.Server : ActivityKind.Internal;
        if (_open.Count == MaxOpen || !Tracing.HasListeners)
            return;
        var span = Tracing.StartDeferred(
            "replicate", kind, request, [new("db.system.name", "raftkv"), new("raftkv.group", group), new("raftkv.node", nameOf(self))]);
        _open.Enqueue(new TracedEntry(index, span));
    }

    /// <summary>Adds the events since the last call. Call it before committed entries are applied.</summary>
    public void Update(RaftCore core)
    {
        // A queue without spans costs only this comparison.
        if (_open.Count == 0)
            return;
        foreach (var entry in _open)
        {
            if (core.DurableIndex >= entry.Index)
                entry.Add("written");
            foreach (var voter in core.Configuration.Voters)
            {
                if (voter != core.Self && core.StatusOf(voter).MatchIndex >= entry.Index)
                    entry.Add("acknowledged", nameOf(ReplicaId.NodeOf(voter)));
            }

            if (core.CommitIndex >= entry.Index)
                entry.Add("committed");
        }
    }

    /// <summary>Ends the span of an entry that was applied.</summary>
    public void OnApplied(ulong index)
    {
        if (!_open.TryPeek(out var entry) || entry.Index > index)
            return;
        _open.Dequeue();
        entry.Add("applied");
        entry.Span.End();
    }

    /// <summary>Ends all spans: this node has lost the leadership, and the next leader may still commit the entries.</summary>
    public void LoseAll()
    {
        while (_open.TryDequeue(out var entry))
            entry.Span.End("leadership_lost");
    }

    private sealed record TracedEntry(ulong Index, DeferredSpan Span)
    {
        private readonly HashSet<(string, string?)> _events = [];

        public void Add(string name, string? peer = null)
        {
            if (_events.Add((name, peer)))
                Span.AddEvent(new ActivityEvent(name, tags: peer is null ? null : new() { ["raftkv.peer"] = peer }));
        }
    }
}
