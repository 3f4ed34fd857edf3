namespace RaftKv.Consensus.Groups;

/// <summary>
/// The log time of a group, and its difference from the wall clocks. Times to live need only the log time.
/// A date is converted to log time when it arrives and back when it is returned, so dates stay correct in a group whose
/// log time differs from the wall clocks.
/// </summary>
/// <param name="Now">Log time of the group, milliseconds since the Unix epoch; 0 if unknown. Keys expire by this time.</param>
/// <param name="WallLead">Milliseconds by which the wall clocks of a majority are ahead of the log time.</param>
public readonly record struct GroupTime(long Now, long WallLead)
{
    /// <summary>
    /// A smaller lead, in milliseconds, is ignored: clocks always differ a little, and a date must be returned as it
    /// was given.
    /// </summary>
    public const long LargestIgnoredLead = 1000;

    /// <summary>Milliseconds that a date of the wall clocks is ahead of the log time of the same moment.</summary>
    internal long Shift => Math.Abs(WallLead) < LargestIgnoredLead ? 0 : WallLead;

    /// <summary>Converts a date of the wall clocks to log time; at most <see cref="long.MaxValue"/>.</summary>
    public long FromWall(long unixMilliseconds) => Add(unixMilliseconds, -Shift);

    /// <summary>Converts log time to a date of the wall clocks.</summary>
    public long ToWall(long time) => Add(time, Shift);

    /// <summary>Returns a preferred shift if the lead differs too little from it to matter; otherwise <see cref="Shift"/>.</summary>
    public long ShiftNear(long preferred) => Math.Abs(WallLead - preferred) < LargestIgnoredLead ? preferred : Shift;

    private static long Add(long time, long shift)
    {
        var sum = (Int128)time + shift;
        return sum > long.MaxValue ? long.MaxValue : sum < long.MinValue ? long.MinValue : (long)sum;
    }
}
