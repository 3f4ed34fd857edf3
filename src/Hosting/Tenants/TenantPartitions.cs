using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Sessions;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Numbers and places partitions, and creates and removes them in their groups. Thread-safe.</summary>
internal sealed class TenantPartitions(Catalogue catalogue, GroupRequests requests, Func<HashRing?> findRing)
{
    /// <summary>Gaps end at half of the ids that a tenant can have, so restarts cannot use them up.</summary>
    private const long GapCeiling = OwnedSession.Administrator / 2;

    /// <summary>A gap takes at most this share of the numbers that remain below <see cref="GapCeiling"/>.</summary>
    private const int GapDivisor = 1 << 13;

    /// <summary>
    /// True if the next reservation leaves a random gap. The catalogue can be a copy, whose next numbers callers and backups already know as the
    /// ids of other tenants.
    /// </summary>
    public bool ShouldLeaveGap { get; set; }

    /// <summary>True if new partitions avoid the groups of their tenant's other partitions.</summary>
    public bool ShouldSpread { get; set; }

    /// <summary>Assigns partitions to groups, as this node knows them.</summary>
    public HashRing Ring => findRing() ?? throw new UnavailableException(UnavailableCause.NoLeader, "The node has not started yet.");

    /// <summary>Upper bound for the revisions of a group that is given up, which cannot tell them.</summary>
    public ulong LastLostRevision => RevisionClock.At(WallTime.Of(catalogue.Executor));

    /// <summary>Waits until this node's ring matches the groups in the catalogue. Returns the ring and the revision of the groups.</summary>
    public async Task<(HashRing Ring, ulong Revision)> CurrentRingAsync(CancellationToken cancellationToken)
    {
        var deadline = new RetryDeadline(catalogue.Executor, catalogue.Timeout);
        while (true)
        {
            var entry = await catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false);
            var ring = Ring;
            if (entry is not { } found || GroupRing.WeightsOf(found.Record).SequenceEqual(ring.Groups))
            {
                return ring.Groups.Any(g => !requests.IsGivenUp(g.Group)) ? (ring, entry?.Revision ?? 0) : throw new UnavailableException(
                    UnavailableCause.Fault, "All groups that accept partitions were given up. Add one with 'raftkv group add'.");
            }

            deadline.Check("this node has not learned the latest change of the groups", UnavailableCause.Maintenance);
            await catalogue.Clock.DelayAsync(Catalogue.PollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Chooses the groups for new partitions of a tenant, which have consecutive numbers.</summary>
    /// <param name="ring">The current ring.</param>
    /// <param name="first">Number of the first new partition.</param>
    /// <param name="count">Number of new partitions.</param>
    /// <param name="others">The partitions that the tenant keeps.</param>
    public List<TenantPartition> Place(HashRing ring, uint first, int count, params IEnumerable<TenantPartition> others)
    {
        var spreads = ShouldSpread && catalogue.Executor.FeatureLevel >= BalanceLimits.Level;
        var (placed, taken) = (new List<TenantPartition>(), others.Select(p => p.Group).ToList());
        for (var i = 0u; i < count; i++)
        {
            var (number, usual) = (first + i, ring.GroupOf(first + i));
            var group = spreads ? TenantSpread.Choose(ring, number, taken) : usual;
            placed.Add(new TenantPartition(number, group) { IsPlaced = group != usual });
            taken.Add(group);
        }

        return placed;
    }

    /// <summary>Reserves unique numbers for partitions, and returns the first.</summary>
    public async Task<uint> ReserveNumbersAsync(int count, CancellationToken cancellationToken)
    {
        if (ShouldLeaveGap)
        {
            var (used, revision) = await ReadNumberAsync(CatalogueKeys.LastPartition, cancellationToken).ConfigureAwait(false);
            var gap = Ambient.Random.NextInt64(Math.Max(0, GapCeiling - (long)used) / GapDivisor);
            var skipped = Encoding.UTF8.GetBytes((used + (ulong)gap).ToString(CultureInfo.InvariantCulture));
            // A conflict needs no retry: after a put-back all nodes have restarted, so the first change of the counter is a gap.
            await catalogue.CompareAndSetAsync(CatalogueKeys.LastPartition, revision, skipped, cancellationToken).ConfigureAwait(false);
            ShouldLeaveGap = false;
        }

        var last = await catalogue.IncrementAsync(CatalogueKeys.LastPartition, count, cancellationToken).ConfigureAwait(false);
        return last <= uint.MaxValue ? (uint)(last - count + 1) : throw new RaftKvException($"All {uint.MaxValue} partition numbers have been used.");
    }

    /// <summary>Creates or updates a tenant's partitions in their groups. Returns false if one of them has moved to another group.</summary>
    public async Task<bool> SetAsync(TenantRecord record, ulong revision, CancellationToken cancellationToken)
    {
        // Read this after the record, so that it includes the tenants that were dropped before this one was created.
        var lastRevision = (await ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false)).Value;
        // A recovery raises the log index of the catalogue and the other groups, but a later group begins at 0. A partition that began there with
        // low revisions would jump in a move, which its queues take for a recovery.
        lastRevision = Math.Max(lastRevision, revision);
        var answers = await Task.WhenAll(record.Partitions.Select(partition =>
            SendChangeAsync(
                partition.Route,
                command => SetPartitionCommand.Encode(command, record.QuotaOf(partition) with { Revision = revision }, lastRevision),
                cancellationToken))).ConfigureAwait(false);
        return answers.All(a => a is null or { Status: ResultStatus.Ok });
    }

    /// <summary>Removes the partitions of a tenant that was dropped.</summary>
    public async Task RemoveAsync(TenantChange change, CancellationToken cancellationToken)
    {
        var moves = new List<PartitionMoveRecord>();
        await foreach (var entry in catalogue.ListMovesAsync(cancellationToken).ConfigureAwait(false))
        {
            if (entry.Record is var move && move.Owner == change.Id)
                moves.Add(move);
        }

        await RemoveAsync(
            change.Partitions.Select(p => p.Route), moves.SelectMany(m => m.Targets.Concat(m.Leftovers)), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Removes the partitions of a dropped tenant, and records their greatest revision. Later tenants start above it, so
    /// that no fencing token, revision or watch position repeats.
    /// </summary>
    /// <param name="held">Groups and numbers of the partitions.</param>
    /// <param name="targets">Targets of unfinished moves. They can have the partition already. No more can arrive once
    /// the others are removed.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task RemoveAsync(IEnumerable<PartitionRoute> held, IEnumerable<PartitionRoute> targets, CancellationToken cancellationToken)
    {
        var answers = new List<GroupAnswer?>();
        foreach (var routes in new[] { held, targets })
        {
            var dropped = routes.Select(route => SendChangeAsync(route, DropPartitionCommand.Encode, cancellationToken));
            answers.AddRange(await Task.WhenAll(dropped).ConfigureAwait(false));
        }

        var last = answers.Max(a => a?.Revision ?? LastLostRevision);
        await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);

        async Task PrepareAsync(CatalogueUpdate update)
        {
            var known = await ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false);
            if (known.Value < last)
                update.Require(CatalogueKeys.LastRevision, known.Revision).Put(CatalogueKeys.LastRevision, last);
        }
    }

    /// <summary>Returns the greatest revision of all dropped tenants, and the revision of the catalogue's record of it.</summary>
    public Task<(ulong Value, ulong Revision)> ReadLastRevisionAsync(CancellationToken cancellationToken) =>
        ReadNumberAsync(CatalogueKeys.LastRevision, cancellationToken);

    /// <summary>
    /// Returns the greatest revision that the cluster has given to any tenant, dropped ones included. A group without a leader answers with
    /// the state of this node's replica. A group that is given up counts only when its tenants are dropped.
    /// </summary>
    public async Task<ulong> FindLastRevisionAsync(CancellationToken cancellationToken)
    {
        var routes = new List<PartitionRoute> { catalogue.Executor.DefaultRoute };
        await foreach (var entry in catalogue.ListTenantsAsync(cancellationToken).ConfigureAwait(false))
            routes.AddRange(entry.Record.Partitions.Select(p => p.Route));
        var last = await FindLastRevisionAsync(routes, cancellationToken).ConfigureAwait(false);
        // Read this last, so that it includes tenants that were dropped meanwhile.
        return Math.Max(last, (await ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false)).Value);
    }

    /// <summary>Returns the greatest revision of some partitions.</summary>
    public async Task<ulong> FindLastRevisionAsync(IEnumerable<PartitionRoute> routes, CancellationToken cancellationToken)
    {
        var last = 0UL;
        foreach (var some in routes.Where(route => !requests.IsGivenUp(route.Group)).Chunk(GroupRequests.AtATime))
            last = Math.Max(last, (await Task.WhenAll(some.Select(RevisionOfAsync)).ConfigureAwait(false)).Max());
        return last;

        async Task<ulong> RevisionOfAsync(PartitionRoute route)
        {
            try
            {
                return (await requests.ReadUsageAsync(route, OperationKind.Read, cancellationToken).ConfigureAwait(false)).Revision;
            }
            catch (UnavailableException)
            {
                return (await requests.ReadUsageAsync(route, OperationKind.StaleRead, cancellationToken).ConfigureAwait(false)).Revision;
            }
        }
    }

    public async Task<(long Keys, long Bytes, long Elements)> UsageOfAsync(TenantRecord record, CancellationToken cancellationToken)
    {
        var answers = await requests.ReadRemainingUsageAsync(record.Partitions.Select(p => p.Route), cancellationToken).ConfigureAwait(false);
        return (answers.Sum(a => a.Keys), answers.Sum(a => a.Bytes), answers.Sum(a => a.Elements));
    }

    public async Task<long> BytesOfAsync(PartitionRoute route, CancellationToken cancellationToken) =>
        (await requests.ReadUsageAsync(route, OperationKind.Read, cancellationToken).ConfigureAwait(false)).Bytes;

    /// <summary>
    /// Sends a change of a whole partition to its group. The answer is Ok, or Moved if the group no longer holds the partition. Returns null for a
    /// group that is given up, which needs no change.
    /// </summary>
    public async Task<GroupAnswer?> SendChangeAsync(PartitionRoute route, Action<PooledBuffer> encode, CancellationToken cancellationToken)
    {
        if (requests.IsGivenUp(route.Group))
            return null;
        var answer = await requests.SendAsync(route, OperationKind.Write, encode, cancellationToken).ConfigureAwait(false);
        return answer.Status is ResultStatus.Ok or ResultStatus.Moved
            ? answer
            : throw new RaftKvException($"Partition {route.Partition} could not be changed: its group answered {answer.Status}.");
    }

    private async Task<(ulong Value, ulong Revision)> ReadNumberAsync(byte[] key, CancellationToken cancellationToken) =>
        await catalogue.ReadAsync(key, Catalogue.Text, cancellationToken).ConfigureAwait(false) is { } entry
            ? (ulong.Parse(entry.Record, CultureInfo.InvariantCulture), entry.Revision)
            : default;
}
