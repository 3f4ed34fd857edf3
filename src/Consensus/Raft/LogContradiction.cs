namespace RaftKv.Consensus.Raft;

/// <summary>
/// A committed entry on which this replica and the leader disagree. Raft rules that out, so a node has lost data that
/// it had acknowledged: its data directory was set back to an older copy, or its disk lost writes.
/// </summary>
/// <remarks>
/// The follower withdraws, because following the leader could delete the only copy of an acknowledged write.
/// </remarks>
/// <param name="OwnTerm">Term of the entry in this replica's log; 0 if this log ends before it.</param>
/// <param name="LeaderTerm">Term of the entry in the leader's log, or the highest term that it can have; 0 if that
/// log ends before it.</param>
public readonly record struct LogContradiction(ulong Leader, ulong Index, ulong OwnTerm, ulong LeaderTerm);
