using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Tenants;

/// <summary>Completes changes of tenants that a stopped node has left unfinished. Runs on the leader of the meta group.</summary>
internal sealed class CatalogueKeeper(TenantAdministration tenants) : IKeeper
{
    private long _next = long.MinValue;

    /// <summary>Nanoseconds between two checks. An unfinished tenant is complete after about this time.</summary>
    public long Interval { get; init; } = 10_000_000_000;

    // An unneeded read would wake the quiescent meta group, whose nodes then exchange heartbeats for seconds.
    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged && round.Now >= _next;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        _next = round.Now + Interval;
        // Also after the leadership has ended, a message that arrived too late must be corrected.
        return tenants.FinishPendingAsync(CancellationToken.None);
    }
}
