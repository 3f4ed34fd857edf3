using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Catalogue record of a tenant: the value of <see cref="KeyOf"/> in the meta group (group 0), as JSON. Immutable.
/// Invariant: a partition number is never used twice, so a tenant does not see keys of an earlier tenant with the
/// same name (TenantDirectoryTests).
/// </summary>
public sealed record TenantRecord : CatalogueObject
{
    /// <summary>Maximum number of partitions of a tenant.</summary>
    public const int MaxPartitions = 1024;

    /// <summary>
    /// Name of the default tenant. It always exists and cannot be created or dropped. Its keys are partition 0 of
    /// the first data group, whatever group its stored record names.
    /// </summary>
    public const string Default = "default";

    /// <summary>
    /// Number of the tenant's first partition at its creation. Distinguishes tenants that had the same name at
    /// different times. 0 for the default tenant.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.Never)]
    public required uint Id { get; init; }

    /// <summary>
    /// Where a restored tenant was created, as <c>CLUSTER/ID</c> with the cluster's number in backups. Null if it has no other past than its own.
    /// </summary>
    public string? Origin { get; init; }

    /// <summary>Number of restores that have replaced its data by that of another tenant, or by a backup from before such a restore.</summary>
    public int Takeovers { get; init; }

    /// <summary>
    /// Number of partitions at creation. Jump hash distributes keys over these; divisions do not change it.
    /// </summary>
    [JsonPropertyName("roots")]
    public required int InitialPartitionCount { get; init; }

    /// <summary>
    /// Partitions, 1 to <see cref="MaxPartitions"/>. The parts of an initial partition are adjacent, in the order of
    /// their hash bits.
    /// </summary>
    public required IReadOnlyList<TenantPartition> Partitions { get; init; }

    /// <summary>Requested number of partitions; 0 for no change. Partitions are divided until there are as many.</summary>
    [JsonPropertyName("wanted")]
    public int TargetPartitionCount { get; init; }

    /// <summary>True if the cluster itself has last set <see cref="TargetPartitionCount"/>.</summary>
    public bool IsTargetAutomatic { get; init; }

    /// <summary>Number of partitions up to which the cluster may split the tenant by itself; 0 if it must not.</summary>
    public int MaxPartitionCount { get; init; }

    /// <summary>Maximum bytes of keys and values in all partitions; 0 for no limit.</summary>
    public long MaxBytes { get; init; }

    /// <summary>Maximum number of keys in all partitions; 0 for no limit.</summary>
    public long MaxKeys { get; init; }

    /// <summary>Maximum number of records of large collections in all partitions; 0 for no limit. Set only from feature level 4 on.</summary>
    public long MaxElements { get; init; }

    /// <summary>Maximum length of a value; 0 for the node's limit only.</summary>
    public long MaxValueBytes { get; init; }

    /// <summary>Maximum operations per second on each node; 0 for no limit.</summary>
    public int MaxOperationsPerSecond { get; init; }

    /// <summary>Maximum connections to each node; 0 for no limit.</summary>
    public int MaxConnections { get; init; }

    /// <summary>Weight of the tenant when several tenants compete for a node; 0 for the default.</summary>
    public int Weight { get; init; }

    /// <summary>
    /// SHA-256 of each access token without a name and a role, in Base64. Tokens are long and random, so a slow hash would add no
    /// protection. Other tokens have a <see cref="TokenRecord"/>.
    /// </summary>
    public IReadOnlyList<string> TokenHashes { get; init; } = [];

    /// <summary>True if an operator has pinned a partition. The cluster then neither splits the tenant nor moves its databases.</summary>
    internal bool HasPin => Partitions.Any(p => p.IsPinned);

    /// <summary>Returns the default tenant as it is without a record in the catalogue.</summary>
    public static TenantRecord CreateDefault() =>
        new() { Id = 0, InitialPartitionCount = 1, Partitions = [new TenantPartition(0, PartitionRoute.Default.Group)] };

    /// <summary>Returns the record of the default tenant with its present route.</summary>
    public TenantRecord At(PartitionRoute route) => this with { Partitions = [new TenantPartition(route.Partition, route.Group)] };

    /// <summary>
    /// Returns the catalogue key of a tenant. The default tenant has its own key, which exists only if it has tokens
    /// or limits.
    /// </summary>
    public static byte[] KeyOf(string name) => Encoding.UTF8.GetBytes(name == Default ? "default-tenant" : "tenant/" + name);

    /// <exception cref="JsonException">The bytes are not a valid record.</exception>
    public static TenantRecord Read(ReadOnlySpan<byte> value) =>
        CatalogueJson.Read(value, TenantJson.Default.TenantRecord, "tenant's record") is var record
        && record.Partitions.Count is >= 1 and <= MaxPartitions && record.IsComplete
            ? record
            : throw new JsonException("The value is not a valid tenant's record.");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, TenantJson.Default.TenantRecord);

    /// <summary>Returns the stored hash of a token. Tokens are long and random, so SHA-256 without a salt suffices.</summary>
    public static string HashOf(ReadOnlySpan<byte> token) => Convert.ToBase64String(SHA256.HashData(token));

    /// <summary>True if a token gives access to the tenant.</summary>
    public bool IsValidToken(ReadOnlySpan<byte> token)
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        Span<byte> known = stackalloc byte[SHA256.HashSizeInBytes];
        SHA256.HashData(token, hash);
        var admits = false;
        foreach (var text in TokenHashes)
            admits |= Convert.TryFromBase64String(text, known, out var length) && length == known.Length
                && CryptographicOperations.FixedTimeEquals(hash, known);
        return admits;
    }

    /// <summary>Returns the index of a partition; -1 if the tenant does not have it.</summary>
    public int IndexOf(uint partition)
    {
        for (var i = 0; i < Partitions.Count; i++)
        {
            if (Partitions[i].Number == partition)
                return i;
        }

        return -1;
    }

    /// <summary>
    /// Returns the quota of one partition: an even share. Each partition checks only its own share, so a tenant with
    /// uneven keys can be refused early.
    /// </summary>
    public PartitionQuota QuotaOf(TenantPartition partition)
    {
        var parts = (long)InitialPartitionCount << partition.Divisions;
        var canBeSplit = Partitions.Count > 1 || TargetPartitionCount > 1 || MaxPartitionCount > 1;
        return new(Share(MaxBytes), Share(MaxKeys), MaxValueBytes, GuardsNeedTags: canBeSplit)
        {
            MaxElements = Share(MaxElements),
        };

        long Share(long quota) => (quota + parts - 1) / parts;
    }

    /// <summary>Returns the record with a partition replaced: by itself in another group, or by its halves.</summary>
    public TenantRecord With(int index, params ReadOnlySpan<TenantPartition> instead) =>
        this with { Partitions = [.. Partitions.Take(index), .. instead, .. Partitions.Skip(index + 1)] };

    // The parts of each initial partition must cover all of its keys.
    private bool IsComplete =>
        InitialPartitionCount >= 1
        && Partitions.All(p => p.Divisions is >= 0 and <= 10)
        && Partitions.Sum(p => 1024 >> p.Divisions) == 1024 * InitialPartitionCount;
}

/// <summary>JSON of the catalogue records, with generated code instead of reflection.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(TenantRecord))]
[JsonSerializable(typeof(TenantChange))]
[JsonSerializable(typeof(PartitionMoveRecord))]
[JsonSerializable(typeof(RestoreRecord))]
[JsonSerializable(typeof(TokenRecord))]
internal sealed partial class TenantJson : JsonSerializerContext;
