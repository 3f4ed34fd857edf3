using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

/// <summary>
/// The user and group that own a directory, for the files that root creates in it. Only new files are given away, and by their handle: a user
/// could have put a link to a file of root in their place.
/// </summary>
internal readonly partial record struct FileOwner(uint User, uint Group)
{
    /// <summary>Returns the owner of the directory that contains a path. Null if that is root, or if another user than root asks.</summary>
    public static FileOwner? OfParent(string path) =>
        OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess && Path.GetDirectoryName(Path.GetFullPath(path)) is { } parent
            && NativeMethods.OwnerOf(parent) is { User: not 0 } owner
            ? owner : null;

    /// <summary>
    /// Gives a new file to the owner. The file belongs to root if the file system refuses that, or if it is not in a directory of the owner:
    /// the owner could have replaced the directory by a link since <see cref="OfParent"/>.
    /// </summary>
    public void Give(SafeFileHandle created, string path)
    {
        if (NativeMethods.OwnerOfDirectoryWith(created, Path.GetFullPath(path)) == this)
            _ = ChangeOwner((int)created.DangerousGetHandle(), User, Group);
    }

    /// <summary>Gives a new directory to the owner.</summary>
    public void GiveDirectory(string path)
    {
        // O_DIRECTORY and O_NOFOLLOW of Linux.
        var flags = RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x4000 | 0x8000 : 0x10000 | 0x20000;
        var descriptor = NativeMethods.Open(path, NativeMethods.ReadOnlyCloseOnExec | flags);
        if (descriptor < 0)
            return;
        using var directory = new SafeFileHandle(descriptor, ownsHandle: true);
        Give(directory, path);
    }

    [LibraryImport("libc", EntryPoint = "fchown")]
    private static partial int ChangeOwner(int descriptor, uint user, uint group);
}
