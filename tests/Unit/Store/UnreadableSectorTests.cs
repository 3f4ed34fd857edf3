using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A sector that the disk cannot read is damage, like a sector with other bytes.</summary>
public sealed class UnreadableSectorTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void After_an_unreadable_manifest_the_previous_one_is_used(ulong keys)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { Keys = TestKeys.For(keys) });
        fixture.Put(1, [1]);
        fixture.Checkpoint();
        fixture.Put(1, [2]);
        fixture.Checkpoint();
        fixture.Disk.SpoilSector("/store/manifest-00000000000000000002", 300);
        fixture.Disk.SpoilSector("/store/manifest-00000000000000000002.copy", 300);
        fixture.Restart();
        Assert.Equal([1], fixture.Get(1));
    }

    /// <summary>A start checks the versions of all files before it opens the store.</summary>
    [Theory]
    [InlineData("manifest-00000000000000000000")]
    [InlineData("manifest-00000000000000000001")]
    [InlineData("manifest-00000000000000000001.copy")]
    public void An_unreadable_manifest_does_not_stop_the_start(string name)
    {
        using var fixture = new StoreFixture();
        fixture.Put(1, [1]);
        fixture.Checkpoint();
        fixture.Disk.SpoilSector($"/store/{name}", 0);
        DataFormats.Check(fixture.Disk, ["/store"]);
        fixture.Restart();
        Assert.Equal([1], fixture.Get(1));
    }

    [Fact]
    public void The_use_of_data_keys_is_counted_without_an_unreadable_file()
    {
        const string Manifest = "/store/manifest-00000000000000000000";
        using var fixture = new StoreFixture(StoreFixture.Small with { Keys = TestKeys.For(1) });
        fixture.Disk.SpoilSector(Manifest, 0);
        var bytes = KeyRing.CountBytes(fixture.Disk, ["/store"], [FasterStateStore.Format]);
        Assert.Equal(fixture.Disk.ReadAll(Manifest + ".copy").Length, Assert.Single(bytes).Value);
    }

    [Fact]
    public void The_check_of_the_disk_finds_each_unreadable_sector()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { SegmentBytes = 2 << 20 });
        for (var i = 0; i < 15_000; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Checkpoint();
        fixture.Disk.SpoilSector("/store/log.0", 5 * 4096);
        fixture.Disk.SpoilSector("/store/log.0", 300 * 4096);
        var damage = fixture.Store.Reread().Select(part => part.Damage).OfType<string>().ToList();
        Assert.Equal(2, damage.Count);
        Assert.Contains("block 4 ", damage[0], StringComparison.Ordinal);
        Assert.Contains("block 299 ", damage[1], StringComparison.Ordinal);
    }

    [Fact]
    public void The_copy_of_a_file_beside_the_log_does_not_stop_the_start()
    {
        using var fixture = new StoreFixture();
        fixture.Put(1, [1]);
        fixture.Checkpoint();
        fixture.Disk.Open("/store/log.0.bak", Engine.Io.OpenMode.CreateNew).Dispose();
        fixture.Disk.Open("/store/log.00", Engine.Io.OpenMode.CreateNew).Dispose();
        fixture.Restart();
        Assert.Equal([1], fixture.Get(1));
    }
}
