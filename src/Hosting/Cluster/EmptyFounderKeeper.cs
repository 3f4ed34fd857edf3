using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Ends the start of a single founder that has created a second cluster by mistake, as after a missing mount. The members that had joined its first
/// cluster ask it to dial them. But so do the old machines of a cluster that was created again on purpose.
/// </summary>
/// <remarks>
/// Invariant: a cluster that has come through one start, has data, or has ever had a tenant, a restore or another member, goes on:
/// <c>OtherLifeTests</c>.
/// </remarks>
internal sealed class EmptyFounderKeeper(OpenNode open, Catalogue catalogue, RaftKvOptions options) : IKeeper
{
    /// <summary>Nanoseconds after the start in which running members reach this node.</summary>
    private const long StartTime = 10_000_000_000;

    /// <summary>Nanoseconds after its last request at which such a member counts as stopped.</summary>
    private const long MaxSilence = 60_000_000_000;

    private long _until = open.Directory.IsNew || open.Starts.IsClaimed ? open.Runtime.Now + StartTime : long.MinValue;
    private long _claimedAt;
    private volatile string? _claim;

    /// <summary>Describes such a member for the status of a node that goes on; null if there is none. Thread-safe.</summary>
    public string? Problem => _claim is { } claim ? $"a member of an earlier cluster still runs: {claim}" : null;

    public bool IsDue(KeeperRound round)
    {
        if (open.Runtime.Refusals.TakeStrangersClaim() is { } claim)
            (_claim, _claimedAt) = (claim, round.Now);
        else if (round.Now - _claimedAt > MaxSilence)
            _claim = null;
        return round.Now >= _until ? open.Starts.IsClaimed
            : _claim is not null && open.Runtime.Members is { Version: 1, Members.Count: 1 } && options.RestoreFrom is null;
    }

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (round.Now >= _until)
        {
            open.Starts.ClearClaimed();
            return;
        }

        // A service writes its key ring and its locks as soon as it runs.
        var key = await new GroupRequests(open.Runtime, catalogue.Timeout)
            .SendAsync(open.Runtime.DefaultRoute, OperationKind.Read, FindApplicationKeyCommand.Encode, cancellationToken).ConfigureAwait(false);
        if (key.Status == ResultStatus.NotFound
            && await catalogue.RevisionOfAsync(CatalogueKeys.LastPartition, cancellationToken).ConfigureAwait(false) == 0)
        {
            open.Starts.RecordClaimed();
            open.Runtime.Fail($"this node has no data, and its earlier cluster still has a member: {_claim}");
            _until = long.MaxValue;
            return;
        }

        _until = long.MinValue;
    }
}
