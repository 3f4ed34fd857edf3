using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>Names an index of a tenant's record set.</summary>
public sealed class TenantIndex
{
    /// <summary>Name of the tenant.</summary>
    public string Tenant { get; init; } = "";

    /// <summary>Prefix of the records.</summary>
    public string Prefix { get; init; } = "";

    /// <summary>Name of the index.</summary>
    public string Name { get; init; } = "";

    /// <summary>Returns the three names in words, without unprintable characters.</summary>
    public override string ToString() => PrintableText.Of($"index {Name} of the records '{Prefix}' in tenant {Tenant}");
}
