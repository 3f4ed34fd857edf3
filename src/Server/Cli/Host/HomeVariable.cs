namespace RaftKv.Server.Cli;

/// <summary>
/// Gives a home directory to a user that has neither HOME nor an entry in /etc/passwd. Without one, .NET throws when it builds a chain of
/// certificates, also for the cluster secret, and when it reads the description of a terminal.
/// Invariant: a node of such a user starts (<c>UnknownUserTests</c>).
/// </summary>
internal static class HomeVariable
{
    private const string Name = "HOME";

    /// <summary>Only root can write here. .NET trusts certificates below the home directory, so /tmp would not be safe.</summary>
    private const string Fallback = "/";

    /// <summary>Sets HOME for this process if its user has no home directory. Must be called before the first use of the console.</summary>
    public static void SetIfUnknown()
    {
        // GetFolderPath returns "/" instead of throwing.
        if (string.IsNullOrEmpty(Environment.GetEnvironmentVariable(Name))
            && Environment.GetFolderPath(Environment.SpecialFolder.UserProfile, Environment.SpecialFolderOption.DoNotVerify) is "" or Fallback)
        {
            Environment.SetEnvironmentVariable(Name, Fallback);
        }
    }
}
