namespace RaftKv.AspNetCore.Http;

/// <summary>Rights of the client that asks.</summary>
/// <param name="Name">Name of its token; null at a node that requires none.</param>
/// <param name="Role">administrator, read-write, read-only or metrics.</param>
/// <param name="Tenant">Tenant whose keys the token opens; null for all, or for none with the role metrics.</param>
/// <param name="ExpiresAt">Time from which the token is not valid; null for never.</param>
internal sealed record AccessDescription(string? Name, string Role, string? Tenant, DateTimeOffset? ExpiresAt);
