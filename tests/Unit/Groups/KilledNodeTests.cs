using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>
/// A process is killed between the renaming of a small file and the sync of its directory. The next process reads the
/// new file and acts on it, so a power cut must not bring the old one back.
/// </summary>
public sealed class KilledNodeTests
{
    private static readonly string Home = Path.GetFullPath("/data/n1");
    private static readonly string Peers = Path.Combine(Home, "peers");

    private SimulatedFileSystem _files = new();

    [Fact]
    public void An_accepted_peer_survives_a_power_cut_although_the_process_that_recorded_it_was_killed()
    {
        _files = new SimulatedFileSystem(Home);
        Assert.Equal(PeerCheck.Accepted, PeerRegistry.Open(_files, Peers).Check(2, "n2", 20));
        KilledAtTheDirectory("peers", () => PeerRegistry.Open(_files, Peers).Check(3, "n3", 30));
        Assert.Equal(PeerCheck.Accepted, PeerRegistry.Open(_files, Peers).Check(3, "n3", 30));
        AfterEachPowerCut(() => Assert.Equal(PeerCheck.OtherIncarnation, PeerRegistry.Open(_files, Peers).Check(3, "n3", 31)));
    }

    [Fact]
    public void An_opened_identity_survives_a_power_cut_although_the_process_that_wrote_it_was_killed()
    {
        using (var directory = OpenDirectory(1000))
            KilledAtTheDirectory("identity", () => directory.MakeFinal(directory.Identity with { IsFinal = true }));
        Assert.Equal(1000UL, IncarnationOf(2000));
        AfterEachPowerCut(() => Assert.Equal(1000UL, IncarnationOf(3000)));
    }

    /// <summary>The second start must not rely on unsynced changes of the first, above all on a new directory.</summary>
    [Fact]
    public void The_second_start_opens_a_lasting_identity_wherever_the_first_was_killed()
    {
        var killed = true;
        for (var operation = 1; killed; operation++)
        {
            _files = new SimulatedFileSystem();
            for (var i = operation; i < operation + 50; i++)
                _files.FailAtOperation(i, (_, path) => new IOException($"killed at {path}"));
            killed = Record.Exception(() => FirstLife(1000)) is IOException;
            for (var i = operation; i < operation + 50; i++)
                _files.FailAtOperation(i, (_, _) => null);
            // Once an identity is final in one process, all later processes have the same one.
            var incarnation = FirstLife(2000);
            AfterEachPowerCut(() => Assert.Equal(incarnation, IncarnationOf(3000)));
        }
    }

    /// <summary>Ends an action at the first sync of the directory after a file got its name there.</summary>
    private void KilledAtTheDirectory(string file, Action action)
    {
        var renamed = false;
        for (var i = _files.Operations + 1; i < _files.Operations + 20; i++)
        {
            _files.FailAtOperation(i, (kind, path) =>
            {
                renamed |= kind == DeviceOperation.Name && path == Path.Combine(Home, file);
                return renamed && kind == DeviceOperation.Sync ? new IOException($"killed while syncing {path}") : null;
            });
        }

        Assert.Throws<IOException>(action);
        Assert.True(renamed);
        for (var i = _files.Operations + 1; i < _files.Operations + 20; i++)
            _files.FailAtOperation(i, (_, _) => null);
    }

    private void AfterEachPowerCut(Action check)
    {
        var before = _files;
        for (var seed = 1UL; seed <= 12; seed++)
        {
            _files = before.Crash(seed);
            check();
        }
    }

    private DataDirectory OpenDirectory(ulong freshIncarnation) => DataDirectory.Open(
        _files, new MemoryDisk(), Home,
            new DataDirectoryRequest
            {
                Name = "n1", Cluster = 77,
                Members = Membership.CreateFirst([("n1", "n1:7001"), ("n2", "n2:7001"), ("n3", "n3:7001")]), Stores = 1,
                FreshIncarnation = freshIncarnation
            });

    private ulong IncarnationOf(ulong freshIncarnation)
    {
        using var directory = OpenDirectory(freshIncarnation);
        return directory.Identity.Incarnation;
    }

    /// <summary>Opens the directory, creates a node's first files, and makes the identity final.</summary>
    private ulong FirstLife(ulong freshIncarnation)
    {
        using var directory = OpenDirectory(freshIncarnation);
        if (directory.IsNew)
        {
            _files.CreateDirectory(directory.WalPath);
            _files.CreateDirectory(directory.StorePath(0));
            directory.MakeFinal(directory.Identity with { IsFinal = true });
        }

        return directory.Identity.Incarnation;
    }
}
