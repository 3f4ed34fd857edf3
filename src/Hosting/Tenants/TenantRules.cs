using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Tenants;

/// <summary>Checks the names and settings of tenants, and converts between settings and records.</summary>
internal static class TenantRules
{
    public static string CheckName(string name) =>
        RaftKvOptions.IsName(name) ? name : throw BadInput.Create($"A tenant's name has {RaftKvOptions.NameRule}.", nameof(name));

    /// <summary>True for the name of a tenant, and for that of a database in the catalogue: <see cref="TenantDatabase.NameOf"/>.</summary>
    public static bool IsTenantOrDatabase(string? name) => name?.Split(':') is [var tenant, var owner, var number]
        ? RaftKvOptions.IsName(tenant) && uint.TryParse(owner, NumberStyles.None, CultureInfo.InvariantCulture, out _)
            && int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out var database) && database is > 0 and < TenantDatabase.Count
        : RaftKvOptions.IsName(name);

    /// <summary>Returns the name if it can be that of a tenant or a database, as the list of moves has it.</summary>
    public static string CheckTenantOrDatabase(string name) => IsTenantOrDatabase(name) ? name : CheckName(name);

    /// <summary>Returns the name if a tenant with this name can be created and dropped.</summary>
    /// <exception cref="ArgumentException">The name is not allowed, or is that of the default tenant.</exception>
    public static string CheckNotDefault(string name) =>
        CheckName(name) != TenantRecord.Default
            ? name
            : throw BadInput.Create("The default tenant always exists: it can be neither created nor dropped.", nameof(name));

    public static TenantRecord Apply(TenantRecord record, TenantSettings settings)
    {
        var partitions = settings.PossiblePartitions;
        if (settings.MaxKeys is var keys && keys != 0 && keys < partitions
            || settings.MaxElements is var elements && elements != 0 && elements < partitions
            || settings.MaxBytes is var bytes && bytes != 0 && bytes < partitions)
            throw new ArgumentException(
                $"A quota must be 0 (no limit) or at least {partitions}, because {partitions} partitions share it evenly.", nameof(settings));
        if (record.Id == 0 && (settings.MaxBytes | settings.MaxKeys | settings.MaxValueBytes) != 0)
            throw new ArgumentException(
                "The default tenant has no quota of bytes or keys, and no limit on values: MaxBytes, MaxKeys and MaxValueBytes must be 0.",
                nameof(settings));
        if (record.Id == 0 && settings.MaxElements != 0)
            throw new ArgumentException("The default tenant has no quota of elements: MaxElements must be 0.", nameof(settings));
        return record with
        {
            MaxPartitionCount = settings.MaxPartitions,
            MaxBytes = settings.MaxBytes,
            MaxKeys = settings.MaxKeys,
            MaxElements = settings.MaxElements,
            MaxValueBytes = settings.MaxValueBytes,
            MaxOperationsPerSecond = settings.MaxOperationsPerSecond,
            MaxConnections = settings.MaxConnections,
            Weight = settings.Weight == TenantWeights.Default ? 0 : settings.Weight,
        };
    }

    public static TenantSettings SettingsOf(TenantRecord record) => new()
    {
        Partitions = Math.Max(record.Partitions.Count, record.TargetPartitionCount),
        MaxPartitions = record.MaxPartitionCount,
        MaxBytes = record.MaxBytes,
        MaxKeys = record.MaxKeys,
        MaxElements = record.MaxElements,
        MaxValueBytes = record.MaxValueBytes,
        MaxOperationsPerSecond = record.MaxOperationsPerSecond,
        MaxConnections = record.MaxConnections,
        Weight = record.Weight == 0 ? TenantWeights.Default : record.Weight,
    };

    public static TenantRecord WithLimitsOf(TenantRecord owner, TenantRecord database) =>
        database with { MaxBytes = owner.MaxBytes, MaxKeys = owner.MaxKeys, MaxElements = owner.MaxElements, MaxValueBytes = owner.MaxValueBytes };

    /// <summary>Returns the part of a quota that the other databases leave: at least 1, because 0 stands for no limit.</summary>
    public static long RemainderOf(long quota, long others) => quota == 0 ? 0 : Math.Max(1, quota - others);
}
