namespace RaftKv.Consensus.Raft;

/// <summary>
/// The lease that this replica has granted to leaders: until it ends, no leader elected with this replica's vote
/// commits an entry. A <see cref="LeaderLease"/> consists of the grants of a quorum.
/// The grant does not delay elections. With its vote a voter sends the remaining time, and the new leader waits that
/// long before its first commit (deferred commit: LeaseGuard, Davis, Demirbas and Deng, SIGMOD 2026).
///     old leader   sends heartbeat      lease, shortened for clock drift     ends
///     voter              receives heartbeat      granted lease                     ends
///     new leader                                    elected, replicates entries    commits them
/// Invariant: Until never decreases. It counts from the receipt of a heartbeat, which is later than its send time
/// (FollowerTests).
/// Invariant: a restarted replica that has seen a term assumes the longest possible grant (TranscriptTests:
/// restarted_voter_keeps_its_promise).
/// </summary>
/// <remarks>
/// Unlike in LeaseGuard, the remaining time is in votes instead of entries, so an idle group has no lease to wait for. A former leader's vote
/// includes its own lease, which other threads may still use.
/// </remarks>
internal sealed class GrantedLease
{
    /// <summary>End of the grant on the monotonic clock.</summary>
    public long Until { get; private set; } = long.MinValue;

    /// <summary>Returns the remaining time in nanoseconds; 0 if the grant has ended.</summary>
    public long Remaining(long now) => Until > now ? Until - now : 0;

    public void ExtendTo(long until) => Until = Math.Max(Until, until);
}
