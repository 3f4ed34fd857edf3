using RaftKv.Engine.Encryption;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Server.Cli;

/// <summary>The groups that are given up, their tenants, and the restore point of each tenant.</summary>
internal sealed record LossPlan(List<uint> Groups, List<LostTenant> Tenants)
{
    /// <summary>Reads the state of the cluster. The tenants have no restore points yet.</summary>
    /// <exception cref="CommandLineException">It is not certain yet which partitions are lost.</exception>
    public static async Task<(LossPlan Plan, TenantOrigins Origins)> ReadAsync(string endpoint)
    {
        List<uint> groups = [.. (await GetAsync<List<GroupSummary>>("/v1/groups")).Where(g => g.IsGivenUp).Select(g => g.Id)];
        // A partition that was on its way to or from such a group can be whole in the other one.
        if ((await GetAsync<List<PartitionMoveDescription>>("/v1/moves")).Exists(m => m.Halves.Append(m.From).Append(m.To).Any(groups.Contains)))
            throw new CommandLineException(ExitCode.Failed, "moves of the lost groups are still being ended; repeat the command in a moment");
        var origins = await GetAsync<TenantOrigins>("/v1/tenant-origins");
        var ids = origins.Tenants.ToDictionary(t => t.Name, t => t.Id);
        var tenants = (await GetAsync<List<TenantDescription>>("/v1/tenants")).Where(t => t.LostPartitions > 0);
        return (new(groups, [.. tenants.Select(t => new LostTenant(t.Name, ids.GetValueOrDefault(t.Name), t.LostPartitions, t.Keys))]), origins);

        async Task<T> GetAsync<T>(string path) =>
            NodeClient.Read<T>(endpoint, await NodeClient.SendAsync(endpoint, HttpMethod.Get, path, null, default));
    }

    /// <summary>Gives each tenant the last restore point up to a time that has all its keys.</summary>
    /// <exception cref="IOException">The backups cannot be read, or none fits.</exception>
    public async Task<LossPlan> WithBackupsAsync(
        BackupDirectory directory, TenantOrigins origins, string? cluster, DateTimeOffset? until, MasterKey? master)
    {
        if (cluster is null && directory.Moments.Count > 0)
        {
            cluster = directory.Moments.Any(m => m.Header.Cluster == origins.Cluster) ? origins.Cluster
                : throw new BackupChoiceException($"{directory.Path} has only backups of other clusters; to take one, name it with --from-cluster");
        }

        var wanted = new RestoreOptions { Tenants = [.. Tenants.Select(t => t.Name)], At = until, FromCluster = cluster };
        var points = new Dictionary<string, BackupHeader>();
        foreach (var (header, saved) in await new BackupChoice(directory, wanted, "--at", "--from-cluster").FindLastWholeAsync(master, default))
        {
            // The backup's tenant of the same name can be another customer.
            var namesakes = origins.FindNamesakes(RestorePlan.Create(saved, new()).Select(p => p.Target), header.Cluster, new());
            foreach (var name in ChosenBackup.NamesOf(saved).Except(namesakes.Names))
                points[name] = header;
        }

        return this with { Tenants = Tenants.ConvertAll(t => t with { Point = points.GetValueOrDefault(t.Name) }) };
    }

    /// <summary>True if both plans are about the same groups and the same tenants, and not about later ones of their names.</summary>
    public bool HasLossOf(LossPlan other) =>
        Groups.SequenceEqual(other.Groups) && Tenants.Select(t => (t.Name, t.Id)).SequenceEqual(other.Tenants.Select(t => (t.Name, t.Id)));
}

/// <summary>A tenant with partitions in groups that are given up.</summary>
internal sealed record LostTenant(string Name, uint Id, int LostPartitions, long RemainingKeys)
{
    /// <summary>The backup to which it is rolled back; null if none fits.</summary>
    public BackupHeader? Point { get; init; }
}
