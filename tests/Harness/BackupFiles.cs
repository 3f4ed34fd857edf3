using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;

namespace RaftKv.Tests.Harness;

/// <summary>Stores backups that tests have made up.</summary>
internal static class BackupFiles
{
    /// <summary>Creates a file with the name of the header that <paramref name="write"/> returns.</summary>
    public static async Task<(string Path, long Length)> CreateAsync(IFileSystem files, string directory, Func<Stream, Task<BackupHeader>> write)
    {
        using var content = new MemoryStream();
        var (place, name) = (new DirectoryPlace(files, directory), BackupName.Of(await write(content)));
        return (place.PathOf(name), await place.CreateAsync(name, stream => stream.WriteAsync(content.ToArray()).AsTask(), CancellationToken.None));
    }
}
