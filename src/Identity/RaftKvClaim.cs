using System.Security.Claims;

namespace RaftKv.Identity;

/// <summary>A stored claim of a user or a role. It has no issuer or value type.</summary>
public sealed class RaftKvClaim
{
    /// <summary>Type of the claim.</summary>
    public required string Type { get; init; }

    /// <summary>Value of the claim.</summary>
    public required string Value { get; init; }

    internal static RaftKvClaim Of(Claim claim) => new() { Type = claim.Type, Value = claim.Value };

    internal Claim ToClaim() => new(Type, Value);

    internal bool Matches(Claim claim) => Type == claim.Type && Value == claim.Value;
}
