using RaftKv.Engine;

namespace RaftKv.Consensus.Transport;

/// <summary>Runs background tasks of the transport on the thread pool.</summary>
internal static class BackgroundTask
{
    /// <summary>Runs a task that handles all expected failures. Any exception but a failed allocation is a bug and ends the process.</summary>
    public static Task Run(Func<Task> body) => Task.Run(async () =>
    {
        try
        {
            await body();
        }
        catch (Exception e)
        {
            if (!FullHeap.TryReport(e))
                Environment.FailFast($"unexpected exception in the transport: {e.Message}", e);
        }
    });
}
