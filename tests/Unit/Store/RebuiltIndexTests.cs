using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A start and a snapshot bring back the keys that a store had, in about the memory that it counted.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RebuiltIndexTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(1_000)]
    public void Series_that_have_shrunk_keep_their_prefixes(long expireAt)
    {
        using var fixture = new StoreFixture();
        for (var sensor = 0; sensor < 100; sensor++)
        {
            foreach (var (from, to, kept) in new[] { (0, 60, 5), (60, 115, 50) })
            {
                for (var hour = from; hour < to; hour++)
                    fixture.Group.Write(Keyspace.User, KeyOf(sensor, hour), new RecordHeader(1, expireAt * (1 + (sensor * 37 % 100))), [1]);
                for (var hour = 0; hour < to - kept; hour++)
                    fixture.Group.Remove(Keyspace.User, KeyOf(sensor, hour));
            }

            fixture.Complete();
        }

        var allowed = fixture.Group.IndexBytesOf(Keyspace.User) * 9 / 8;
        fixture.Checkpoint();
        fixture.Restart();
        Assert.InRange(fixture.Group.IndexBytesOf(Keyspace.User), 1, allowed);
        using var snapshot = fixture.Group.OpenSnapshot();
        using var install = fixture.Store.Open(2).BeginInstall();
        Copy(snapshot, install, chunks: int.MaxValue);
        install.Complete(snapshot.Position);
        Assert.InRange(fixture.Store.Open(2).IndexBytesOf(Keyspace.User), 1, allowed);

        static byte[] KeyOf(int sensor, int hour) =>
            Encoding.ASCII.GetBytes($"019400{sensor:x2}-51c7-7b1e-9c53-7d2a60f1e8b4:sensor:outdoor-temperature:{hour:D6}");
    }

    /// <summary>A second leaf would need an inner node, which takes more than these keys do.</summary>
    [Fact]
    public void A_small_index_stays_one_leaf()
    {
        using var fixture = new StoreFixture();
        fixture.Group.Write(Keyspace.User, "z"u8, default, [1]);
        for (byte i = 0; i < 20; i++)
            fixture.Group.Write(Keyspace.User, [.. new byte[70], i], default, [1]);
        fixture.Complete();
        Assert.InRange(fixture.Group.IndexBytesOf(Keyspace.User), 1, 2_048);
        fixture.Checkpoint();
        fixture.Restart();
        Assert.InRange(fixture.Group.IndexBytesOf(Keyspace.User), 1, 2_048);
    }

    [Theory]
    [InlineData(-1)]
    [InlineData(1)]
    public void A_start_refuses_another_number_of_keys_than_the_manifest_has(int difference)
    {
        using var fixture = new StoreFixture(KeyFileTests.Options);
        for (var key = 0; key < 200; key++)
            fixture.Put(key, new byte[1_000]);
        fixture.Checkpoint();
        fixture.Store.Dispose();
        var sequences = StoreManifest.List(fixture.Disk, "/store");
        var manifest = StoreManifest.TryLoad(fixture.Disk, "/store", sequences[0])!;
        sequences.ForEach(sequence => StoreManifest.Delete(fixture.Disk, "/store", sequence));
        (manifest with { Keys = manifest.Keys + difference }).Save(fixture.Disk, "/store");
        var refusal = Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(fixture.Disk, "/store", fixture.Options));
        Assert.Contains($"has 200 keys, and its manifest says {200 + difference}", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>The two logs differ only before the block by which a key file is recognised.</summary>
    [Fact]
    public void A_start_reads_the_log_if_a_key_file_has_other_keys()
    {
        using var fixture = Fill(first: 0);
        using var other = Fill(first: 1);
        var (hash, own) = (fixture.Group.ComputeHash(), fixture.Disk.ReadAll("/store/keys.0"));
        KeyFileTests.Replace(fixture.Disk, "/store/keys.0", other.Disk.ReadAll("/store/keys.0"));
        fixture.Restart();
        Assert.Equal(hash, fixture.Group.ComputeHash());
        Assert.Equal(own, fixture.Disk.ReadAll("/store/keys.0"));

        static StoreFixture Fill(int first)
        {
            var fixture = new StoreFixture(KeyFileTests.Options);
            for (var key = 0; key < 200; key++)
                fixture.Put(key == 0 ? first * 199 : key, new byte[1_000]);
            fixture.Checkpoint();
            return fixture;
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_keys_of_an_unfinished_snapshot_are_not_missed(bool usesKeyFiles)
    {
        using var fixture = new StoreFixture(KeyFileTests.Options with { UsesKeyFiles = usesKeyFiles });
        for (var key = 0; key < 200; key++)
            fixture.Put(key, new byte[1_000]);
        using (var snapshot = fixture.Group.OpenSnapshot())
        using (var install = fixture.Store.Open(2).BeginInstall())
        {
            Copy(snapshot, install, chunks: 20);
            Assert.InRange(fixture.Store.LiveKeys, 250, 399);
            fixture.Checkpoint();
        }

        fixture.Restart();
        Assert.Equal(200, fixture.Store.LiveKeys);
    }

    private static void Copy(ISnapshotReader snapshot, ISnapshotWriter install, int chunks)
    {
        using var chunk = new PooledBuffer();
        for (var hasMore = true; hasMore && chunks-- > 0; chunk.Clear())
        {
            hasMore = snapshot.ReadChunk(chunk, 4096);
            install.Write(chunk.Span);
        }
    }
}
