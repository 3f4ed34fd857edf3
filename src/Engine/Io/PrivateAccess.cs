using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

/// <summary>
/// Creates files and directories that other users cannot read: modes 600 and 700. If the parent directory has the set-group-ID bit, as in a
/// Kubernetes volume with <c>fsGroup</c>, the group gets the same access as the user. The umask still applies. Existing files keep their
/// mode and owner.
/// Invariant: what root creates belongs to the owner of its directory, so that a node with a user of its own can open it after a command of
/// root (<c>RecoverTests</c>).
/// </summary>
public static class PrivateAccess
{
    /// <summary>Opens a file and creates it if the mode says so.</summary>
    public static FileStream OpenFile(string path, FileMode mode, FileAccess access, FileShare share)
    {
        var options = new FileStreamOptions { Mode = mode, Access = access, Share = share, BufferSize = 0 };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = ForUser(path, UnixFileMode.UserRead | UnixFileMode.UserWrite);
        if (mode == FileMode.Open || FileOwner.OfParent(path) is not { } owner)
            return new FileStream(path, options);
        try
        {
            options.Mode = FileMode.CreateNew;
            var created = new FileStream(path, options);
            owner.Give(created.SafeFileHandle, path);
            return created;
        }
        catch (IOException) when (mode != FileMode.CreateNew && File.Exists(path))
        {
            options.Mode = mode;
            return new FileStream(path, options);
        }
    }

    /// <summary>Creates a directory if it does not exist.</summary>
    public static void CreateDirectory(string path)
    {
        if (OperatingSystem.IsWindows())
        {
            Directory.CreateDirectory(path);
            return;
        }

        var owner = Directory.Exists(path) ? null : FileOwner.OfParent(path);
        Directory.CreateDirectory(path, ForUser(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute));
        owner?.GiveDirectory(path);
    }

    /// <summary>True if users other than the owner and the group can enter the directory.</summary>
    public static bool IsOpenToOthers(string directory) =>
        !OperatingSystem.IsWindows() && Directory.Exists(directory) && (File.GetUnixFileMode(directory) & UnixFileMode.OtherExecute) != 0;

    /// <summary>True if users other than the owner and the group can read the file. False if it does not exist any more.</summary>
    public static bool IsReadableByOthers(string file) =>
        !OperatingSystem.IsWindows() && File.Exists(file) && (File.GetUnixFileMode(file) & UnixFileMode.OtherRead) != 0;

    /// <summary>True if users other than the owner and the group can replace files in the directory.</summary>
    public static bool IsWritableByOthers(string directory) =>
        !OperatingSystem.IsWindows() && Directory.Exists(directory)
        && (File.GetUnixFileMode(directory) & (UnixFileMode.OtherWrite | UnixFileMode.StickyBit)) == UnixFileMode.OtherWrite;

    /// <summary>
    /// Same as <see cref="OpenFile"/>, but returns a handle. .NET has no call that opens a handle and sets the mode of a new file.
    /// </summary>
    internal static SafeFileHandle OpenHandle(string path, FileMode mode, FileAccess access, FileShare share)
    {
        // Windows has no modes, and another program could take the file between the two calls.
        if (OperatingSystem.IsWindows())
            return File.OpenHandle(path, mode, access, share);
        if (mode != FileMode.Open)
            OpenFile(path, mode, access, share).Dispose();
        return File.OpenHandle(path, FileMode.Open, access, share);
    }

    [System.Runtime.Versioning.UnsupportedOSPlatform("windows")]
    private static UnixFileMode ForUser(string path, UnixFileMode user)
    {
        var parent = Path.GetDirectoryName(Path.GetFullPath(path));
        var isShared = Directory.Exists(parent) && (File.GetUnixFileMode(parent) & UnixFileMode.SetGroup) != 0;
        // The group's bits are three positions below the user's.
        return isShared ? user | (UnixFileMode)((int)user >> 3) : user;
    }
}
