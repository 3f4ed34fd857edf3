using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>Reads and changes the <see cref="MembersRecord"/> in the catalogue. Thread-safe.</summary>
/// <remarks>
/// Invariant: the entry that takes a member out of the cluster requires the members and the groups from which it was decided:
/// <c>ReplacementTests</c>.
/// </remarks>
internal sealed class MemberRecords(Tenant catalogue, NodeLink link)
{
    /// <summary>Maximum number of former members in the record, which keeps it short.</summary>
    private const int MaxLeft = 100;

    public async Task<MembersRecord> ReadAsync(CancellationToken cancellationToken) =>
        ToMembers(await catalogue.GetAsync(CatalogueKeys.Members, cancellationToken: cancellationToken).ConfigureAwait(false));

    public async Task<GroupMap> ReadGroupsAsync(CancellationToken cancellationToken) =>
        ToGroups(await catalogue.GetAsync(CatalogueKeys.Groups, cancellationToken: cancellationToken).ConfigureAwait(false));

    /// <summary>
    /// Returns the members from this node's replica of the catalogue, which can be slightly behind. Null while they are
    /// the founders.
    /// </summary>
    public async Task<MembersRecord?> ReadLocalAsync(CancellationToken cancellationToken) =>
        await catalogue.GetAsync(
            CatalogueKeys.Members, new ReadOptions { Consistency = ReadConsistency.Stale }, cancellationToken).ConfigureAwait(false) is { } entry
            ? entry.Read(MembersRecord.Read)
            : null;

    public Task<MembersRecord> SetAddressAsync(ulong member, string address, CancellationToken cancellationToken) => ChangeAsync(
        now => now with { Members = [.. now.Members.Select(m => m.Number == member ? m with { Address = address } : m)] }, cancellationToken);

    /// <summary>Changes the members. Repeats the change if they were changed concurrently. Writes nothing if the result is the same object.</summary>
    public Task<MembersRecord> ChangeAsync(Func<MembersRecord, MembersRecord> change, CancellationToken cancellationToken) =>
        ChangeAsync((record, _) => Task.FromResult(change(record)), cancellationToken);

    /// <summary>Like the other overload. A change that takes a member out is also repeated if the groups were changed concurrently.</summary>
    public async Task<MembersRecord> ChangeAsync(Func<MembersRecord, GroupMap, Task<MembersRecord>> change, CancellationToken cancellationToken)
    {
        while (true)
        {
            var members = await catalogue.GetAsync(CatalogueKeys.Members, cancellationToken: cancellationToken).ConfigureAwait(false);
            var groups = await catalogue.GetAsync(CatalogueKeys.Groups, cancellationToken: cancellationToken).ConfigureAwait(false);
            var record = ToMembers(members);
            var changed = await change(record, ToGroups(groups)).ConfigureAwait(false);
            if (ReferenceEquals(changed, record))
                return record;
            using var batch = catalogue.CreateBatch().Require(CatalogueKeys.Members, members?.Revision ?? 0);
            if (changed.Left.Count > record.Left.Count)
                batch.Require(CatalogueKeys.Groups, groups?.Revision ?? 0);
            changed = changed with { Version = record.Version + 1, Left = [.. changed.Left.OrderBy(m => m.Number).TakeLast(MaxLeft)] };
            try
            {
                changed.ToMembership();
            }
            catch (ArgumentException e)
            {
                throw new MembershipException(e.Message);
            }

            batch.Put(CatalogueKeys.Members, changed.Write());
            if ((await catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded)
                return changed;
        }
    }

    private MembersRecord ToMembers(Entry? entry) => entry?.Read(MembersRecord.Read) ?? MembersRecord.Of(link.Node.Runtime.Members);

    private GroupMap ToGroups(Entry? entry) => entry?.Read(GroupMap.Read) ?? link.Node.Runtime.Groups;
}
