using RaftKv.Consensus.Transport;
using RaftKv.Tests.Unit.Groups;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Recognition of copied data directories.</summary>
public sealed class StartRegistryTests
{
    private const string Path = "/data/starts";
    private readonly MemoryFiles _files = new();

    [Fact]
    public void Each_start_is_durable_before_it_is_announced()
    {
        Assert.Equal(new NodeStart(1, 10), Begin(10).Current);
        _files.CutPower();
        var second = Begin(11);
        Assert.Equal(new NodeStart(2, 11), second.Current);
        Assert.True(second.IsKnown(new NodeStart(1, 10)));
        Assert.True(second.IsKnown(second.Current));
    }

    /// <summary>
    /// Further restarts do not make an old copy valid. A counter alone would accept the start that a peer remembers.
    /// </summary>
    [Fact]
    public void A_restored_directory_never_knows_the_start_that_it_lost()
    {
        Begin(10);
        var copy = _files[Path];
        var lost = Begin(11).Current;
        _files[Path] = copy;
        for (var number = 20UL; number < 25; number++)
            Assert.False(Begin(number).IsKnown(lost));
    }

    [Fact]
    public void Later_starts_are_unknown_and_starts_older_than_the_history_are_accepted()
    {
        for (var number = 1UL; number <= 600; number++)
            Begin(number);
        var registry = Begin(601);
        Assert.False(registry.IsKnown(new NodeStart(602, 602)));
        Assert.True(registry.IsKnown(new NodeStart(102, 102)));
        Assert.False(registry.IsKnown(new NodeStart(102, 103)));
        Assert.True(registry.IsKnown(new NodeStart(101, 9)));
    }

    /// <summary>The bytes are those of release 0.5. <c>ReleasedDataTests</c> opens the files of all releases.</summary>
    [Fact]
    public void An_outlived_start_is_one_more_peer_in_the_released_format()
    {
        var released = _files[Path] = Convert.FromHexString(
            "524146544b565354010000000500000000000000050000000300000007b3988e9f42ce2ae92e8ebd07b21a53119b17001668667b51d024545cdd4e90"
            + "9746d9f3970343a702000000000000000100000000000000db05bbb83d20f98803000000000000000100000000000000d194d6fadaa7b769"
            + "0400000000000000010000000000000085929db0b68f3e75139f3266");
        var (registry, lost) = (Begin(6), new NodeStart(6, 60));
        Assert.False(registry.TryOutlive(2, lost));
        registry.HasServed = () => true;
        Assert.True(registry.TryOutlive(2, lost));
        Assert.Equal(released[..12], _files[Path][..12]);
        Assert.Equal((released.Length + 8 + 24, 4), (_files[Path].Length, (int)_files[Path][24]));
        Assert.Equal(new NodeStart(1, 0x88f9203db8bb05db), Begin(7).StartOf(2));
        Assert.True(Begin(8).TryOutlive(2, lost));
    }

    [Fact]
    public void A_saved_start_of_a_peer_survives_a_power_failure()
    {
        var registry = Begin(1);
        Assert.Equal(default, registry.StartOf(2));
        Assert.False(registry.Remember(2, default));
        Assert.True(registry.Remember(2, new NodeStart(4, 40)));
        Assert.True(registry.Remember(2, new NodeStart(5, 50)));
        registry.Save();
        var steps = _files.Steps;
        Assert.False(registry.Remember(2, new NodeStart(5, 50)));
        registry.Save();
        Assert.Equal(steps, _files.Steps);
        _files.CutPower();
        Assert.Equal(new NodeStart(5, 50), Begin(2).StartOf(2));
    }

    /// <summary>The next process that uses the directory writes the same file.</summary>
    [Fact]
    public void A_closed_registry_writes_nothing()
    {
        var closed = Begin(1);
        closed.Remember(2, new NodeStart(4, 40));
        closed.Dispose();
        var next = Begin(2);
        closed.Save();
        Assert.Equal(new NodeStart(3, 3), Begin(3).Current);
        Assert.True(next.IsKnown(new NodeStart(1, 1)));
    }

    [Fact]
    public void Files_with_a_flipped_bit_or_a_missing_end_are_refused()
    {
        Begin(1).Remember(2, new NodeStart(4, 40));
        var good = _files[Path];
        for (var bit = 0; bit < good.Length * 8; bit++)
        {
            var bad = good.ToArray();
            bad[bit / 8] ^= (byte)(1 << (bit % 8));
            _files[Path] = bad;
            Assert.Throws<InvalidDataException>(() => Begin(2));
        }

        for (var length = 0; length < good.Length; length++)
        {
            _files[Path] = good[..length];
            Assert.Throws<InvalidDataException>(() => Begin(2));
        }
    }

    private StartRegistry Begin(ulong number) => StartRegistry.Begin(_files, Path, number);
}
