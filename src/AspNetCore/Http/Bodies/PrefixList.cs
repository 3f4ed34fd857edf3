using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>A page of the prefixes of a tenant's keys.</summary>
/// <param name="Prefixes">Prefixes in byte order.</param>
/// <param name="Next">Value of <c>after</c> for the next page; null for the last page.</param>
internal sealed record PrefixList(
    IReadOnlyList<PrefixDescription> Prefixes, [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Next = null);

/// <summary>The beginning of some keys.</summary>
/// <param name="Prefix">The whole prefix, with its separator.</param>
/// <param name="Keys">Number of its keys, at most 100.</param>
/// <param name="HasMoreKeys">True if it has more keys than were counted.</param>
internal sealed record PrefixDescription(string Prefix, int Keys, bool HasMoreKeys);
