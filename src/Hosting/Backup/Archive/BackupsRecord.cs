using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Backup;

/// <summary>Catalogue record of the cluster's archives and newest backups, as JSON. Times are log times of the meta group unless stated.</summary>
/// <param name="Archives">An entry for each node that has or had an archive. It outlives the node, so that the end of backups is noticed.</param>
/// <param name="Manual">The newest backup of all tenants outside an archive.</param>
internal sealed record BackupsRecord(IReadOnlyList<ArchiveEntry> Archives, RecordedPoint? Manual = null) : CatalogueObject
{
    public static readonly byte[] Key = "backups"u8.ToArray();

    /// <exception cref="JsonException">The value is not a valid record.</exception>
    public static BackupsRecord Read(ReadOnlySpan<byte> value) => CatalogueJson.Read(value, BackupsJson.Default.BackupsRecord, "record of backups");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, BackupsJson.Default.BackupsRecord);

    public ArchiveEntry? Find(string node) => Archives.FirstOrDefault(entry => entry.Node == node);

    /// <summary>Adds or replaces the entry of a node.</summary>
    public BackupsRecord With(ArchiveEntry entry) =>
        this with { Archives = [.. Archives.Where(other => other.Node != entry.Node).Append(entry).OrderBy(e => e.Node, StringComparer.Ordinal)] };

    public BackupsRecord Without(Func<ArchiveEntry, bool> isRemoved) => this with { Archives = [.. Archives.Where(entry => !isRemoved(entry))] };
}

/// <summary>The archive of one node.</summary>
/// <param name="Node">Name of the node.</param>
/// <param name="Since">Time at which the node first had an archive.</param>
internal sealed record ArchiveEntry(string Node, DateTimeOffset Since) : CatalogueObject
{
    /// <summary>The directory or URL. The same text can mean another disk on another node.</summary>
    public string? Place { get; init; }

    public TimeSpan Interval { get; init; }

    public TimeSpan Keep { get; init; }

    /// <summary>Id of the key that encrypts the backups; null for plain ones.</summary>
    public string? MasterKey { get; init; }

    /// <summary>False while the node stands by.</summary>
    public bool IsWriter { get; init; }

    /// <summary>True if the node has started without an archive since.</summary>
    public bool IsRetired { get; init; }

    /// <summary>True if the node's last attempt has failed.</summary>
    public bool IsFailing { get; init; }

    /// <summary>The writer's last file; null until its first backup is complete.</summary>
    public string? File { get; init; }

    /// <summary>Time from which a writer without a further file counts as stuck.</summary>
    public DateTimeOffset StuckAt { get; init; }

    /// <summary>The newest restore point that this node has written.</summary>
    public RecordedPoint? Newest { get; init; }

    /// <summary>See <see cref="ArchiveKeeper.Problem"/>.</summary>
    public string? Problem { get; init; }

    /// <summary>True if the node's backups are all older than its own time to keep.</summary>
    public bool HasExpired(DateTimeOffset now) => AgeAt(now) >= Keep;

    /// <summary>Returns the time since the node's newest restore point, or since it has had an archive without one.</summary>
    public TimeSpan AgeAt(DateTimeOffset now) => now - (Newest?.ClusterTime ?? Since);
}

/// <summary>The restore point of a stored backup.</summary>
/// <param name="Time">The wall time that a restore shows.</param>
/// <param name="ClusterTime">The log time, which gives order and age.</param>
internal sealed record RecordedPoint(DateTimeOffset Time, DateTimeOffset ClusterTime) : CatalogueObject
{
    public static RecordedPoint Of(BackupHeader header) => new(header.Time, header.ClusterTime ?? header.Time);

    public static RecordedPoint? NewestOf(params IEnumerable<RecordedPoint?> points) => points.MaxBy(point => point?.ClusterTime);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true)]
[JsonSerializable(typeof(BackupsRecord))]
internal sealed partial class BackupsJson : JsonSerializerContext;
