using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A data directory and the master keys with which a node is started.</summary>
public sealed class EncryptedDirectoryTests
{
    private static readonly string Home = Path.GetFullPath("/data");

    private static readonly MasterKey Key = MasterKey.Parse(MasterKey.CreateText(), "key file k");
    private static readonly WalIdentity Log = new(Guid.Empty, 1);

    private readonly SimulatedFileSystem _files = new();

    [Fact]
    public void An_encrypted_directory_opens_with_its_key_only_and_a_refusal_changes_nothing()
    {
        Found(Key);
        var before = Content();

        AssertRefused(null, $"data directory {Home} is encrypted: start the node with its master key, by --key-file FILE or the variable RAFTKV_KEY");
        AssertRefused(MasterKey.Parse(MasterKey.CreateText(), "the variable RAFTKV_KEY"), "and the variable RAFTKV_KEY has ");
        Assert.Equal(before, Content());
        Assert.NotNull(Open(Key));
    }

    [Fact]
    public void A_plain_directory_is_refused_with_a_key()
    {
        Found(null);

        AssertRefused(Key, $"data directory {Home} is not encrypted, and the node was started with key file k: ");
        Assert.Null(Open(null));
    }

    [Fact]
    public void A_missing_damaged_or_foreign_key_list_has_its_own_message()
    {
        Found(Key);
        var keys = _files.ReadAll(Home + "/keys");
        _files.FlipBit(Home + "/keys", 500);
        AssertRefused(Key, $"{Path.Combine(Home, "keys")} is damaged, ");
        _files.Drop(Home + "/keys");
        AssertRefused(Key, $"data directory {Home} is encrypted, and its file 'keys' is missing: ");
        AssertRefused(null, $"data directory {Home} is encrypted, and its file 'keys' is missing: ");

        KeyRing.Create(_files, Home, Key, owner: 5, () => 0);
        AssertRefused(Key, $"{Path.Combine(Home, "keys")} belongs to another data directory; ");
        using (var file = _files.Open(Home + "/keys", Engine.Io.OpenMode.Existing))
            file.Write(0, keys);
        Assert.NotNull(Open(Key));
    }

    [Fact]
    public void A_start_that_failed_before_the_node_met_its_peers_decides_nothing()
    {
        Open(Key);
        Assert.Null(Open(null));
        Assert.False(_files.FileExists(Home + "/keys"));
        Assert.NotNull(Open(Key));
    }

    /// <summary>Creates a directory with a log.</summary>
    private void Found(MasterKey? key)
    {
        using var directory = OpenDirectory(key);
        var options = new WalOptions { SegmentSize = 65536, FirstSegmentSize = 65536, Keys = directory.Keys };
        WriteAheadLog.Open(_files, directory.WalPath, options, Log).Dispose();
        directory.MakeFinal(directory.Identity with { IsFinal = true });
    }

    private KeyRing? Open(MasterKey? key)
    {
        using var directory = OpenDirectory(key);
        return directory.Keys;
    }

    private DataDirectory OpenDirectory(MasterKey? key) => DataDirectory.Open(_files, new MemoryDisk(), Home, new DataDirectoryRequest
    {
        Name = "n1", Cluster = 77, Members = Membership.CreateFirst([("n1", "n1:7001")]), Stores = 1, FreshIncarnation = 1000, MasterKey = key,
    });

    private void AssertRefused(MasterKey? key, string sentence) =>
        Assert.Contains(sentence, Assert.Throws<DataDirectoryException>(() => Open(key)).Message, StringComparison.Ordinal);

    private List<string> Content() =>
        [.. new[] { Home, Home + "/wal" }.SelectMany(directory => _files.List(directory).Select(name => Path.Combine(directory, name)))
            .Where(path => !_files.DirectoryExists(path)).Select(path => $"{path} {Convert.ToHexString(_files.ReadAll(path))}")];
}
