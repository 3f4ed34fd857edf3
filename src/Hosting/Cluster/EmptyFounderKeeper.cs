using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Ends the start of a single founder that has created a second cluster by mistake, as after a missing mount. The members that had joined its first
/// cluster ask it to dial them. But so do the old machines of a cluster that was created again on purpose.
/// </summary>
/// <remarks>
/// Invariant: a cluster that has come through one start, has data, or has ever had a tenant, a restore or another member, goes on:
/// <c>OtherLifeTests</c>.
/// Invariant: a founder that other machines can reach accepts no request until their members have had the time to dial it: <c>OtherLifeTests</c>.
/// </remarks>
internal sealed class EmptyFounderKeeper(OpenNode open, Catalogue catalogue, RaftKvOptions options) : IKeeper
{
    /// <summary>Nanoseconds after the start in which running members reach this node.</summary>
    private const long StartTime = 10_000_000_000;

    /// <summary>Nanoseconds after its last request at which such a member counts as stopped.</summary>
    private const long MaxSilence = 60_000_000_000;

    /// <summary>Time for which requests wait. A member pauses for at most half of it before it dials again.</summary>
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(2);

    private long _until = open.Directory.IsNew || open.Starts.IsClaimed ? open.Runtime.Now + StartTime : long.MinValue;
    private long _claimedAt;
    private volatile string? _claim;

    /// <summary>Describes such a member for the status of a node that goes on; null if there is none. Thread-safe.</summary>
    public string? Problem => _claim is { } claim ? $"a member of an earlier cluster still runs: {claim}" : null;

    private bool IsSingleFounder => open.Runtime.Members is { Version: 1, Members.Count: 1 } && options.RestoreFrom is null;

    /// <summary>
    /// Waits for such members, and returns true if one has ended the node. Call it before the keepers run and before the first request, which
    /// would make a second cluster permanent. A node with a loopback address does not wait: no other machine can have been in its cluster.
    /// </summary>
    public async Task<bool> YieldToEarlierClusterAsync(ClientClock clock, CancellationToken cancellationToken)
    {
        if (open.Runtime.Now >= _until || !IsSingleFounder
            || !HostPort.TryParse(open.Runtime.Members.Members[0].Address, AddressUse.Advertise, out var own, out _) || own.IsLoopback)
            return false;
        // A start that ends during the wait leaves it to the next one.
        open.Starts.RecordClaimed();
        await clock.DelayAsync(QuietTime, cancellationToken).ConfigureAwait(false);
        (_claim, _claimedAt) = (open.Runtime.Refusals.TakeStrangersClaim(), open.Runtime.Now);
        if (_claim is null)
        {
            open.Starts.ClearClaimed();
            return false;
        }

        await StopIfEmptyAsync(cancellationToken).ConfigureAwait(false);
        return open.Runtime.Failure.IsCompleted;
    }

    public bool IsDue(KeeperRound round)
    {
        if (open.Runtime.Refusals.TakeStrangersClaim() is { } claim)
            (_claim, _claimedAt) = (claim, round.Now);
        else if (round.Now - _claimedAt > MaxSilence)
            _claim = null;
        return round.Now >= _until ? open.Starts.IsClaimed : _claim is not null && IsSingleFounder;
    }

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (round.Now >= _until)
            open.Starts.ClearClaimed();
        else
            await StopIfEmptyAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads from the groups directly, because the catalogue's requests wait for the end of the start.</summary>
    private async Task StopIfEmptyAsync(CancellationToken cancellationToken)
    {
        var requests = new GroupRequests(open.Runtime, catalogue.Timeout);
        // A service writes its key ring and its locks as soon as it runs.
        var key = await requests.SendAsync(open.Runtime.DefaultRoute, OperationKind.Read, FindApplicationKeyCommand.Encode, cancellationToken)
            .ConfigureAwait(false);
        var partition = await requests.SendAsync(
            PartitionRoute.Catalogue, OperationKind.Read, command => GetCommand.Encode(command, CatalogueKeys.LastPartition), cancellationToken)
            .ConfigureAwait(false);
        if (key.Status == ResultStatus.NotFound && partition.Status == ResultStatus.NotFound)
        {
            open.Starts.RecordClaimed();
            open.Runtime.Fail($"this node has no data, and its earlier cluster still has a member: {_claim}");
            _until = long.MaxValue;
            return;
        }

        _until = long.MinValue;
    }
}
