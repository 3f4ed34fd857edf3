namespace RaftKv.AspNetCore.Http;

/// <summary>Response to POST /v1/cluster/upgrade.</summary>
internal sealed record UpgradeResponse(int FeatureLevel);
