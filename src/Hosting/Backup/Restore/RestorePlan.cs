using System.Globalization;
using System.Text.Json;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Chooses the tenants of a backup that are restored, and their names and settings in the cluster.</summary>
internal static class RestorePlan
{
    /// <summary>Returns the tenants to restore, each with its source. A tenant comes with all of its databases.</summary>
    /// <exception cref="RestoreException">The backup has no such tenant, or a tenant does not fit.</exception>
    public static IReadOnlyList<(BackupTenant Source, RestoredTenant Target)> Create(IReadOnlyList<BackupTenant> backup, RestoreOptions options)
    {
        backup = WithoutDropped(backup);
        var known = backup.Select(t => TenantDatabase.TenantOf(t.Name)).Distinct(StringComparer.Ordinal).ToList();
        foreach (var name in options.Tenants)
        {
            if (!known.Contains(name))
                throw new RestoreException($"The backup has no tenant {name}. It has {Listed(known)}.");
        }

        if (options.As is not null && options.Tenants.Count != 1)
            throw new RestoreException("Another name needs exactly one tenant that gets it.");
        if (options.As is { } other && !RaftKvOptions.IsName(other))
            throw new RestoreException($"A tenant's name has {RaftKvOptions.NameRule}.");
        return
        [
            .. backup.Where(t => options.Tenants.Count == 0 || options.Tenants.Contains(TenantDatabase.TenantOf(t.Name)))
                .Select(t => (t, TargetOf(t, options.As ?? TenantDatabase.TenantOf(t.Name)))),
        ];
    }

    /// <summary>
    /// Returns the tenants of a backup without the databases of dropped ones. Earlier programs wrote those if the backup was made during the
    /// drop.
    /// </summary>
    /// <exception cref="RestoreException">A tenant with databases has an unreadable record.</exception>
    public static IReadOnlyList<BackupTenant> WithoutDropped(IReadOnlyList<BackupTenant> backup) =>
    [
        .. backup.Where(t => TenantDatabase.HasOwner(
            t.Name, name => backup.FirstOrDefault(o => o.Name == name) is { } owner ? RecordOf(owner)?.Id : null)),
    ];

    /// <summary>
    /// Returns the guards of each new partition. A guard belongs to the partition of its lock. The halves of a divided partition may have
    /// copies, which can be out of date. The guard of a record set belongs to all partitions.
    /// </summary>
    /// <exception cref="RestoreException">The guards of several partitions do not fit into one.</exception>
    public static PartitionGuards[] GuardsOf(BackupTenant source, TenantMap target)
    {
        var (from, guards) = (RecordOf(source) is { } record ? new TenantMap(record) : null, new PartitionGuards[target.Record.Partitions.Count]);
        Array.Fill(guards, PartitionGuards.None);
        for (var i = 0; i < source.Partitions.Count; i++)
        {
            if (!PartitionGuards.TryRead(source.Partitions[i].Guards ?? [], out var stored))
                throw new RestoreException($"The guards of tenant {source.Name} in the backup are damaged.");
            foreach (var prefix in stored.Sets.Where(prefix => !guards[0].HasSet(prefix)))
                guards = Array.ConvertAll(guards, each => each.WithSet(prefix, isGuarded: true));
            foreach (var guard in stored.All)
            {
                var hash = KeyPartitioner.HashOf(guard.Lock);
                if (from is not null && from.IndexOf(hash) != i)
                    continue;
                if (guards.Length > 1 && !KeyPartitioner.AreColocated(guard.Prefix, guard.Lock))
                    throw new RestoreException(
                        $"In the backup, tenant {source.Name} has a guard of '{PrintableText.OfKey(guard.Prefix)}' without the {{tag}} of its lock, "
                        + $"which needs a single partition. The tenant has {guards.Length} now: restore it under another name, "
                        + "or back it up and drop it first. Nothing was restored.");
                ref var into = ref guards[target.IndexOf(hash)];
                into = into.With(guard.Prefix, guard.Lock);
            }
        }

        return guards;
    }

    /// <summary>Returns the kind that needs the highest feature level among some <see cref="TransferredRecords"/>, and that level.</summary>
    /// <remarks>The header of a queue does not show whether its messages have dates, so the level of the backup decides.</remarks>
    public static (ValueKind Kind, int Level) FindNewestKind(ReadOnlySpan<byte> records, int backupLevel)
    {
        var (newest, postLevel) = (ValueKind.Bytes, FeatureLevel.Of(CommandKind.QueuePost));
        for (var read = new TransferredRecords(records); read.MoveNext();)
        {
            if (backupLevel >= postLevel && (read.Header.Kind == ValueKind.Queue || QueuePostCommand.IsParcel(read.Key)))
                return (ValueKind.Queue, postLevel);
            newest = ValueKindTable.LevelOf(read.Header.Kind) > ValueKindTable.LevelOf(newest) ? read.Header.Kind : newest;
        }

        return (newest, ValueKindTable.LevelOf(newest));
    }

    /// <summary>Names the data of a kind above the first feature level.</summary>
    public static string Describe(ValueKind kind) => kind switch
    {
        ValueKind.Run => "large lists or streams in a newer format",
        ValueKind.Queue => "queues in a newer format",
        _ => "collections such as hashes",
    };

    /// <summary>Describes settings of a tenant that the cluster does not have in the same way.</summary>
    public static IEnumerable<string> FindMisfits(BackupTenant source, RestoredTenant target, int groups)
    {
        if (target.Database != 0)
            yield break;
        if (target.Replaced is { } present)
        {
            if (LimitsOf(present) != LimitsOf(target.Record))
                yield return $"Tenant {target.Name} keeps its present quotas and weight, which differ from those in the backup.";
            yield break;
        }

        if (target.IsDefault && RecordOf(source) is { } record && (record.MaxBytes | record.MaxKeys | record.MaxElements | record.MaxValueBytes) != 0)
            yield return $"The default tenant can have no quota, so that of tenant {source.Name} was left out.";
        if (target.Record.Partitions.Count is var partitions && partitions > groups)
            yield return $"Tenant {target.Name} has {partitions} partitions, and the cluster {groups} {(groups == 1 ? "group" : "groups")}: "
                + "some groups have several of them.";
    }

    /// <summary>Names every token that a restore has brought back, and describes those that it has not.</summary>
    /// <param name="restored">The tenants with the tokens that the commit was to write.</param>
    /// <param name="leftOut">Tokens whose names or texts other tokens of the cluster have.</param>
    /// <param name="withheld">Tenants that got another name and no tokens, with those of the backup.</param>
    public static IEnumerable<string> DescribeTokens(
        IEnumerable<RestoredTenant> restored, IReadOnlyList<string> leftOut, IEnumerable<RestoredTenant> withheld)
    {
        foreach (var tenant in restored)
        {
            if (tenant.TokenNames.Except(leftOut).Order(StringComparer.Ordinal).ToList() is [_, ..] names)
                yield return $"Tenant {tenant.Name} has these access tokens of the backup, also any removed since: {string.Join(", ", names)}.";
        }

        foreach (var tenant in withheld.Where(static tenant => tenant.TokenNames.Any()))
        {
            yield return $"Tenant {tenant.Name} got no access tokens of the backup, because it has another name. Create new ones, or restore it "
                + "with --copy-tokens (RestoreOptions.CopyTokens, or copyTokens=true over HTTP).";
        }

        if (leftOut.Count > 0)
            yield return $"Tokens whose names or texts are in use were left out: {Listed(leftOut)}.";
    }

    private static (long, long, long, long, int, int, int) LimitsOf(TenantRecord record) =>
        (record.MaxBytes, record.MaxKeys, record.MaxElements, record.MaxValueBytes, record.MaxOperationsPerSecond, record.MaxConnections,
            record.Weight);

    private static TenantRecord? RecordOf(BackupTenant tenant) => Read(tenant, static t => t.ReadRecord());

    private static T Read<T>(BackupTenant tenant, Func<BackupTenant, T> read)
    {
        try
        {
            return read(tenant);
        }
        catch (JsonException e)
        {
            throw new RestoreException($"Tenant {tenant.Name} cannot be restored. {e.Message}");
        }
    }

    private static RestoredTenant TargetOf(BackupTenant source, string name)
    {
        var database = TenantDatabase.IsName(source.Name) ? int.Parse(source.Name.Split(':')[2], CultureInfo.InvariantCulture) : 0;
        var isDefault = name == TenantRecord.Default && database == 0;
        var record = RecordOf(source) ?? new TenantRecord { Id = 0, InitialPartitionCount = 1, Partitions = [new TenantPartition(0, 0)] };
        // The default tenant has one partition and no quota.
        return new RestoredTenant(
            name,
            database,
            name == TenantRecord.Default
                ? record with
                {
                    MaxBytes = 0,
                    MaxKeys = 0,
                    MaxElements = 0,
                    MaxValueBytes = 0,
                    MaxPartitionCount = 0,
                    InitialPartitionCount = isDefault ? 1 : record.InitialPartitionCount,
                    Partitions = isDefault ? [new TenantPartition(0, 0)] : record.Partitions,
                    TargetPartitionCount = isDefault ? 0 : record.TargetPartitionCount,
                }
                : record,
            HasSettings: source.Record is not null)
        {
            Saved = [.. source.Partitions.Zip(record.Partitions, static (data, place) => new SavedPartition(data, place))],
            Tokens = Read(source, static s => (s.Tokens ?? []).Select(t => new HashedToken(t.Hash, t.ReadRecord())).ToList()),
        };
    }

    private static string Listed(IReadOnlyList<string> names) =>
        names.Count <= 10 ? string.Join(", ", names) : $"{string.Join(", ", names.Take(10))} and {names.Count - 10} more";
}
