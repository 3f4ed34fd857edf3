using System.Diagnostics;
using System.Runtime.Versioning;
using RaftKv.Engine.Io;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

public sealed class PhysicalFileSystemTests : IDisposable
{
    private const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;
    private const UnixFileMode Everything = (UnixFileMode)0x1FF;

    private readonly DirectoryInfo _home = Directory.CreateTempSubdirectory("raftkv-io-");
    private readonly PhysicalFileSystem _files = new();

    public void Dispose() => _home.Delete(recursive: true);

    [Fact]
    public void A_file_system_that_cannot_sync_directories_is_not_taken_for_a_failed_disk()
    {
        const int InvalidArgument = 22;
        var refusal = Assert.Throws<IOException>(() => PhysicalFileSystem.CheckSyncOfDirectory("/shared/data", InvalidArgument));
        Assert.StartsWith("The file system of /shared/data cannot sync directories", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Data_is_read_at_the_offset_where_it_was_written()
    {
        using var file = _files.Open(PathOf("a"), OpenMode.CreateNew);
        file.Write(5, "hello"u8);
        file.SyncData();
        _files.SyncDirectory(_home.FullName);
        var buffer = new byte[20];
        Assert.Equal(10, file.Read(0, buffer));
        Assert.Equal("\0\0\0\0\0hello"u8.ToArray(), buffer[..10]);
        Assert.Equal(10, file.Length);
        file.SetLength(7);
        Assert.Equal(2, file.Read(5, buffer));
        Assert.Equal(0, file.Read(7, buffer));
    }

    [Fact]
    public void The_open_mode_determines_whether_the_file_must_exist()
    {
        Assert.Throws<FileNotFoundException>(() => _files.Open(PathOf("a"), OpenMode.Existing));
        _files.Open(PathOf("a"), OpenMode.CreateNew).Dispose();
        Assert.Throws<IOException>(() => _files.Open(PathOf("a"), OpenMode.CreateNew));
        _files.Open(PathOf("a"), OpenMode.OpenOrCreate).Dispose();
    }

    [Fact]
    public void A_file_is_renamed_over_another_and_deleted_while_it_is_open()
    {
        using var file = _files.Open(PathOf("a"), OpenMode.CreateNew);
        _files.Open(PathOf("b"), OpenMode.CreateNew).Dispose();
        _files.CreateDirectory(PathOf("d"));
        _files.Rename(PathOf("a"), PathOf("b"));
        Assert.Equal(["b", "d"], _files.List(_home.FullName));
        _files.DeleteFile(PathOf("b"));
        _files.DeleteFile(PathOf("b"));
        _files.DeleteFile(PathOf("no/such"));
        _files.DeleteDirectory(PathOf("d"));
        _files.DeleteDirectory(PathOf("d"));
        Assert.Empty(_files.List(_home.FullName));
    }

    [SkippableFact]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    public void Other_users_cannot_read_new_files_and_directories()
    {
        File.SetUnixFileMode(_home.FullName, Everything);
        foreach (var (name, mode) in new[] { ("a", OpenMode.CreateNew), ("b", OpenMode.OpenOrCreate) })
        {
            _files.Open(PathOf(name), mode).Dispose();
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(PathOf(name)));
        }

        _files.CreateDirectory(PathOf("d"));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute, File.GetUnixFileMode(PathOf("d")));
        InodeLock.TryAcquire(PathOf("d/lock"))!.Dispose();
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(PathOf("d/lock")));
    }

    [SkippableFact]
    [SupportedOSPlatform("linux")]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task A_released_lock_is_free_while_the_application_starts_processes()
    {
        var starting = Task.Run(() =>
        {
            for (var i = 0; i < 50; i++)
            {
                using var child = Process.Start("true");
                child.WaitForExit();
            }
        });
        while (!starting.IsCompleted)
        {
            Assert.False(InodeLock.IsHeld(PathOf("lock")));
            using var held = InodeLock.TryAcquire(PathOf("lock"));
            Assert.NotNull(held);
        }

        await starting;
    }

    /// <summary>Like a Kubernetes volume with fsGroup: another container of the group may have to read the files.</summary>
    [SkippableFact]
    [SupportedOSPlatform("linux")]
    public void New_files_in_a_directory_with_a_shared_group_are_readable_by_the_group()
    {
        File.SetUnixFileMode(_home.FullName, Everything | UnixFileMode.SetGroup);
        _files.CreateDirectory(PathOf("d"));
        _files.Open(PathOf("d/a"), OpenMode.CreateNew).Dispose();
        // The umask of the test run may remove the right to write.
        Assert.Equal(UnixFileMode.GroupRead, File.GetUnixFileMode(PathOf("d/a")) & (Others | UnixFileMode.GroupRead));
        Assert.Equal(UnixFileMode.GroupRead | UnixFileMode.GroupExecute,
            File.GetUnixFileMode(PathOf("d")) & (Others | UnixFileMode.GroupRead | UnixFileMode.GroupExecute));
    }

    [SkippableFact]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    public void An_existing_file_keeps_its_mode()
    {
        File.WriteAllText(PathOf("a"), "");
        File.SetUnixFileMode(PathOf("a"), Everything);
        _files.Open(PathOf("a"), OpenMode.OpenOrCreate).Dispose();
        Assert.Equal(Everything, File.GetUnixFileMode(PathOf("a")));
    }

    [SkippableFact]
    public void A_full_disk_has_its_own_exception()
    {
        // The kernel's device for a full disk.
        Skip.IfNot(OperatingSystem.IsLinux(), "the system is not Linux");
        using var file = _files.Open("/dev/full", OpenMode.Existing);
        Assert.Contains("disk is full", Assert.Throws<DiskFullException>(() => file.Write(0, "x"u8)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_failed_sync_throws()
    {
        Assert.Throws<IOException>(() => _files.SyncDirectory(PathOf("missing")));
        var file = _files.Open(PathOf("a"), OpenMode.CreateNew);
        file.Dispose();
        Assert.Throws<ObjectDisposedException>(file.SyncData);
    }

    /// <summary>The runtime's exception is not an IOException, so handlers for failing disks would miss it.</summary>
    [Fact]
    public void A_denied_access_throws_an_IOException()
    {
        _files.CreateDirectory(PathOf("d"));
        Assert.Throws<AccessDeniedException>(() => _files.DeleteFile(PathOf("d")));
        Assert.Throws<AccessDeniedException>(() => _files.Open(PathOf("d"), OpenMode.Existing));
    }

    /// <summary>A lock on a replaced file would not exclude a process that opens the new file.</summary>
    [SkippableFact]
    public void A_lock_notices_that_its_file_was_replaced()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "the system is not Linux");
        using var file = File.Open(PathOf("lock"), FileMode.CreateNew);
        Assert.True(NativeMethods.LeadsTo(PathOf("lock"), NativeMethods.InodeOf(file.SafeFileHandle)));
        File.WriteAllText(PathOf("new"), "");
        File.Move(PathOf("new"), PathOf("lock"), overwrite: true);
        Assert.False(NativeMethods.LeadsTo(PathOf("lock"), NativeMethods.InodeOf(file.SafeFileHandle)));
    }

    private string PathOf(string name) => Path.Combine(_home.FullName, name);
}
