using System.Buffers.Binary;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness.Fuzz;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Fuzz;

/// <summary>Small files of the data directory: identity, members, peers.</summary>
public class NodeFileFuzzTests
{
    private const string Home = "/node";

    [Fact]
    public void Identities_are_read_or_refused() => Fuzzer.Run(
        new FuzzTarget
        {
            Corpus = [Identity("n1", final: true), Identity(new string('n', 64), final: true), Identity("n1", final: false)],
            Read = OpenDirectory,
            Refusals = [typeof(DataDirectoryException), typeof(UnsupportedFormatException)],
            Reseal = Reseal,
            // The file contains a number of groups, at most 1,024, which are created.
            FixedBytes = 1 << 20,
        },
        16_000);

    [Fact]
    public void Lists_of_peers_are_read_or_refused() => Fuzzer.Run(
        new FuzzTarget
        {
            Corpus = [Registry(1), Registry(2), Registry(31)], Read = OpenRegistry,
            Refusals = [typeof(InvalidDataException), typeof(UnsupportedFormatException)], Reseal = Reseal, BytesPerByte = 32
        },
        16_000);

    [Fact]
    public void Lists_of_members_are_read_or_refused() => Fuzzer.Run(
        new FuzzTarget
        {
            Corpus = [Members(1), Members(3), Members(31)], Read = OpenMembers,
            Refusals = [typeof(DataDirectoryException), typeof(UnsupportedFormatException)], Reseal = Reseal, BytesPerByte = 32
        },
        16_000);

    [Fact]
    public void Lists_of_groups_are_read_or_refused() => Fuzzer.Run(
        new FuzzTarget
        {
            Corpus = [Groups(1), Groups(3), Groups(64)], Read = OpenGroups,
            Refusals = [typeof(DataDirectoryException), typeof(UnsupportedFormatException)], Reseal = Reseal, BytesPerByte = 64
        },
        16_000);

    private static bool OpenGroups(byte[] content)
    {
        var written = GroupFile.Encode(GroupFile.Decode(Home, content));
        Assert.Equal(written, GroupFile.Encode(GroupFile.Decode(Home, written)));
        return true;
    }

    private static byte[] Groups(int count) =>
        GroupFile.Encode(GroupMap.CreateFirst(count, 3).With(DataGroup.New((uint)count + 1, 0, [1, 70]) with { Leader = 70 }));

    private static bool OpenMembers(byte[] content)
    {
        var members = MemberFile.Decode(Home, content);
        // A file that can be read can also be written.
        var written = MemberFile.Encode(members);
        Assert.Equal(written, MemberFile.Encode(MemberFile.Decode(Home, written)));
        return true;
    }

    private static byte[] Members(int count)
    {
        var members = Membership.CreateFirst(Enumerable.Range(1, count).Select(n => ($"node-{n}", $"10.0.0.{n}:7001")));
        return MemberFile.Encode(count == 1 ? members : members.Without(2));
    }

    private static bool OpenDirectory(byte[] identity)
    {
        var files = new SimulatedFileSystem();
        files.CreateDirectory(Home);
        Put(files, $"{Home}/identity", identity);
        Put(files, $"{Home}/members", MemberFile.Encode(Request("n1").Members));
        using var directory = DataDirectory.Open(files, new MemoryDisk(), Home, Request("n1"));
        // A final identity is used. A provisional one is replaced by that of this start.
        Assert.Equal(directory.IsNew, !directory.Identity.IsFinal);
        return directory.Identity is { IsFinal: true, Name: "n1", Founders: "n1,n2,n3" };
    }

    private static bool OpenRegistry(byte[] content)
    {
        var files = new SimulatedFileSystem();
        files.CreateDirectory(Home);
        Put(files, $"{Home}/peers", content);
        var registry = PeerRegistry.Open(files, $"{Home}/peers");
        // A registry that can be read also stores new peers.
        registry.Check(1_000_000, "newcomer", 5);
        return PeerRegistry.Open(files, $"{Home}/peers").Check(1_000_000, "newcomer", 5) == PeerCheck.Accepted;
    }

    private static byte[] Identity(string name, bool final)
    {
        var files = new SimulatedFileSystem();
        using (var directory = DataDirectory.Open(files, new MemoryDisk(), Home, Request(name)))
        {
            if (final)
                directory.MakeFinal(directory.Identity with { IsFinal = true });
        }

        return files.ReadAll($"{Home}/identity");
    }

    private static byte[] Registry(int peers)
    {
        var files = new SimulatedFileSystem();
        files.CreateDirectory(Home);
        var registry = PeerRegistry.Open(files, $"{Home}/peers");
        for (ulong i = 1; i <= (ulong)peers; i++)
            registry.Check(i, $"node-{i}", 1000 + i);
        return files.ReadAll($"{Home}/peers");
    }

    private static DataDirectoryRequest Request(string name) =>
        new()
        {
            Name = name, Cluster = 7, Members = Membership.CreateFirst([(name, "n1:7001"), ("n2", "n2:7001"), ("n3", "n3:7001")]), Stores = 2,
            FreshIncarnation = 99
        };

    private static byte[] Reseal(byte[] content)
    {
        if (content.Length < 4)
            return content;
        byte[] output = [.. content];
        BinaryPrimitives.WriteUInt32LittleEndian(output.AsSpan(output.Length - 4), Crc32C.Compute(output.AsSpan(0, output.Length - 4)));
        return output;
    }

    private static void Put(SimulatedFileSystem files, string path, ReadOnlySpan<byte> content)
    {
        using var file = files.Open(path, OpenMode.CreateNew);
        file.Write(0, content);
    }
}
