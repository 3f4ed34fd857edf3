namespace RaftKv.AspNetCore.Http;

/// <summary>A new token, which is returned only once.</summary>
internal sealed record TenantToken(string Token);
