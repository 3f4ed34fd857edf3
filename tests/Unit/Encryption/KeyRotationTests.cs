using System.Buffers.Binary;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Encryption;

/// <summary>Directories with several data keys, master keys and files.</summary>
public sealed class KeyRotationTests
{
    private const string Home = "/data", KeysPath = "/data/keys";
    private const long Day = 86_400_000;

    private static readonly string[] Masters = [MasterKey.CreateText(), MasterKey.CreateText(), MasterKey.CreateText()];

    private readonly SimulatedFileSystem _files = new(Home);
    private long _now = 20_000 * Day;

    [Theory]
    [InlineData(0, 1, 2)]
    [InlineData(1, 0, 2)]
    [InlineData(2, 1, 0)]
    public void Each_file_opens_only_with_its_own_key_and_salt_after_a_change_of_the_master_key(int first, int second, int third)
    {
        var (ring, files) = (Create(), new List<(byte[] Header, byte[] Seal)>());
        for (var i = 0; i < 6; i++, _now += 4 * Day)
        {
            files.Add((new byte[KeyRing.FileHeaderBytes], new byte[FileCipher.SealBytes]));
            ring.CreateCipher(files[i].Header).Seal([], [], [], files[i].Seal);
        }

        Assert.Equal([1, 1, 2, 2, 3, 3], files.Select(file => (int)file.Header[0]));
        foreach (var opened in new[] { ring, Open(first, second, third), Open(first) })
        {
            Assert.Equal(
                [(1u, 20_000L), (2u, 20_008L), (3u, 20_016L)], opened.Keys.Select(k => (k.Number, k.Created.ToUnixTimeMilliseconds() / Day)));
            foreach (var (header, seal) in files)
            {
                Assert.Same(header, Assert.Single(files, other => opened.OpenCipher(other.Header)!.TryOpen([], seal, [], [])).Header);
                Assert.False(opened.OpenCipher([(byte)((header[0] % 3) + 1), .. header[1..]])!.TryOpen([], seal, [], []));
                Assert.False(opened.OpenCipher([.. header[..^1], (byte)~header[^1]])!.TryOpen([], seal, [], []));
                Assert.Null(opened.OpenCipher([0, .. header[1..]]));
                Assert.Null(opened.OpenCipher([header[0], 0, 0, 1, .. header[4..]]));
            }
        }

        Assert.Throws<MasterKeyException>(() => Open(second, third));
    }

    [Theory]
    [InlineData(-8 * Day, 2)]
    [InlineData((7 * Day) - 1, 2)]
    [InlineData(7 * Day, 3)]
    public void The_age_of_the_newest_key_decides_about_a_successor_also_after_a_restart(long age, uint newest)
    {
        var ring = Create();
        _now += 3 * Day;
        ring.Rotate();
        _now += age;
        var before = _files.ReadAll(KeysPath);
        ring = Open(0, 1);
        Assert.Equal(before, _files.ReadAll(KeysPath));
        ring.CreateCipher(new byte[KeyRing.FileHeaderBytes]);
        Assert.Equal(newest, ring.Newest);
    }

    [Fact]
    public void A_failed_sync_is_thrown_and_its_key_is_not_used()
    {
        var ring = Create();
        _now += 7 * Day;
        _files.FailSync(1);
        Assert.Throws<IOException>(() => ring.CreateCipher(new byte[KeyRing.FileHeaderBytes]));
        Assert.Equal(1u, ring.Newest);
        _files.FailSync(1);
        Assert.Throws<IOException>(() => Open(1, 0));
    }

    [Fact]
    public void Each_changed_byte_of_the_list_is_refused_even_with_a_matching_checksum()
    {
        Create().Rotate();
        var sound = _files.ReadAll(KeysPath)[..^4];
        for (var i = FileFormat.HeadBytes; i < sound.Length; i++)
            Assert.Throws<MasterKeyException>(() => OpenContent([.. sound[..i], (byte)(sound[i] ^ 3), .. sound[(i + 1)..]]));
        Assert.Throws<MasterKeyException>(() => OpenContent([.. sound[..28], 0, 0, 0, 0]));
        Assert.Throws<UnsupportedFormatException>(() => OpenContent([.. KeyRing.Format.Head(2), .. sound[FileFormat.HeadBytes..]]));
        Assert.Equal(2u, OpenContent(sound).Newest);
        _files.FlipBit(KeysPath, sound.Length * 8L);
        Assert.Throws<MasterKeyException>(() => Open(0));

        KeyRing OpenContent(byte[] content)
        {
            AtomicFile.Replace(_files, KeysPath, [.. content, .. BitConverter.GetBytes(Crc32C.Compute(content))]);
            return Open(0);
        }
    }

    [Fact]
    public void A_node_adds_up_the_files_of_each_key_in_its_log_and_all_its_stores()
    {
        using var directory = DataDirectory.Open(_files, new MemoryDisk(), Path.GetFullPath(Home), new DataDirectoryRequest
        {
            Name = "n1", Cluster = 77, Members = Membership.CreateFirst([("n1", "n1:7001")]), Stores = 2, FreshIncarnation = 9, MasterKey = Master(0),
        });
        var encryption = new NodeEncryption("n1", _files, directory);
        Assert.True(encryption.Rotate() && encryption.Rotate());
        Write(directory.WalPath, WalSegmentHeader.FileName(1), WriteAheadLog.Format, key: 1, length: 1000);
        Write(directory.WalPath, WalSegmentHeader.FileName(2), WriteAheadLog.Format, key: 2, length: 2000);
        Write(directory.StorePath(0), "a-note", FasterStateStore.Format, key: 1, length: 5000);
        Write(directory.StorePath(0), "log.1", FasterStateStore.LogFormat, key: 1, length: 100);
        Write(directory.StorePath(1), "log.0", FasterStateStore.LogFormat, key: 1, length: FileFormat.HeadBytes + 1);
        Write(directory.StorePath(1), "log.1", FasterStateStore.LogFormat, key: 1, length: 30);
        Write(directory.StorePath(1), "manifest-1", FasterStateStore.Format, key: 2, length: 400);
        Assert.Equal([(3u, 0L), (2u, 2400L), (1u, 1130L)], encryption.Describe().DataKeys.Select(key => (key.Number, key.Bytes)));
        Assert.Equal(Master(0).Id, encryption.Describe().MasterKey);

        void Write(string folder, string name, FileFormat format, uint key, int length)
        {
            var content = new byte[5000];
            BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(format.KeyOffset), key);
            _files.CreateDirectory(folder);
            AtomicFile.Replace(_files, Path.Combine(folder, name), content.AsSpan(0, length));
        }
    }

    [Fact]
    public void A_disabled_master_key_is_skipped_and_a_bad_line_after_a_good_one_is_refused()
    {
        Assert.Equal([Master(0).Id, Master(2).Id], MasterKey.Parse($"#{Masters[1]}\n{Masters[0]}\n# {Masters[1]}\n\n{Masters[2]}", "k").Ids);
        foreach (var bad in new[] { Convert.ToBase64String(new byte[31]), Convert.ToBase64String(new byte[33]), new string('a', 66) })
        {
            var refusal = Assert.Throws<MasterKeyException>(() => MasterKey.Parse($"{Masters[0]}\n{bad}", "k"));
            Assert.StartsWith("line 2 of k is not a key", refusal.Message, StringComparison.Ordinal);
        }

        Assert.DoesNotContain(Masters[0], Assert.Throws<MasterKeyException>(() => MasterKey.Read(Masters[0])).Message, StringComparison.Ordinal);
    }

    private static MasterKey Master(params int[] lines) => MasterKey.Parse(string.Join('\n', lines.Select(i => Masters[i])), "k");

    private KeyRing Create() => KeyRing.Create(_files, Home, Master(0), owner: 17, () => _now);

    private KeyRing Open(params int[] masters) => KeyRing.Open(_files, Home, Master(masters), owner: 17, () => _now);
}
