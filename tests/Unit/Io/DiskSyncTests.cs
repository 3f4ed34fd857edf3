using System.IO.Pipes;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;
using RaftKv.Engine.Io;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

public class DiskSyncTests
{
    /// <summary>No system syncs the reading end of a pipe. On Linux, the runtime's own flush reports success for it.</summary>
    [SkippableFact]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    public void A_failed_sync_is_reported()
    {
        using var pipe = new AnonymousPipeServerStream(PipeDirection.In);
        using var handle = new SafeFileHandle(pipe.SafePipeHandle.DangerousGetHandle(), ownsHandle: false);
        Assert.True(Record.Exception(() => DiskSync.SyncFile(handle, "pipe")) is IOException or UnauthorizedAccessException);
    }

    /// <summary>The errors are EACCES, EINVAL and EIO.</summary>
    [SkippableTheory]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    [InlineData(13, true)]
    [InlineData(22, true)]
    [InlineData(5, false)]
    public void A_new_file_stays_in_a_directory_without_a_sync_unless_the_disk_failed(int error, bool isKept)
    {
        var path = Path.GetTempFileName();
        var files = new InterposedFileSystem(new PhysicalFileSystem())
        {
            BeforeSyncDirectory = directory => PhysicalFileSystem.CheckSyncOfDirectory(directory, error),
        };
        try
        {
            using var file = File.OpenWrite(path);
            if (isKept)
                Assert.False(DiskSync.WriteNewFile(files, file, [1]));
            else
                Assert.Throws<IOException>(() => DiskSync.WriteNewFile(files, file, [1]));
            Assert.Equal(isKept, File.Exists(path));
        }
        finally
        {
            File.Delete(path);
        }
    }
}
