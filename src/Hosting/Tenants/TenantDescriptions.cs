using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Describes tenants with the usage that their groups report. Thread-safe.</summary>
internal sealed class TenantDescriptions(Catalogue catalogue, GroupRequests requests, NamedTokens namedTokens)
{
    /// <inheritdoc cref="TenantDirectory.ListAsync"/>
    public IAsyncEnumerable<TenantDescription> ListAsync(CancellationToken cancellationToken) =>
        new GuardedEnumerable<TenantDescription>(ListEachAsync(cancellationToken));

    /// <inheritdoc cref="TenantDirectory.DescribeAsync"/>
    public async Task<TenantDescription> DescribeAsync(string name, CancellationToken cancellationToken)
    {
        TenantRules.CheckName(name);
        var tokens = await namedTokens.CountByTenantAsync(cancellationToken).ConfigureAwait(false);
        if (name == TenantRecord.Default)
            return await DescribeDefaultAsync(tokens, cancellationToken).ConfigureAwait(false);
        var (record, _) = await catalogue.GetTenantAsync(name, cancellationToken).ConfigureAwait(false);
        return await DescribeWithDatabasesAsync(name, record, tokens, cancellationToken).ConfigureAwait(false)
            ?? throw new UnknownTenantException(name);
    }

    /// <summary>Describes some tenants at once, without those that do not exist.</summary>
    public async Task<List<TenantDescription>> DescribeManyAsync(IEnumerable<string> names, CancellationToken cancellationToken)
    {
        var tokens = await namedTokens.CountByTenantAsync(cancellationToken).ConfigureAwait(false);
        return [.. (await Task.WhenAll(names.Select(FindAsync)).ConfigureAwait(false)).OfType<TenantDescription>()];

        async Task<TenantDescription?> FindAsync(string name) =>
            name == TenantRecord.Default ? await DescribeDefaultAsync(tokens, cancellationToken).ConfigureAwait(false)
            : await catalogue.FindTenantAsync(name, cancellationToken).ConfigureAwait(false) is not { } record ? null
            : await DescribeWithDatabasesAsync(name, record, tokens, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the names of all tenants in their order, the default one first. It asks no data group.</summary>
    public async Task<List<string>> ListNamesAsync(CancellationToken cancellationToken) =>
    [
        TenantRecord.Default,
        .. await catalogue.ListTenantsAsync(cancellationToken).Select(e => e.Name).Where(name => !TenantDatabase.IsName(name))
            .ToListAsync(cancellationToken).ConfigureAwait(false),
    ];

    /// <summary>Returns a tenant's partitions in their order. An index changes when a partition before it is split. Numbers never change.</summary>
    public async Task<IReadOnlyList<TenantPartition>> ListPartitionsAsync(string name, CancellationToken cancellationToken) =>
        (await catalogue.GetTenantAsync(TenantRules.CheckTenantOrDatabase(name), cancellationToken).ConfigureAwait(false)).Record.Partitions;

    /// <summary>
    /// Returns the usage of the tenants in some groups, from this node's replicas. If each node asks for the groups that it leads, their
    /// sum is the usage in the cluster.
    /// </summary>
    public async Task<IReadOnlyList<TenantUsage>> ReadLocalUsageAsync(Func<uint, bool> isIncluded, CancellationToken cancellationToken)
    {
        var included = new List<(TenantUsage Quota, PartitionRoute Route)>();
        if (isIncluded(catalogue.Executor.DefaultRoute.Group))
            included.Add((new TenantUsage(TenantRecord.Default, 0, 0, 0, 0), catalogue.Executor.DefaultRoute));
        var tenants = catalogue.ScanAsync(CatalogueKeys.TenantPrefix, TenantRecord.Read, ReadConsistency.Stale, cancellationToken);
        await foreach (var entry in tenants.ConfigureAwait(false))
        {
            var name = entry.Name;
            var record = entry.Record;
            foreach (var partition in record.Partitions.Where(p => isIncluded(p.Group)))
            {
                // All databases of a tenant share the quota of its first one.
                var quota = TenantDatabase.IsName(name) ? default : record.QuotaOf(partition);
                var limits = new TenantUsage(TenantDatabase.TenantOf(name), 0, 0, quota.MaxKeys, quota.MaxBytes, MaxElements: quota.MaxElements);
                included.Add((limits, partition.Route));
            }
        }

        var found = new Dictionary<string, TenantUsage>(StringComparer.Ordinal);
        foreach (var some in included.Chunk(GroupRequests.AtATime))
        {
            var usages = await Task.WhenAll(some.Select(p => AddUsageAsync(p.Quota, p.Route, cancellationToken))).ConfigureAwait(false);
            foreach (var usage in usages)
                found[usage.Name] = found.TryGetValue(usage.Name, out var others) ? others + usage : usage;
        }

        return [.. found.Values];
    }

    private async IAsyncEnumerable<TenantDescription> ListEachAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var tokens = await namedTokens.CountByTenantAsync(cancellationToken).ConfigureAwait(false);
        yield return await DescribeDefaultAsync(tokens, cancellationToken).ConfigureAwait(false);
        await foreach (
            var entries in catalogue.ListTenantsAsync(cancellationToken)
                .Chunk(GroupRequests.AtATime).WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            var descriptions = entries.Where(e => !TenantDatabase.IsName(e.Name))
                .Select(e => DescribeWithDatabasesAsync(e.Name, e.Record, tokens, cancellationToken));
            var tenants = await Task.WhenAll(descriptions).ConfigureAwait(false);
            // The list leaves out tenants that were dropped meanwhile.
            foreach (var tenant in tenants.OfType<TenantDescription>())
                yield return tenant;
        }
    }

    private async Task<TenantDescription> DescribeDefaultAsync(IReadOnlyDictionary<uint, int> named, CancellationToken cancellationToken)
    {
        var route = catalogue.Executor.DefaultRoute;
        var usages = await requests.ReadRemainingUsageAsync([route], cancellationToken).ConfigureAwait(false);
        var (record, _) = await catalogue.GetTenantAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false);
        return await AddDatabasesAsync(
            new TenantDescription(
                TenantRecord.Default, TenantRules.SettingsOf(record), record.TokenHashes.Count + named.GetValueOrDefault(0u),
                usages.Sum(u => u.Keys), usages.Sum(u => u.Bytes), [route.Group])
            { Elements = usages.Sum(u => u.Elements), LostPartitions = 1 - usages.Length },
            0,
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Describes a tenant with the keys of all its databases; null if it was dropped meanwhile.</summary>
    private async Task<TenantDescription?> DescribeWithDatabasesAsync(
        string name, TenantRecord record, IReadOnlyDictionary<uint, int> namedTokens, CancellationToken cancellationToken) =>
        await TryDescribeAsync(name, record, cancellationToken).ConfigureAwait(false) is { } found
            && found with { Tokens = found.Tokens + namedTokens.GetValueOrDefault(record.Id) } is var description
            ? await AddDatabasesAsync(description, record.Id, cancellationToken).ConfigureAwait(false)
            : null;

    private async Task<TenantDescription> AddDatabasesAsync(TenantDescription tenant, uint id, CancellationToken cancellationToken)
    {
        await foreach (var database in catalogue.ListDatabasesAsync(id, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
        {
            if (await catalogue.FindTenantAsync(database.Name, cancellationToken).ConfigureAwait(false) is { } record
                && await TryDescribeAsync(database.Name, record, cancellationToken).ConfigureAwait(false) is { } found)
            {
                tenant = tenant with
                {
                    Keys = tenant.Keys + found.Keys,
                    Bytes = tenant.Bytes + found.Bytes,
                    Elements = tenant.Elements + found.Elements,
                    LostPartitions = tenant.LostPartitions + found.LostPartitions,
                };
            }
        }

        return tenant;
    }

    /// <summary>Describes a tenant without its databases; null if it was dropped meanwhile.</summary>
    private async Task<TenantDescription?> TryDescribeAsync(string name, TenantRecord record, CancellationToken cancellationToken)
    {
        List<PartitionRoute> stuck = [];
        for (var until = requests.Deadline; ;)
        {
            var routes = record.Partitions.Select(p => p.Route).Except(stuck);
            var usages = await requests.ReadRemainingUsageAsync(routes, cancellationToken).ConfigureAwait(false);
            if (usages.All(u => u.Status == ResultStatus.Ok))
                return new TenantDescription(
                    name,
                    TenantRules.SettingsOf(record),
                    record.TokenHashes.Count,
                    usages.Sum(u => u.Keys),
                    usages.Sum(u => u.Bytes),
                    [.. record.Partitions.Select(p => p.Group)])
                { Elements = usages.Sum(u => u.Elements), LostPartitions = record.Partitions.Count - usages.Length };
            if (catalogue.Executor.Now >= until)
                throw new UnavailableException(UnavailableCause.Maintenance,
                    $"A partition of tenant {name} did not answer within {catalogue.Timeout.TotalSeconds:0.#} s, "
                    + "because it moves or is being created.");
            // A partition has moved to another group, or the tenant was dropped.
            await catalogue.Clock.DelayAsync(Catalogue.PollInterval, cancellationToken).ConfigureAwait(false);
            if (await catalogue.ReadTenantAsync(name, cancellationToken).ConfigureAwait(false) is not { } entry
                || entry.Record is var now && now.Id != record.Id)
                return null;
            record = entry.Record;
            // No group serves a partition that was released to a group that is given up, until the old group takes it back.
            stuck = await catalogue.ListMovesAsync(cancellationToken).Select(e => e.Record)
                .Where(move => !move.IsDone && move.Receivers.Any(t => requests.IsGivenUp(t.Group)))
                .Select(move => move.Source).ToListAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<TenantUsage> AddUsageAsync(TenantUsage usage, PartitionRoute route, CancellationToken cancellationToken)
    {
        try
        {
            var answer = await requests.ReadUsageAsync(route, OperationKind.StaleRead, cancellationToken).ConfigureAwait(false);
            return answer.Status == ResultStatus.Ok ? usage with { Keys = answer.Keys, Bytes = answer.Bytes, Elements = answer.Elements } : usage;
        }
        catch (UnavailableException)
        {
            // A halted group does not hide the usage in other groups.
            return usage;
        }
    }
}
