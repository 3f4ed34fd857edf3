using System.Reflection;

namespace RaftKv.Hosting.Jobs;

/// <summary>A tool that creates the application's host to inspect it: the writer of its OpenAPI document, or <c>dotnet ef</c>.</summary>
/// <remarks>Invariant: such a host opens no data directory, joins no cluster, and runs no worker or job (<c>HostLifetimeTests</c>).</remarks>
internal static class BuildHost
{
    private static readonly AsyncLocal<bool> s_isSimulated = new();

    /// <summary>True in the tool's process. A test sets it for its own flow.</summary>
    public static bool IsRunning
    {
        get => s_isSimulated.Value || Assembly.GetEntryAssembly()?.GetName().Name is "GetDocument.Insider" or "ef";
        set => s_isSimulated.Value = value;
    }
}
