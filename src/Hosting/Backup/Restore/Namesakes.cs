namespace RaftKv.Hosting.Backup;

/// <summary>Names that belong to other tenants in the cluster than in a backup.</summary>
/// <param name="Names">The names.</param>
/// <param name="AreLeftOut">True if the restore does not touch these tenants; false if it replaces them.</param>
internal sealed record Namesakes(IReadOnlyList<string> Names, bool AreLeftOut)
{
    public static Namesakes None { get; } = new([], AreLeftOut: false);

    /// <summary>One notice for each name. The words fit before and after the restore.</summary>
    public IEnumerable<string> Notices => Names.Select(name => AreLeftOut
        ? $"Tenant {name} is left out, because the backup has another tenant of that name. If both are the same customer, restore it with "
            + $"--tenant {name} (RestoreOptions.Tenants)."
        : $"Tenant {name} was created separately from the backup's tenant of that name, and gets its data and access tokens. "
            + "Check that both are the same customer.");

    /// <summary>Returns the tenants and databases that are not left out.</summary>
    /// <exception cref="RestoreException">None remains.</exception>
    public IReadOnlyList<RestoredTenant> Filter(IReadOnlyList<RestoredTenant> planned)
    {
        HashSet<string> leftOut = AreLeftOut ? [.. Names] : [];
        List<RestoredTenant> rest = [.. planned.Where(tenant => !leftOut.Contains(tenant.Tenant))];
        return rest.Count > 0 || leftOut.Count == 0 ? rest : throw new RestoreException($"{string.Join(' ', Notices)} Nothing was restored.");
    }
}
