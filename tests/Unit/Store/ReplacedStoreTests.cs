using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A store takes the place of a damaged one.</summary>
public sealed class ReplacedStoreTests
{
    private const string Home = "/store";

    private readonly SimulatedFileSystem _files = new(Home);

    [Fact]
    public void A_checkpoint_of_the_damaged_store_that_comes_back_is_not_the_newest()
    {
        Save(7);
        Replace();
        var own = Assert.Single(StoreManifest.List(_files, Home));
        Save(5);
        Assert.Equal([own, 5], StoreManifest.List(_files, Home));
    }

    [Fact]
    public void A_second_damage_adds_no_manifest_to_the_files_of_the_first()
    {
        Save(7);
        Replace();
        var first = ListDamaged();
        Replace();
        Assert.Equal(first, ListDamaged());
    }

    [Fact]
    public void Each_replacement_numbers_its_checkpoints_above_all_earlier_ones()
    {
        ulong newest = 0;
        for (var damage = 0; damage < 3; damage++)
        {
            var last = newest + 7;
            Save(last);
            Replace();
            newest = Assert.Single(StoreManifest.List(_files, Home));
            Assert.True(newest > last);
        }
    }

    [Fact]
    public void An_interrupted_renaming_keeps_the_remaining_manifests()
    {
        Save(7);
        DamagedStore.SetAside(_files, Home);
        Save(8);
        Replace();
        Assert.Contains("damaged-manifest-00000000000000000008", ListDamaged());
    }

    private void Save(ulong sequence) =>
        new StoreManifest { PageBytes = StoreFixture.Small.PageBytes, SegmentBytes = StoreFixture.Small.SegmentBytes, Sequence = sequence }
            .Save(_files, Home);

    private void Replace()
    {
        DamagedStore.SetAside(_files, Home);
        FasterStateStore.Open(_files, Home, StoreFixture.Small).Dispose();
    }

    private List<string> ListDamaged() => [.. _files.List(Home).Where(name => name.StartsWith("damaged-manifest", StringComparison.Ordinal)).Order()];
}
