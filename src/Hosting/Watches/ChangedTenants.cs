namespace RaftKv.Hosting.Watches;

/// <summary>A page of the tenants in which a key may have changed.</summary>
/// <param name="Names">At most <see cref="MaxNames"/> tenants.</param>
/// <param name="Position">Position for the next page.</param>
/// <param name="Problem">Reason why the changes of some tenants come later; null if there is none.</param>
internal sealed record ChangedTenants(IReadOnlyList<string> Names, long Position, string? Problem)
{
    public const int MaxNames = 256;
}
