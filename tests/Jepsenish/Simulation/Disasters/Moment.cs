using RaftKv.Hosting.Locks;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>The content of a tenant in a backup, a copy or a lost machine: that of some time between two bounds.</summary>
/// <param name="Stored">The writes at the later bound, each with a time at which it was stored.</param>
/// <param name="Holders">The held locks.</param>
/// <param name="From">The earlier bound.</param>
/// <param name="Until">The later bound.</param>
internal sealed record Moment(Dictionary<Write, long> Stored, IReadOnlyList<LockToken> Holders, long From, long Until)
{
    public static Moment Empty { get; } = new([], [], 0, 0);

    /// <summary>Time at which the tenant began to return to this moment. Writes that end later may be stored on top of it.</summary>
    public long ResumedAt { get; init; } = long.MaxValue;

    /// <summary>Returns the reason why these writes are not the content of this moment; null if they are.</summary>
    public (string Kind, string Detail)? FindDifference(HashSet<Write> present, Warning warning)
    {
        if (present.FirstOrDefault(write => !MayHave(write)) is { } undone)
            return ("undone write", $"{undone} is stored");
        var missing = Stored.Keys.Where(write => !write.IsTorn && !present.Contains(write)).MinBy(write => Stored[write]);
        if (missing is null || warning == Warning.Incomplete)
            return null;
        if (Stored[missing] <= From)
            return ("lost data", $"{missing} was saved, and is missing without a warning");
        return warning == Warning.None && present.FirstOrDefault(write => Stored.ContainsKey(write) && write.Began > Stored[missing]) is { } later
            ? ("two moments", $"{missing} is missing without a warning, but {later} is stored")
            : null;
    }

    private bool MayHave(Write write) => Stored.ContainsKey(write) || write.Ended >= ResumedAt || (write.Began <= Until && write.Ended >= Until);
}
