using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting;

/// <summary>The lives from which a recovered cluster descends, as JSON. Each <c>raftkv recover</c> ends one life and begins another.</summary>
/// <param name="Lives">The parent comes last.</param>
internal sealed record LivesRecord(IReadOnlyList<EndedLife> Lives) : CatalogueObject
{
    /// <summary>Each backup has the list. The backups of a life that has left it look like another branch.</summary>
    private const int MaxLives = 32;

    public static byte[] Key { get; } = "earlier-lives"u8.ToArray();

    public static LivesRecord Empty { get; } = new([]);

    public static LivesRecord Read(ReadOnlySpan<byte> value) => CatalogueJson.Read(value, LivesJson.Default.LivesRecord, "record of earlier lives");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, LivesJson.Default.LivesRecord);

    public LivesRecord WithLoss() => this with { Lives = [.. Lives.SkipLast(1), Lives[^1] with { LacksData = true }] };

    public LivesRecord EndAt(long logTime) =>
        this with { Lives = [.. Lives.SkipLast(1), Lives[^1] with { Until = DateTimeOffset.FromUnixTimeMilliseconds(logTime) }] };

    public LivesRecord With(EndedLife parent) => this with { Lives = [.. Lives.TakeLast(MaxLives - 1), parent] };
}

/// <summary>An earlier life of a cluster, as far as the recovered node had it.</summary>
/// <param name="Until">Log time up to which the node had all its groups. A backup with a later cluster time lies on another branch.</param>
/// <param name="Index">Its last index in the meta group. A copy that was started once has a late time, but lacks later entries.</param>
/// <param name="Id">The id that the cluster had in that life; null for its first life.</param>
/// <param name="LacksData">True if the node lacked partitions, or parts of a backup that its meta group had.</param>
internal sealed record EndedLife(DateTimeOffset Until, ulong Index, string? Id = null, bool LacksData = false) : CatalogueObject;

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(LivesRecord))]
internal sealed partial class LivesJson : JsonSerializerContext;
