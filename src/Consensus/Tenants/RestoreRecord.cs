using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Catalogue record of a restore that is under way: the value of <see cref="Key"/>, as JSON. The restoring node writes it before it creates
/// any partition, and again every few seconds. If it stops doing so, the leader of the meta group ends the restore. Immutable.
/// </summary>
/// <param name="Id">Number of the first reserved partition; unique.</param>
/// <param name="Tenants">Names of the tenants that appear when the restore is complete.</param>
/// <param name="Partitions">Partitions that receive records. No tenant has them yet, except partition 0 of the default tenant.</param>
public sealed record RestoreRecord(uint Id, IReadOnlyList<string> Tenants, IReadOnlyList<TenantPartition> Partitions) : CatalogueObject
{
    /// <summary>Feature level from which this record has its <see cref="Progress"/>, and backups have the sizes of their partitions.</summary>
    public const int ProgressLevel = 6;

    public static ReadOnlyMemory<byte> Prefix { get; } = Encoding.UTF8.GetBytes("restore/");

    /// <summary>True if the restore has failed. Its partitions must be removed.</summary>
    public bool IsCancelled { get; init; }

    /// <summary>
    /// True if the tenants have appeared: the entry that wrote this has also written their records. The default tenant may still have
    /// to be activated, and <see cref="Replaced"/> partitions to take their records.
    /// </summary>
    public bool IsCommitted { get; init; }

    /// <summary>Encoded command that activates the default tenant, once the restore is committed. Null if it is not restored.</summary>
    public byte[]? ActivateDefault { get; init; }

    /// <summary>Partitions of tenants that exist, whose data the restore replaces; null if there are none. Needs feature level 4.</summary>
    public IReadOnlyList<ReplacedPartition>? Replaced { get; init; }

    /// <summary>Catalogue revision of the record's first version, once a restore with <see cref="Replaced"/> partitions is committed.</summary>
    public ulong Order { get; init; }

    /// <summary>The progress at the last renewal, as a line that other nodes show to operators; null if it is not known.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Progress { get; init; }

    /// <summary>True if requests wait, or are about to, until the <see cref="Replaced"/> partitions have taken their records.</summary>
    [JsonIgnore]
    public bool IsSwitching => IsCommitted && Replaced is not null;

    public byte[] Key => [.. Prefix.Span, .. Encoding.UTF8.GetBytes(Id.ToString(CultureInfo.InvariantCulture))];

    /// <exception cref="JsonException">The bytes are not a valid record.</exception>
    public static RestoreRecord Read(ReadOnlySpan<byte> value) => CatalogueJson.Read(value, TenantJson.Default.RestoreRecord, "note of a restore");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, TenantJson.Default.RestoreRecord);
}
