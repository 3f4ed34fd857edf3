namespace RaftKv.Hosting;

/// <summary>The stop of a hosted service.</summary>
internal static class HostStop
{
    /// <summary>
    /// Ends without an exception if the host's timeout cancels the wait. The host would throw it from <c>Run</c>, and the process would abort.
    /// The disposal of the services waits for the rest of the stop.
    /// </summary>
    public static async Task IgnoreTimeoutAsync(Task stop)
    {
        await stop.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!stop.IsCanceled)
            await stop.ConfigureAwait(false);
    }
}
