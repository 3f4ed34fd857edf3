using RaftKv.Engine.Io;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

public sealed class RepairingFileSystemTests
{
    private const string Name = "/node/members";

    private static readonly byte[] First = [.. "the first content"u8], Second = [.. "the second content"u8];

    private readonly SimulatedFileSystem _disk = new("/node");
    private readonly InterposedFileSystem _between;
    private readonly RepairingFileSystem _files;

    public RepairingFileSystemTests()
    {
        _files = new(_between = new(_disk));
        AtomicFile.Replace(_files, Name, First);
    }

    [Fact]
    public void A_changed_or_unreadable_file_is_written_again_and_a_deleted_one_is_not()
    {
        Assert.Empty(_files.Repair());
        _disk.FlipBit(Name, 9);
        Assert.Equal([Name], _files.Repair().ToList());
        _disk.SpoilSector(Name, 0);
        Assert.Equal([Name], _files.Repair().ToList());
        Assert.Equal(First, AtomicFile.Peek(_disk, Name, 100));
        _disk.Drop(Name);
        Assert.Empty(_files.Repair());
    }

    [Fact]
    public void A_write_during_the_check_stays()
    {
        _disk.FlipBit(Name, 9);
        _between.BeforeRead = _ => AtomicFile.Replace(_files, Name, Second);
        Assert.Empty(_files.Repair());
        Assert.Equal(Second, _disk.ReadAll(Name));
    }

    [Fact]
    public void A_write_with_an_unknown_outcome_is_not_undone()
    {
        _disk.FailSync(2);
        Assert.Throws<IOException>(() => AtomicFile.Replace(_files, Name, Second));
        Assert.Empty(_files.Repair());
    }

    [Fact]
    public void A_name_that_is_listed_and_cannot_be_read_is_not_a_missing_file()
    {
        Assert.Null(AtomicFile.ReadDurable(_files, "/node/peers", 100));
        _disk.CreateDirectory("/node/peers");
        Assert.ThrowsAny<IOException>(() => AtomicFile.ReadDurable(_files, "/node/peers", 100));
    }
}
