using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>Paths of files and directories on the command line.</summary>
internal static class LocalPath
{
    /// <summary>Returns the path in a text, see <see cref="HomePath"/>.</summary>
    /// <param name="name">Name of the flag or field in messages.</param>
    /// <exception cref="CommandLineException">The text is not a valid path.</exception>
    public static string Resolve(string name, string text)
    {
        if (string.IsNullOrWhiteSpace(text) || text.Contains('\0', StringComparison.Ordinal))
            throw CommandLineException.Usage($"{name} is '{text.Replace('\0', '?')}'; allowed: a path");
        try
        {
            var path = HomePath.Resolve(text, name);
            _ = Path.GetFullPath(path);
            return path;
        }
        catch (ArgumentException e)
        {
            throw CommandLineException.Usage(e.Message);
        }
        catch (IOException)
        {
            throw CommandLineException.Usage($"{name} is '{text}', but the working directory was deleted; use a path that begins with /");
        }
    }
}
