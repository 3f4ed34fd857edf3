using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Indexes;

/// <summary>The indexes of the members' programs, in the catalogue, as JSON. Missing until a member declares an index or finds one.</summary>
internal sealed record DeclarationsRecord(IReadOnlyList<MemberIndexes> Members) : CatalogueObject
{
    public static byte[] Key { get; } = "declared-indexes"u8.ToArray();

    public static DeclarationsRecord Empty { get; } = new([]);

    public static DeclarationsRecord Read(ReadOnlySpan<byte> value) =>
        CatalogueJson.Read(value, DeclarationsJson.Default.DeclarationsRecord, "record of the declared indexes");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, DeclarationsJson.Default.DeclarationsRecord);

    /// <summary>True if the record has these lists for their member. A member with two empty lists needs no entry.</summary>
    public bool Has(MemberIndexes member) => Members.FirstOrDefault(other => other.Number == member.Number) is { } stored
        ? stored.Used.SequenceEqual(member.Used) && stored.Undeclared.SequenceEqual(member.Undeclared)
        : member.Used.Count == 0 && member.Undeclared.Count == 0;
}

/// <summary>The indexes of one member.</summary>
/// <param name="Number">Number of the member.</param>
/// <param name="Used">The indexes that its program declares, or has added to a declared set. They have no tenant.</param>
/// <param name="Undeclared">The first stored indexes of its declared sets that no running member uses.</param>
internal sealed record MemberIndexes(ulong Number, IReadOnlyList<RecordedIndex> Used, IReadOnlyList<RecordedIndex> Undeclared) : CatalogueObject;

/// <summary>An index of one tenant, or of any for null.</summary>
internal sealed record RecordedIndex(string Prefix, string Name, string? Tenant = null) : CatalogueObject;

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(DeclarationsRecord))]
internal sealed partial class DeclarationsJson : JsonSerializerContext;
