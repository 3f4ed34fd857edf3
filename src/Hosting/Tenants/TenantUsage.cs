namespace RaftKv.Hosting.Tenants;

/// <summary>Usage of a tenant in some groups, and the part of its quotas that belongs to these groups; 0 for no quota.</summary>
internal readonly record struct TenantUsage(string Name, long Keys, long Bytes, long MaxKeys, long MaxBytes, long Elements = 0, long MaxElements = 0)
{
    /// <summary>The greatest part of a quota that is used: 1 for a tenant that has reached one.</summary>
    public double UsedPart => Math.Max(PartOf(Keys, MaxKeys), Math.Max(PartOf(Bytes, MaxBytes), PartOf(Elements, MaxElements)));

    public static TenantUsage operator +(TenantUsage a, TenantUsage b) =>
        new(a.Name, a.Keys + b.Keys, a.Bytes + b.Bytes, a.MaxKeys + b.MaxKeys, a.MaxBytes + b.MaxBytes, a.Elements + b.Elements,
            a.MaxElements + b.MaxElements);

    private static double PartOf(long used, long quota) => quota == 0 ? 0 : (double)used / quota;
}
