using System.IO.Pipes;
using Microsoft.Win32.SafeHandles;
using RaftKv.Engine.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

public class DiskSyncTests
{
    /// <summary>No system syncs the reading end of a pipe. On Linux, the runtime's own flush reports success for it.</summary>
    [Fact]
    public void A_failed_sync_is_reported()
    {
        using var pipe = new AnonymousPipeServerStream(PipeDirection.In);
        using var handle = new SafeFileHandle(pipe.SafePipeHandle.DangerousGetHandle(), ownsHandle: false);
        Assert.True(Record.Exception(() => DiskSync.SyncFile(handle, "pipe")) is IOException or UnauthorizedAccessException);
    }
}
