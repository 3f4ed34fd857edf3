using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>Paths and URLs of backups on the command line.</summary>
internal static class BackupLocation
{
    /// <summary>The object stores of the environment.</summary>
    public static IReadOnlyList<BackupStore> Stores { get; } = EnvironmentStore.Of(Environment.GetEnvironmentVariable);

    /// <summary>Opens the results of <see cref="Resolve"/>.</summary>
    public static BackupPlaces Places => new(new PhysicalFileSystem(), Stores);

    /// <summary>Returns the path or the URL in the text of an argument.</summary>
    /// <exception cref="CommandLineException">The text is neither.</exception>
    public static string Resolve(string name, string text)
    {
        try
        {
            BackupStore.Require(Stores, text, name);
            return BackupUrl.IsUrl(text) ? text : LocalPath.Resolve(name, text);
        }
        catch (ArgumentException e)
        {
            throw CommandLineException.Usage(e.Message);
        }
    }
}
