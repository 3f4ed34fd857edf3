using System.Reflection;

namespace RaftKv.Hosting.Jobs;

/// <summary>A tool that runs the application's host during a build, to write its OpenAPI document.</summary>
/// <remarks>Invariant: such a host opens no data directory, joins no cluster, and runs no worker or job (<c>HostLifetimeTests</c>).</remarks>
internal static class BuildHost
{
    private static readonly AsyncLocal<bool> s_isSimulated = new();

    /// <summary>True in the tool's process. A test sets it for its own flow.</summary>
    public static bool IsRunning
    {
        get => s_isSimulated.Value || Assembly.GetEntryAssembly()?.GetName().Name == "GetDocument.Insider";
        set => s_isSimulated.Value = value;
    }
}
