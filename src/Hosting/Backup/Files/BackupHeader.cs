using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Backup;

/// <summary>Header of a backup. Readers ignore fields that they do not know.</summary>
internal sealed record BackupHeader : CatalogueObject
{
    /// <summary>Bytes that <see cref="ExpectedBytes"/> counts for a record beside its key and value.</summary>
    public const int RecordOverhead = 20;

    /// <summary>Identifies the backup, also after its file was renamed or copied.</summary>
    public required Guid Id { get; init; }

    /// <summary>
    /// The backup that this one continues: it holds only the changes since then. Null for a full backup.
    /// </summary>
    public Guid? Previous { get; init; }

    /// <summary>The cluster whose data this is, in hexadecimal digits.</summary>
    public required string Cluster { get; init; }

    /// <summary>Tells an operator which cluster that is; null in backups of earlier programs.</summary>
    public BackupSource? Source { get; init; }

    /// <summary>Date of the cluster's last recovery from a survivor; null without one, and up to version 0.5.</summary>
    public DateTimeOffset? RecoveredAt { get; init; }

    /// <summary>The lives that this one continues, with its parent last; null without a recovery, and up to version 0.6.</summary>
    public IReadOnlyList<EndedLife>? EarlierLives { get; init; }

    /// <summary>The moment of the data, by the clock of the node that made the backup.</summary>
    public required DateTimeOffset Time { get; init; }

    /// <summary>
    /// The moment by the cluster's time, which only grows and which no single clock can change: the log time of the meta group. Null in backups
    /// of earlier programs.
    /// </summary>
    public DateTimeOffset? ClusterTime { get; init; }

    /// <summary>Log index of the cut in the meta group; 0 up to version 0.6.</summary>
    public ulong CutIndex { get; init; }

    /// <summary>Feature level that a program needs to understand the records.</summary>
    public required int Needs { get; init; }

    /// <summary>Name of the node whose archive the backup belongs to; null for a backup that an operator made.</summary>
    public string? Archive { get; init; }

    /// <summary>Approximate length of all records, for a progress display; 0 if it is not known.</summary>
    public long ExpectedBytes { get; init; }

    /// <summary>Time for which clients' writes waited, in milliseconds.</summary>
    public double PauseMs { get; init; }

    /// <summary>True if the backup contains chosen tenants only.</summary>
    public bool IsPartial { get; init; }

    /// <summary>Highest revision of all tenants, also of those that a partial backup lacks; 0 in backups of earlier programs.</summary>
    public ulong HighestRevision { get; init; }

    /// <summary>Groups that were given up, and whose partitions the backup lacks; null if it lacks none.</summary>
    public IReadOnlyList<uint>? LostGroups { get; init; }

    /// <summary>Key of the pieces; null if they are not encrypted.</summary>
    public BackupEncryption? Encryption { get; init; }

    /// <summary>Returns the highest revision of which the header or the backup's tenants tell.</summary>
    public ulong FindHighestRevision(IEnumerable<BackupTenant> tenants) =>
        tenants.SelectMany(static tenant => tenant.Partitions).Select(static partition => partition.Revision).Append(HighestRevision).Max();
}

/// <summary>How the pieces of a backup are encrypted. The master key alone opens them.</summary>
internal sealed record BackupEncryption : CatalogueObject
{
    /// <summary>Id of the master key, for messages.</summary>
    public required string MasterKey { get; init; }

    /// <summary>The backup's data key, encrypted with the master key. The backup's id is the associated data.</summary>
    public required byte[] Key { get; init; }

    /// <summary>Salt of the file's cipher.</summary>
    public required byte[] Salt { get; init; }

    /// <summary>Returns a new cipher, and its description for the header of backup <paramref name="id"/>.</summary>
    public static (FileCipher Cipher, BackupEncryption Description) Create(MasterKey master, Guid id)
    {
        var key = DataKey.Create();
        var salt = FileCipher.CreateSalt();
        return (key.CreateCipher(salt), new() { MasterKey = master.Id, Key = master.Encrypt(key, id.ToByteArray()), Salt = salt });
    }

    /// <summary>Returns the cipher of backup <paramref name="id"/>.</summary>
    /// <param name="master">The operator's key; null if there is none.</param>
    /// <param name="id">Id of the backup.</param>
    /// <param name="name">Name of the backup in the message.</param>
    /// <exception cref="MasterKeyException">The key is missing or wrong.</exception>
    public FileCipher Open(MasterKey? master, Guid id, string name)
    {
        if (master is null)
            throw new MasterKeyException($"{name} is encrypted with master key {MasterKey}, and no key was given");
        return master.TryDecrypt(Key, id.ToByteArray())?.CreateCipher(Salt) ?? throw new MasterKeyException(
            $"{name} is encrypted with master key {MasterKey}, and {master.Source} has {string.Join(" and ", master.Ids)}");
    }
}

/// <summary>A tenant, or one of its databases, at the moment of the backup.</summary>
internal sealed record BackupTenant : CatalogueObject
{
    /// <summary>Name as in the catalogue.</summary>
    public required string Name { get; init; }

    /// <summary>The tenant's record in the catalogue; null for a default tenant without settings.</summary>
    public JsonElement? Record { get; init; }

    public required IReadOnlyList<BackupPartition> Partitions { get; init; }

    /// <summary>Tokens of the tenant that have a name and a role. <see cref="Record"/> has the others.</summary>
    public IReadOnlyList<BackupToken>? Tokens { get; init; }

    /// <summary>Returns the tenant's settings; null for a default tenant without settings.</summary>
    /// <exception cref="JsonException">The record is not valid, or needs a later program.</exception>
    public TenantRecord? ReadRecord() =>
        Record is { } record ? TenantRecord.Read(JsonSerializer.SerializeToUtf8Bytes(record, BackupJson.Default.JsonElement)) : null;
}

/// <summary>A token at the moment of the backup, without its text.</summary>
internal sealed record BackupToken : CatalogueObject
{
    /// <summary>Hash of the token, as in the key of its record.</summary>
    public required string Hash { get; init; }

    /// <summary>The token's record in the catalogue.</summary>
    public required JsonElement Record { get; init; }

    /// <exception cref="JsonException">The record is not valid, or needs a later program.</exception>
    public TokenRecord ReadRecord() => TokenRecord.Read(JsonSerializer.SerializeToUtf8Bytes(Record, BackupJson.Default.JsonElement));
}

/// <summary>A partition at the moment of the backup.</summary>
internal sealed record BackupPartition : CatalogueObject
{
    [JsonIgnore(Condition = JsonIgnoreCondition.Never)]
    public required uint Number { get; init; }

    /// <summary>True if the partition has no records because its group was given up.</summary>
    public bool IsLost { get; init; }

    /// <summary>Highest revision that the partition has given.</summary>
    public ulong Revision { get; init; }

    /// <summary>The partition's log time. Expiry times of its records refer to it.</summary>
    public long LogTime { get; init; }

    /// <summary>Milliseconds by which the group's date is ahead of its log time.</summary>
    public long WallLead { get; init; }

    /// <summary>
    /// Number of keys that a restore of this moment has. It comes from the indexes of the cluster, and not from the records of the backup.
    /// </summary>
    public long Keys { get; init; }

    /// <summary>The same for the elements of large collections, including those to which no key refers.</summary>
    public long Elements { get; init; }

    /// <summary>Approximate bytes of these keys and elements with their values; 0 below feature level 6.</summary>
    public long Bytes { get; init; }

    /// <summary>Approximate memory of the index of the keys; 0 below feature level 7.</summary>
    public long KeyIndexBytes { get; init; }

    /// <summary>The same for the elements.</summary>
    public long ElementIndexBytes { get; init; }

    /// <summary>Sum of the <see cref="KeysDigest"/> of both, in hexadecimal digits; null in backups of earlier programs.</summary>
    public string? Digest { get; init; }

    /// <summary>The digest of the partition's keys; null if it is not known.</summary>
    [JsonIgnore]
    public KeysDigest? KeysDigest =>
        ulong.TryParse(Digest, NumberStyles.HexNumber, CultureInfo.InvariantCulture, out var sum) ? new(Keys, sum) { Elements = Elements } : null;

    /// <summary>The record of keys that are guarded by locks (<see cref="Engine.State.Locks.PartitionGuards"/>); null without guards.</summary>
    public byte[]? Guards { get; init; }
}

/// <summary>Totals of a backup, in its last piece.</summary>
internal sealed record BackupSummary : CatalogueObject
{
    /// <summary>Number of pieces before this one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.Never)]
    public required uint Pieces { get; init; }

    /// <summary>Totals in the order of the tenants.</summary>
    public required IReadOnlyList<TenantSummary> Tenants { get; init; }

    /// <summary>The first piece of each partition that has one. Null in backups of earlier programs, and in those of a single tenant.</summary>
    public IReadOnlyList<PiecePosition>? Index { get; init; }

    [JsonIgnore]
    public long Records => Tenants.Sum(t => t.Records);

    [JsonIgnore]
    public long Elements => Tenants.Sum(t => t.Elements);

    /// <summary>Bytes of keys and values.</summary>
    [JsonIgnore]
    public long Bytes => Tenants.Sum(t => t.Bytes);
}

/// <summary>Where a piece begins: the numbers of bytes and of pieces before it.</summary>
internal readonly record struct PiecePosition(uint Partition, long Offset, uint Ordinal);

/// <summary>Totals of a tenant's records in a backup. An increment counts only its own records.</summary>
internal sealed record TenantSummary : CatalogueObject
{
    public required string Name { get; init; }

    public long Records { get; init; }

    /// <summary>Number of the records that are elements of large collections.</summary>
    public long Elements { get; init; }

    /// <summary>Bytes of keys and values.</summary>
    public long Bytes { get; init; }

    /// <summary><see cref="Engine.State.Encoding.ContentDigest"/> in hexadecimal digits.</summary>
    public required string Digest { get; init; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(BackupHeader))]
[JsonSerializable(typeof(BackupTenant))]
[JsonSerializable(typeof(BackupSummary))]
[JsonSerializable(typeof(JsonElement))]
internal sealed partial class BackupJson : JsonSerializerContext;
