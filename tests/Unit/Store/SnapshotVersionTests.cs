using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Snapshots;
using RaftKv.Testing.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Snapshots between programs of different versions.</summary>
public class SnapshotVersionTests
{
    private static readonly AppliedPosition Position = new(1, 2, 7);
    private static readonly RecordHeader Header = new(5, 9);

    /// <summary>A future program, which writes version 2 from feature level 10 on, and version 3 from level 12 on.</summary>
    private static readonly SnapshotVersions Later = new(0, 10, 12);

    /// <summary>
    /// For each version: its first feature level, and the snapshot of one record <c>k</c> = <c>v</c>. Rows never change. A new version adds one.
    /// </summary>
    private static readonly (int Level, string Bytes)[] Examples =
    [
        (0, "44000000358091220000000001" + "00000000010100000001000000050000000000000009000000000000006B76"
            + "0100000000000000010000000000000002000000000000000700000000000000"),
    ];

    [Fact]
    public void Each_version_has_an_example_and_a_level_that_this_program_reaches()
    {
        Assert.Equal(SnapshotVersions.Known.Newest, Examples.Length);
        Assert.Equal(SnapshotVersions.Known.Newest, SnapshotVersions.Known.VersionAt(FeatureLevel.Current));
    }

    [Fact]
    public void Both_stores_write_the_example_of_each_feature_level()
    {
        using var faster = new StoreFixture();
        using var memory = new MemoryStateStore();
        foreach (var group in new[] { faster.Group, memory.Open(1) })
        {
            group.Write(Keyspace.User, "k"u8, Header, "v"u8);
            group.CompleteEntry(Position);
            for (var level = FeatureLevel.First; level <= FeatureLevel.Current; level++)
            {
                using var reader = group.OpenSnapshot(level);
                Assert.Equal(Examples.Last(e => e.Level <= level).Bytes, Convert.ToHexString(ReadChunk(reader)));
            }
        }
    }

    [Fact]
    public void The_example_of_each_version_is_installed()
    {
        foreach (var (_, bytes) in Examples)
        {
            using var store = new StoreFixture();
            using var writer = store.Group.BeginInstall();
            writer.Write(Convert.FromHexString(bytes));
            writer.Complete(Position);
            using var value = new PooledBuffer();
            Assert.True(store.Group.Read(Keyspace.User, "k"u8, value, out var header));
            Assert.Equal(Header, header);
            Assert.Equal("v"u8.ToArray(), value.Span.ToArray());
        }
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(9, 1)]
    [InlineData(10, 2)]
    [InlineData(11, 2)]
    [InlineData(12, 3)]
    [InlineData(int.MaxValue, 3)]
    public void A_later_program_writes_a_version_from_its_level_on_and_reads_all_versions(int level, int version)
    {
        using var encoder = new OneRecord(Later.VersionAt(level));
        using var decoder = new RecordCounter(Later);
        // The frame of the record, and the last frame.
        foreach (var frame in new[] { ReadChunk(encoder, 20), ReadChunk(encoder) })
        {
            Assert.Equal(version - 1, frame[12] >> SnapshotFormat.VersionShift);
            decoder.Write(frame);
        }

        decoder.Complete(Position);
        Assert.Equal(1, decoder.Installed);
    }

    [Fact]
    public void Below_its_level_a_later_program_writes_the_bytes_of_the_first_version()
    {
        using var encoder = new OneRecord(Later.VersionAt(9));
        Assert.Equal(Examples[0].Bytes, Convert.ToHexString(ReadChunk(encoder)));
    }

    [Theory]
    [InlineData(new[] { 0 }, "version 1")]
    [InlineData(new[] { 0, 10 }, "versions 1 to 2")]
    public void A_later_version_is_refused_by_its_number(int[] levels, string known)
    {
        using var encoder = new OneRecord(levels.Length + 1);
        using var decoder = new RecordCounter(new SnapshotVersions(levels));
        Assert.Equal(
            $"the snapshot has format version {levels.Length + 1}, and this program reads {known}: "
                + "install the version of RaftKv that the other nodes run",
            Assert.Throws<InvalidDataException>(() => decoder.Write(ReadChunk(encoder))).Message);
    }

    [Fact]
    public void Frames_of_different_versions_are_refused()
    {
        using var first = new OneRecord(1);
        using var second = new OneRecord(2);
        using var decoder = new RecordCounter(Later);
        decoder.Write(ReadChunk(first, 20));
        ReadChunk(second, 20);
        var refusal = Assert.Throws<InvalidDataException>(() => decoder.Write(ReadChunk(second)));
        Assert.Equal("not a snapshot: its frames have different versions", refusal.Message);
    }

    private static byte[] ReadChunk(ISnapshotReader reader, int maxBytes = 1_000)
    {
        using var chunk = new PooledBuffer();
        Assert.True(reader.ReadChunk(chunk, maxBytes));
        return chunk.Span.ToArray();
    }

    private sealed class OneRecord(int version) : SnapshotEncoder(SnapshotVersionTests.Position, version)
    {
        private bool _hasEnded;

        public override void Dispose() => _hasEnded = true;

        protected override bool AppendNext(PooledBuffer into)
        {
            if (_hasEnded)
                return false;
            var start = BeginRecord(into, new Space(0, Keyspace.User));
            into.Write("k"u8);
            into.Write("v"u8);
            CompleteRecord(into, start, 1, Header);
            _hasEnded = true;
            return true;
        }
    }

    private sealed class RecordCounter(SnapshotVersions versions) : SnapshotDecoder(versions)
    {
        private int _added;

        public int Installed { get; private set; }

        public override void DropOldState() => Installed = 0;

        protected override void Add(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value) => _added++;

        protected override void Install(AppliedPosition position) => Installed = _added;

        protected override void Abandon() => _added = 0;
    }
}
