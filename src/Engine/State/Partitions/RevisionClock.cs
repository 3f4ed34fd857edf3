namespace RaftKv.Engine.State.Partitions;

/// <summary>
/// Turns a date into the revision at which a new life of a cluster, group or tenant begins. See docs/inside/identity.md.
/// </summary>
/// <remarks>
/// Invariant: no revision is above that of the present date, because revisions jump only to it, and no group applies an entry each
/// microsecond. So a new life begins above all earlier ones without knowing them (<c>GrowingTokenTests</c>).
/// </remarks>
public static class RevisionClock
{
    /// <summary>First feature level at which groups raise their revisions by this clock.</summary>
    public const int Level = 6;

    /// <summary>Highest revision of a jump, which the year 2210 reaches. It leaves room to count below <see cref="ExactLimit"/>.</summary>
    public const long Highest = 8_700_000_000_000_000;

    /// <summary>Highest floor that an operator can give. A wrong clock can have taken the revisions beyond <see cref="Highest"/>.</summary>
    public const long HighestFloor = 9_000_000_000_000_000;

    /// <summary>Below <see cref="Level"/>, a restore adds this to the revisions, and queues recognize it by that distance.</summary>
    public const ulong EarlierJump = 1UL << 40;

    /// <summary>Doubles, and so JavaScript and Lua, are exact below this number.</summary>
    public const ulong ExactLimit = 1UL << 53;

    private const ulong Lead = 1024 * EarlierJump;

    private static readonly TimeSpan UsualLead = TimeSpan.FromSeconds(10);

    /// <summary>Returns the revision of a date: its microseconds, and a lead over the clusters of earlier feature levels.</summary>
    public static ulong At(long unixMilliseconds) => Math.Min(MicrosecondsOf(unixMilliseconds) + Lead, Highest);

    /// <summary>Adds a distance to a revision that is ahead of the date, but so little that no number of jumps reaches the limit.</summary>
    public static ulong Add(ulong revision, ulong distance) => revision + Math.Min(distance, (ExactLimit - Math.Min(revision, ExactLimit)) / 16);

    /// <summary>Returns the time until the date passes a revision; zero if that is at most as long as right clocks can differ.</summary>
    public static TimeSpan FindLead(ulong revision, long unixMilliseconds) =>
        TimeSpan.FromMicroseconds((long)Math.Min(revision, ExactLimit) - (long)At(unixMilliseconds)) is var lead && lead > UsualLead ? lead : default;

    /// <summary>Returns the first revision of a new life. The known revision decides only if a clock is or was wrong.</summary>
    public static ulong Above(ulong known, long unixMilliseconds) => Math.Max(At(unixMilliseconds), known + 1);

    /// <summary>
    /// Returns the lowest valid token at a revision of a group that has never raised its revisions. Restores and recoveries are its only jumps,
    /// and no handler lasts for half as many entries as they skip. Part of the format.
    /// </summary>
    public static ulong FirstValidTokenByDistance(ulong revision) => Math.Max(revision + 1, EarlierJump / 2) - (EarlierJump / 2);

    /// <summary>Returns the microseconds since the Unix epoch. A wrong date cannot use up the 60 bits of revisions.</summary>
    public static ulong MicrosecondsOf(long unixMilliseconds) => (ulong)Math.Clamp(unixMilliseconds, 0, 1L << 47) * 1_000;
}
