using System.Runtime.InteropServices;

namespace RaftKv.Engine.Io;

/// <summary>
/// Tells an operator how to change the access to a node's files. The advice names the user by number, because the user of a container has
/// no name on the host.
/// Invariant: the node still has access after the advised command (<c>AccessAdviceTests</c>).
/// </summary>
/// <param name="user">Number of the user that runs the node.</param>
public sealed partial class AccessAdvice(uint user)
{
    private const uint Root = 0;

    /// <summary>Gets the advice for the user of this process.</summary>
    public static AccessAdvice ForThisProcess { get; } = new(OperatingSystem.IsLinux() ? GetEffectiveUser() : Root);

    /// <summary>
    /// Returns a shell command that takes access away from other users. If the path has another owner, the node may be one of these users,
    /// so the command first makes it the owner.
    /// </summary>
    /// <param name="path">A file or directory.</param>
    /// <param name="mode">Mode as chmod takes it, such as <c>o=</c>.</param>
    /// <param name="isRecursive">True to include the content of a directory.</param>
    public string CommandToRestrict(string path, string mode, bool isRecursive = false)
    {
        ArgumentNullException.ThrowIfNull(path);
        var (option, word) = (isRecursive ? "-R " : "", PrintableText.ForShell(path));
        var change = $"chmod {option}{mode} {word}";
        return user != Root && NativeMethods.OwnerOf(path) is { } owner && owner.User != user ? $"chown {option}{user} {word} && {change}" : change;
    }

    /// <summary>Returns the message of a failure, with the remedy if the system has denied access to a file.</summary>
    public string Describe(Exception failure)
    {
        ArgumentNullException.ThrowIfNull(failure);
        for (var cause = failure; cause is not null && user != Root; cause = cause.InnerException)
        {
            if (cause is UnauthorizedAccessException or AccessDeniedException)
                return $"{failure.Message.TrimEnd('.')}; this process runs as user {user}: give this user access, for example with chown";
        }

        return failure.Message;
    }

    [LibraryImport("libc", EntryPoint = "geteuid")]
    private static partial uint GetEffectiveUser();
}
