using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Indexes;

/// <summary>
/// Announces in the catalogue which indexes this node's program uses, and which stored ones no running member uses. It also reads the lists of
/// the other members, so that a description of the cluster needs no request.
/// </summary>
/// <remarks>Invariant: an index is named only while its tenant has it, and no running member declares it (<c>UndeclaredIndexTests</c>).</remarks>
internal sealed class DeclarationsKeeper(UndeclaredIndexes indexes, OpenNode node, Catalogue catalogue) : IKeeper
{
    public const int MaxNamed = 20;

    /// <summary>Limits the record if a program draws the names of its added indexes.</summary>
    private const int MaxUsed = 1_000;

    /// <summary>From this feature level on, all members announce their indexes.</summary>
    private const int Level = 7;

    private volatile List<TenantIndex>? _undeclared;

    // As of the last successful run.
    private long _version = -1;
    private ulong[] _running = [];
    private RecordedIndex[] _used = [];

    /// <summary>The value of <c>ClusterDescription.UndeclaredIndexes</c>. Thread-safe.</summary>
    public IReadOnlyList<TenantIndex>? Undeclared => _undeclared;

    private ulong Self => node.Directory.Identity.Number;

    public bool IsDue(KeeperRound round) => node.Own.Current.IsFinal && node.Runtime.FeatureLevel >= Level
        && (round.HasCatalogueChanged || indexes.Version != _version || !ListRunning().SequenceEqual(_running));

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var (version, running) = (indexes.Version, ListRunning().ToArray());
        var used = version == _version ? _used
            : indexes.ListUsed().Take(MaxUsed).Select(static index => new RecordedIndex(index.Prefix, index.Name)).ToArray();
        var (record, _) = await ReadAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        var usedElsewhere = record.Members.Where(m => m.Number != Self && running.AsSpan().Contains(m.Number))
            .SelectMany(static m => m.Used).Select(static index => (index.Prefix, index.Name)).ToHashSet();
        var own = new MemberIndexes(Self, used, await FindAsync(usedElsewhere, cancellationToken).ConfigureAwait(false));
        if (!record.Has(own))
            record = await AnnounceAsync(own, cancellationToken).ConfigureAwait(false);
        var named = record.Members.Where(m => running.AsSpan().Contains(m.Number)).SelectMany(static m => m.Undeclared)
            .DistinctBy(static index => (index.Tenant, index.Prefix, index.Name))
            .OrderBy(static index => index.Tenant, StringComparer.Ordinal).Take(MaxNamed)
            .Select(static index => new TenantIndex { Tenant = index.Tenant ?? "", Prefix = index.Prefix, Name = index.Name }).ToList();
        _undeclared = named.Count == 0 ? null : named;
        (_version, _running, _used) = (version, running, used);
    }

    private IEnumerable<ulong> ListRunning() => node.Runtime.Members.Members.Select(static m => m.Number).Where(node.Runtime.IsConnected);

    /// <summary>Returns the first undeclared indexes of this node that no other member uses.</summary>
    private async Task<List<RecordedIndex>> FindAsync(HashSet<(string Prefix, string Name)> usedElsewhere, CancellationToken cancellationToken)
    {
        var found = new List<RecordedIndex>();
        var candidates = indexes.List().Where(index => !usedElsewhere.Contains((index.Set.Keys.Prefix, index.Name)))
            .OrderBy(static index => index.Seen.Key, StringComparer.Ordinal);
        foreach (var candidate in candidates.TakeWhile(_ => found.Count < MaxNamed))
        {
            if (await ExistsAsync(candidate.Seen.Key, cancellationToken).ConfigureAwait(false))
                found.Add(new(candidate.Set.Keys.Prefix, candidate.Name, candidate.Seen.Key));
            else
                candidate.ForgetTenant();
        }

        return found;
    }

    /// <summary>This node's replica of the catalogue can still lack a new tenant.</summary>
    private async Task<bool> ExistsAsync(string tenant, CancellationToken cancellationToken) => tenant == TenantRecord.Default
        || await catalogue.ReadLocalRecordAsync(tenant, cancellationToken).ConfigureAwait(false) is not null
        || await catalogue.FindTenantAsync(tenant, cancellationToken).ConfigureAwait(false) is not null;

    private async Task<DeclarationsRecord> AnnounceAsync(MemberIndexes own, CancellationToken cancellationToken)
    {
        return (await catalogue.UpdateAsync<DeclarationsRecord>(PrepareAsync, cancellationToken).ConfigureAwait(false)).Value;

        async Task<DeclarationsRecord> PrepareAsync(CatalogueUpdate update)
        {
            var (record, revision) = await ReadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
            if (record.Has(own))
                return record;
            // Former members need no entry. One that has just joined, and is not known here yet, announces its indexes again.
            var others = record.Members.Where(m => m.Number != own.Number && node.Runtime.Members.Find(m.Number) is not null);
            var changed = record with { Members = [.. others.Append(own).OrderBy(static m => m.Number)] };
            update.Require(DeclarationsRecord.Key, revision).Put(DeclarationsRecord.Key, changed.Write());
            return changed;
        }
    }

    private async Task<(DeclarationsRecord Record, ulong Revision)> ReadAsync(ReadConsistency consistency, CancellationToken cancellationToken) =>
        await catalogue.ReadAsync(DeclarationsRecord.Key, DeclarationsRecord.Read, consistency, cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Record, entry.Revision)
            : (DeclarationsRecord.Empty, 0);
}
