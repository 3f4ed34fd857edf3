using System.IO.Compression;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Harness.DataDriven;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>
/// A start uses the key files of release 0.6. The recorded stores have small pages, because a node writes key files only for a log of 64 MiB,
/// which cannot be compressed if it is encrypted. RAFTKV_REWRITE=1 records a missing store, and never replaces a recording.
/// </summary>
public sealed class FrozenKeyFileTests
{
    private const string Store = "/store", Ring = "/ring";

    private static MasterKey Master => MasterKey.Parse(Convert.ToBase64String([.. Enumerable.Range(1, 32).Select(i => (byte)i)]), "the test");

    [Theory]
    [InlineData("key-files-1.gz", false)]
    [InlineData("key-files-2.gz", true)]
    public void A_start_takes_the_same_keys_from_released_key_files_as_from_the_log(string name, bool isEncrypted)
    {
        var path = Path.Combine(DataDrivenFile.FindInRepository("tests/Unit/Store/testdata"), name);
        if (!File.Exists(path) && Environment.GetEnvironmentVariable("RAFTKV_REWRITE") == "1")
            Record(path, isEncrypted);
        var (read, deleted) = (new SortedSet<string>(), new List<string>());
        var disk = new InterposedFileSystem(Load(path)) { BeforeRead = file => read.Add(file), BeforeDelete = deleted.Add };
        var keyFiles = disk.List(Store).Select(file => $"{Store}/{file}").Where(IsKeyFile).Order().ToList();
        Assert.NotEmpty(keyFiles);

        Assert.Equal(ComputeHash(Load(path), usesKeyFiles: false), ComputeHash(disk, usesKeyFiles: true));
        Assert.Equal(keyFiles, read.Where(IsKeyFile));
        // A start deletes each file that it refuses.
        Assert.DoesNotContain(deleted, IsKeyFile);

        ulong ComputeHash(IFileSystem files, bool usesKeyFiles)
        {
            var keys = isEncrypted ? KeyRing.Open(files, Ring, Master, owner: 1, () => 0) : null;
            using var store = FasterStateStore.Open(files, Store, KeyFileTests.Options with { Keys = keys, UsesKeyFiles = usesKeyFiles });
            return store.Open(1).ComputeHash();
        }
    }

    private static bool IsKeyFile(string path) => Path.GetFileName(path).StartsWith(KeyFile.Prefix, StringComparison.Ordinal);

    private static void Record(string path, bool isEncrypted)
    {
        var ring = new SimulatedFileSystem();
        ring.CreateDirectory(Ring);
        var keys = isEncrypted ? KeyRing.Create(ring, Ring, Master, owner: 1, () => 0) : null;
        using var fixture = KeyFileTests.Fill(KeyFileTests.Options with { Keys = keys }, keys: 50);
        fixture.Store.Dispose();
        using var recording = new BinaryWriter(new GZipStream(File.Create(path), CompressionLevel.SmallestSize));
        foreach (var (disk, directory) in new[] { (ring, Ring), (fixture.Disk, Store) })
        {
            foreach (var file in disk.List(directory).Select(file => $"{directory}/{file}"))
            {
                var content = disk.ReadAll(file);
                recording.Write(file);
                recording.Write(content.Length);
                recording.Write(content);
            }
        }

        recording.Write("");
    }

    private static SimulatedFileSystem Load(string path)
    {
        var disk = new SimulatedFileSystem();
        disk.CreateDirectory(Ring);
        disk.CreateDirectory(Store);
        using var recording = new BinaryReader(new GZipStream(File.OpenRead(path), CompressionMode.Decompress));
        while (recording.ReadString() is { Length: > 0 } name)
        {
            using var file = disk.Open(name, OpenMode.CreateNew);
            file.Write(0, recording.ReadBytes(recording.ReadInt32()));
        }

        return disk;
    }
}
