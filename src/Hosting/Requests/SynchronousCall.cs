using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>
/// Blocks until asynchronous calls have ended, for interfaces that have no asynchronous members. The calls continue on the blocked thread,
/// so they end even if all threads of the pool are blocked likewise. With <c>GetAwaiter().GetResult()</c>, each call would need a second
/// thread. The connections of a client without data still need the pool.
/// </summary>
/// <remarks>The delegate must await the calls that it begins. If it blocks on one, that call never continues.</remarks>
/// <example><code>var entry = SynchronousCall.Run(() => tenant.GetAsync("greeting").AsTask());</code></example>
public static class SynchronousCall
{
    /// <summary>Runs calls of a node to their end, and returns their result. Exceptions reach the caller as they are.</summary>
    public static T Run<T>(Func<Task<T>> call)
    {
        ArgumentNullException.ThrowIfNull(call);
        return ((Task<T>)BlockedCaller.Run(call)).GetAwaiter().GetResult();
    }

    /// <summary>Runs calls of a node to their end. Exceptions reach the caller as they are.</summary>
    public static void Run(Func<Task> call)
    {
        ArgumentNullException.ThrowIfNull(call);
        BlockedCaller.Run(call).GetAwaiter().GetResult();
    }
}
