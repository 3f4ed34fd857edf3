namespace RaftKv.Hosting.Watches;

/// <summary>A page of the tenants in which a key may have changed.</summary>
/// <param name="Names">At most <see cref="MaxNames"/> tenants.</param>
/// <param name="Position">Position for the next page.</param>
/// <param name="Problem">Reason why the changes of some tenants come later; null if there is none.</param>
internal sealed record ChangedTenants(IReadOnlyList<string> Names, long Position, string? Problem)
{
    public const int MaxNames = 256;

    /// <summary>Longest time since one of the watches has answered. A healthy watch answers within two seconds.</summary>
    public TimeSpan Silence { get; init; }

    /// <summary>The names whose tenants were dropped. Their partitions can still answer for a while.</summary>
    public IReadOnlyList<string> Dropped { get; init; } = [];
}
