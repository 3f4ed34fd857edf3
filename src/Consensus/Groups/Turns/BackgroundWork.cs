namespace RaftKv.Consensus.Groups.Turns;

/// <summary>Work on a background thread, where an exception would end the process.</summary>
internal static class BackgroundWork
{
    /// <summary>Runs the work. Returns its exception, or null.</summary>
    public static Exception? RunAndCatch(Action work)
    {
        try
        {
            work();
            return null;
        }
#pragma warning disable CA1031 // the caller receives it
        catch (Exception e)
#pragma warning restore CA1031
        {
            return e;
        }
    }
}
