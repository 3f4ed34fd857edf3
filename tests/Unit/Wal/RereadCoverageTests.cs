using RaftKv.Engine.Encryption;
using RaftKv.Engine.Wal.Format;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

/// <summary>A pass over the log leaves out no frame, part or segment.</summary>
public sealed class RereadCoverageTests : WalFixture
{
    private bool _isEncrypted;

    protected override KeyRing? Keys => _isEncrypted ? TestKeys.Ring : null;

    [Theory]
    [InlineData(false, 16_384, 3_000)]
    [InlineData(true, 16_384, 3_000)]
    [InlineData(false, 2 << 20, 300_000)]
    [InlineData(true, 2 << 20, 300_000)]
    public void Damage_is_found_in_each_frame_and_header_of_each_segment(bool isEncrypted, int segmentBytes, int size)
    {
        _isEncrypted = isEncrypted;
        var log = Open(Options with { SegmentSize = segmentBytes, FirstSegmentSize = segmentBytes, StepBytes = segmentBytes });
        var places = new List<(string Path, long Bit)>();
        for (var i = 1UL; i <= 8; i++)
        {
            log.Write(Entries(1, i, i, size: size));
            places.Add((log.Index.Segments[^1].Path, (log.Index.Segments[^1].End - WalFrameHeader.Sector - 1) * 8));
        }

        foreach (var (path, bit) in places)
        {
            Files.FlipBit(path, bit);
            var found = Assert.Single(log.Reread(), part => part.Damage is not null);
            Assert.Contains(path, found.Damage, StringComparison.Ordinal);
            Assert.False(found.IsRestored);
            Files.FlipBit(path, bit);
        }

        var firsts = places.DistinctBy(place => place.Path).ToList();
        Assert.True(firsts.Count > 1);
        firsts.ForEach(place => Files.FlipBit(place.Path, place.Bit));
        firsts.ForEach(place => Files.FlipBit(place.Path, 20 * 8));
        Assert.Equal(firsts.SelectMany(_ => new[] { !isEncrypted, false }), log.Reread().Where(p => p.Damage is not null).Select(p => p.IsRestored));
    }
}
