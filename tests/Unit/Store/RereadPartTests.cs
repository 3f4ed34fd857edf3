using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A pass over a store of several parts and files.</summary>
public sealed class RereadPartTests
{
    [Theory]
    [InlineData(0, 4096 + 4)]
    [InlineData(1, 4096 + 28)]
    public void Damage_is_found_at_both_ends_of_each_part_and_a_block_is_valid_only_in_its_place(ulong keys, int storedBlock)
    {
        using var fixture = new StoreFixture(
            StoreFixture.Small with { SegmentBytes = 1 << 20, CompactionFloor = 1 << 30, Keys = TestKeys.For(keys) });
        for (var i = 0; i < 1200; i++)
            fixture.Put(i, StoreFixture.Value(i, 1900));
        fixture.Checkpoint();
        var header = fixture.Disk.ReadAll("/store/log.0").Length - (256 * storedBlock);
        foreach (var (file, block) in new[] { (0, 255), (1, 0), (1, 255), (2, 0), (2, 30) })
        {
            var (path, bit) = ($"/store/log.{file}", 8L * (header + (block * storedBlock) + 2000));
            fixture.Disk.FlipBit(path, bit);
            Assert.Equal([file == 0, file == 1, file == 2], FindDamage());
            fixture.Disk.FlipBit(path, bit);
        }

        foreach (var path in new[] { "/store/log.0", "/store/log.2" })
        {
            var content = fixture.Disk.ReadAll(path);
            for (var at = header; at < header + storedBlock; at++)
                fixture.Disk.Corrupt(path, at + storedBlock, _ => content[at]);
        }

        Assert.Equal([true, false, true], FindDamage());

        List<bool> FindDamage() => [.. fixture.Store.Reread().Select(part => part.Damage is not null)];
    }
}
