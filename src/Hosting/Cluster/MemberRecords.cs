using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>Reads and changes the <see cref="MembersRecord"/> in the catalogue. Thread-safe.</summary>
/// <remarks>
/// Invariant: the entry that takes a member out of the cluster requires the members and the groups from which it was decided:
/// <c>ReplacementTests</c>.
/// Invariant: the entry that gives up a group takes its weight, so that it gets no more partitions: <c>ReplacementTests</c>.
/// </remarks>
internal sealed class MemberRecords(Catalogue catalogue, NodeLink link)
{
    /// <summary>Maximum number of former members in the record, which keeps it short.</summary>
    private const int MaxLeft = 100;

    public async Task<MembersRecord> ReadAsync(CancellationToken cancellationToken) =>
        ToMembers(await catalogue.ReadAsync(CatalogueKeys.Members, MembersRecord.Read, cancellationToken).ConfigureAwait(false));

    public async Task<GroupMap> ReadGroupsAsync(CancellationToken cancellationToken) =>
        ToGroups(await catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false));

    /// <summary>
    /// Returns the members from this node's replica of the catalogue, which can be slightly behind. Null while they are
    /// the founders.
    /// </summary>
    public async Task<MembersRecord?> ReadLocalAsync(CancellationToken cancellationToken) =>
        (await catalogue.ReadAsync(CatalogueKeys.Members, MembersRecord.Read, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false))
            ?.Record;

    public async Task<AbsencesRecord> ReadAbsencesAsync(CancellationToken cancellationToken) =>
        (await catalogue.ReadAsync(CatalogueKeys.Absences, AbsencesRecord.Read, cancellationToken).ConfigureAwait(false))?.Record
            ?? AbsencesRecord.None;

    public Task WriteAbsencesAsync(AbsencesRecord absences, CancellationToken cancellationToken) =>
        catalogue.PutAsync(CatalogueKeys.Absences, absences.Write(), WriteCondition.None, cancellationToken);

    public Task<MembersRecord> SetAddressAsync(ulong member, string address, CancellationToken cancellationToken) => ChangeAsync(
        now => now with { Members = [.. now.Members.Select(m => m.Number == member ? m with { Address = address } : m)] }, cancellationToken);

    public Task SetZoneAsync(ulong member, string zone, CancellationToken cancellationToken) => catalogue.UpdateAsync(
        async update =>
        {
            var groups = await catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false);
            update.Require(CatalogueKeys.Groups, groups?.Revision ?? 0).Put(CatalogueKeys.Groups, ToGroups(groups).WithZone(member, zone).Write());
        },
        cancellationToken);

    /// <summary>Changes the members. Repeats the change if they were changed concurrently. Writes nothing if the result is the same object.</summary>
    public Task<MembersRecord> ChangeAsync(Func<MembersRecord, MembersRecord> change, CancellationToken cancellationToken) =>
        ChangeAsync((record, _) => Task.FromResult(change(record)), cancellationToken);

    /// <summary>Like the other overload. A change that takes a member out is also repeated if the groups were changed concurrently.</summary>
    public Task<MembersRecord> ChangeAsync(Func<MembersRecord, GroupMap, Task<MembersRecord>> change, CancellationToken cancellationToken) =>
        ChangeWithGroupsAsync(async (record, map) => (await change(record, map).ConfigureAwait(false), map), cancellationToken);

    /// <summary>Changes the members. If that takes a member out, the same entry stores the returned groups.</summary>
    public async Task<MembersRecord> ChangeWithGroupsAsync(
        Func<MembersRecord, GroupMap, Task<(MembersRecord Members, GroupMap Groups)>> change, CancellationToken cancellationToken)
    {
        return (await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false)).Value;

        async Task<MembersRecord> PrepareAsync(CatalogueUpdate update)
        {
            var members = await catalogue.ReadAsync(CatalogueKeys.Members, MembersRecord.Read, cancellationToken).ConfigureAwait(false);
            var groups = await catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false);
            var (record, map) = (ToMembers(members), ToGroups(groups));
            var (changed, changedMap) = await change(record, map).ConfigureAwait(false);
            if (ReferenceEquals(changed, record))
                return record;
            var next = Validate(changed);
            update.Require(CatalogueKeys.Members, members?.Revision ?? 0);
            if (changed.Left.Count > record.Left.Count)
            {
                update.Require(CatalogueKeys.Groups, groups?.Revision ?? 0);
                if (changedMap.WithoutLostWeights(next) is var weighted && weighted != map)
                    update.Put(CatalogueKeys.Groups, weighted.Write());
            }

            // A replacement looks for its predecessor among the latest former members. The highest number stays, so that it is not used again.
            var left = changed.Left.OrderBy(m => m.Number == next.HighestNumber).TakeLast(MaxLeft);
            changed = changed with { Version = record.Version + 1, Left = [.. left] };
            update.Put(CatalogueKeys.Members, changed.Write());
            return changed;
        }
    }

    private static Membership Validate(MembersRecord record)
    {
        try
        {
            return record.ToMembership();
        }
        catch (ArgumentException e)
        {
            throw new MembershipException(e.Message);
        }
    }

    private MembersRecord ToMembers(Stored<MembersRecord>? entry) => entry?.Record ?? MembersRecord.Of(link.Node.Runtime.Members);

    private GroupMap ToGroups(Stored<GroupMap>? entry) => entry?.Record ?? link.Node.Runtime.Groups;
}
