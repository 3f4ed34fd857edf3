namespace RaftKv.Hosting.Tenants;

/// <summary>The tenant exists already. Nothing was changed.</summary>
public sealed class TenantExistsException : RaftKvException
{
    /// <summary>Creates the exception for a name.</summary>
    public TenantExistsException(string name)
        : this(name, "")
    {
    }

    internal TenantExistsException(string name, string advice)
        : base($"There is a tenant {name} already; nothing was changed. {advice}".TrimEnd())
    {
    }
}

/// <summary>The tenant does not exist. Nothing was changed.</summary>
public sealed class UnknownTenantException : UnavailableException
{
    /// <summary>Creates the exception for a name.</summary>
    public UnknownTenantException(string name)
        : base(UnavailableCause.UnknownTenant, $"There is no tenant {name}.")
    {
    }

    private UnknownTenantException(string sentence, bool isWhole)
        : base(UnavailableCause.UnknownTenant, sentence)
    {
    }

    /// <summary>True if a scope of services has no tenant. That is a defect of the application, which no waiting mends.</summary>
    internal bool IsOfScope { get; private init; }

    internal static UnknownTenantException OfScope(string reason) => new($"This scope has no tenant: {reason}.", isWhole: true) { IsOfScope = true };

    /// <summary>Creates the exception with a reason from the router.</summary>
    internal static UnknownTenantException Because(string reason) => new($"{char.ToUpperInvariant(reason[0])}{reason[1..]}.", isWhole: true);
}
