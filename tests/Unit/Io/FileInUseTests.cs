using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Wal.Log;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Unit.Store;
using RaftKv.Tests.Unit.Wal;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

/// <summary>Another program has files of a log or a store open, with the consequences that this has on Windows.</summary>
public class FileInUseTests : WalFixture
{
    private const string StoreHome = "/node/store";
    private const int StoreKeys = 20;

    private readonly InterposedFileSystem _files;
    private ulong _last;

    public FileInUseTests() => _files = new InterposedFileSystem(Files);

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 10)];

    [Fact]
    public void The_log_continues_and_deletes_its_segments_when_they_are_closed()
    {
        using var log = WriteAheadLog.Open(_files, Home, Options, Identity);
        Append(log, 50);
        var held = HoldAll(Home);
        Append(log, 200);
        Assert.All(held, path => Assert.True(Files.FileExists(path), path));
        _files.IsInUse = null;
        Append(log, 1);
        Assert.DoesNotContain(held, path => path.EndsWith(".seg", StringComparison.Ordinal) && Files.FileExists(path));
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public void The_log_survives_refusals_of_any_step_and_recovers_beside_undeleted_segments(int seed)
    {
        using var log = WriteAheadLog.Open(_files, Home, Options, Identity);
        Append(log, 10 * seed);
        var held = HoldAll(Home);
        RunWithRandomRefusals(seed, held, 300, () => Append(log, 1));
        Append(log, 20);
        Files = Files.Crash((ulong)seed);
        using var again = Open();
        Assert.Equal(Payload(1, _last, 1, 3000), Read(again, 1, _last, _last)[0].Payload.ToArray());
    }

    [Fact]
    public void Checkpoints_continue_and_delete_obsolete_files_when_they_are_closed()
    {
        using var store = FasterStateStore.Open(_files, StoreHome, StoreFixture.Small);
        Overwrite(store, 3);
        var held = HoldAll(StoreHome);
        Overwrite(store, 30);
        Assert.All(held, path => Assert.True(Files.FileExists(path), path));
        _files.IsInUse = null;
        Overwrite(store, 1);
        Assert.Equal(["reserve"], held.Where(Files.FileExists).Select(path => Path.GetFileName(path)));
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_store_survives_refusals_of_any_step_and_recovers_beside_undeleted_files(int seed)
    {
        using (var store = FasterStateStore.Open(_files, StoreHome, StoreFixture.Small))
        {
            Overwrite(store, seed);
            RunWithRandomRefusals(seed, HoldAll(StoreHome), 30, () => Overwrite(store, 1));
            Overwrite(store, 1);
        }

        var disk = Files.Crash((ulong)seed);
        using var again = FasterStateStore.Open(disk, StoreHome, StoreFixture.Small);
        for (var index = _last - StoreKeys + 1; index <= _last; index++)
        {
            using var value = new PooledBuffer();
            Assert.True(again.Open(1).Read(Keyspace.User, StoreFixture.Key((int)(index % StoreKeys)), value, out _));
            Assert.Equal(StoreFixture.Value((int)index, 1500), value.Span.ToArray());
        }

        // Two checkpoints, each with a manifest and its copy.
        Overwrite(again, 1);
        Assert.Equal(4, disk.List(StoreHome).Count(name => name.StartsWith("manifest-", StringComparison.Ordinal)));
    }

    [Fact]
    public void A_replaced_file_keeps_its_content_and_can_be_read()
    {
        AtomicFile.Replace(_files, Path.Combine("/node", "file"), [1]);
        HoldAll("/node");
        Assert.Throws<FileInUseException>(() => AtomicFile.Replace(_files, Path.Combine("/node", "file"), [2]));
        Assert.Equal([1], AtomicFile.ReadDurable(_files, Path.Combine("/node", "file"), 1)!);
    }

    [Fact]
    public void After_the_start_only_a_rename_is_repeated()
    {
        AtomicFile.Replace(_files, "/node/file", [1]);
        var (retrying, refusals) = (new RetryingFileSystem(_files), 6);
        _files.IsInUse = _ => refusals-- > 0;
        retrying.Open("/node/file", OpenMode.Existing).Dispose();
        retrying.StopWaiting();
        refusals = 1;
        Assert.Throws<FileInUseException>(() => retrying.DeleteFile("/node/file"));
        refusals = 6;
        Assert.Throws<FileInUseException>(() => retrying.Rename("/node/file", "/node/other"));
        retrying.Rename("/node/file", "/node/other");
    }

    private HashSet<string> HoldAll(string directory)
    {
        var held = Files.List(directory).Select(name => Path.Combine(directory, name)).ToHashSet();
        _files.IsInUse = held.Contains;
        return held;
    }

    private void RunWithRandomRefusals(int seed, HashSet<string> held, int steps, Action step)
    {
        var random = new SeededRandom((ulong)seed);
        _files.IsInUse = path => held.Contains(path) || random.Below(3) == 0;
        for (var i = 0; i < steps; i++)
        {
            if (Record.Exception(step) is { } refusal)
                Assert.IsType<FileInUseException>(refusal);
        }

        _files.IsInUse = held.Contains;
    }

    private void Append(WriteAheadLog log, int entries)
    {
        for (var i = 0; i < entries; i++)
        {
            RunUpkeep();
            log.Write(Entries(1, _last + 1, _last + 1, size: 3000));
            if (_last++ > 0)
                log.Write(Start(1, _last - 1, 1));
        }

        RunUpkeep();

        void RunUpkeep()
        {
            while (log.RunBackgroundStep() || log.Compact())
            {
            }
        }
    }

    private void Overwrite(FasterStateStore store, int checkpoints)
    {
        var group = store.Open(1);
        for (var i = 0; i < checkpoints; i++)
        {
            for (var key = 0; key < StoreKeys; key++)
            {
                var index = (int)++_last;
                group.Write(Keyspace.User, StoreFixture.Key(index % StoreKeys), new RecordHeader(_last, 0), StoreFixture.Value(index, 1500));
                group.CompleteEntry(new AppliedPosition(_last, 1, 0));
            }

            Assert.True(store.TryBeginCheckpoint());
            Wait.Until(() => store.PollCheckpoint() is not null);
        }
    }
}
