using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>Effect of a request that failed.</summary>
internal enum ProblemOutcome
{
    /// <summary>The request had no effect and never will have.</summary>
    Refused,

    /// <summary>The request may have taken effect, or still may.</summary>
    Unknown,
}

internal sealed class ProblemOutcomeConverter() : JsonStringEnumConverter<ProblemOutcome>(JsonNamingPolicy.KebabCaseLower);
