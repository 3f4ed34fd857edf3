using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>A group's part of a consistent cut.</summary>
public sealed class CutCommandTests
{
    public static TheoryData<CommandKind> Kinds =>
        [.. Enum.GetValues<CommandKind>().Where(kind => !kind.IsReadOnly() && kind != CommandKind.SkipEntry)];

    /// <summary>Only entries that change no data may stand between a cut and its resumption. A later cut then has the same data.</summary>
    [Theory]
    [MemberData(nameof(Kinds))]
    public void A_cut_is_interrupted_by_each_command_that_can_change_data(CommandKind kind)
    {
        using var group = CommandSample.CreateGroup();
        CommandSample.All[kind].Before?.Invoke(group);
        var partition = group.Partition;
        var cut = OpenCut(group);
        group.Partition = partition;
        CommandSample.All[kind].RunCommand(group);
        var later = OpenCut(group);
        var keepsData = kind.Has(CommandTraits.KeepsData);
        if (keepsData)
            Assert.Equal(DataOf(group, later), DataOf(group, cut));
        Assert.Equal(keepsData ? ResultStatus.Ok : ResultStatus.ConditionFailed, Resume(group, cut));
    }

    [Fact]
    public void A_cut_is_resumed_once_and_late_copies_do_no_harm()
    {
        using var group = CommandSample.CreateGroup();
        var (first, second) = (Cut(group), Cut(group));
        Assert.NotEqual(first, second);
        Assert.Equal(ResultStatus.Ok, Resume(group, first));
        Assert.Equal(ResultStatus.ConditionFailed, Resume(group, first));
        Put(group, "x");
        // A late copy of the command makes another cut. It does not make the earlier one valid.
        Cut(group);
        Assert.Equal(ResultStatus.ConditionFailed, Resume(group, second));
    }

    [Fact]
    public void A_cut_can_be_resumed_after_a_restart_and_by_a_replica_with_a_snapshot()
    {
        using var group = CommandSample.CreateGroup();
        var cut = Cut(group);
        group.Restart();
        group.MoveBySnapshot();
        Assert.Equal(ResultStatus.Ok, Resume(group, cut));
        cut = Cut(group);
        Put(group, "x");
        group.MoveBySnapshot();
        Assert.Equal(ResultStatus.ConditionFailed, Resume(group, cut));
    }

    [Fact]
    public void A_cut_has_only_the_data_of_clients()
    {
        using var group = CommandSample.CreateGroup();
        group.Partition = CommandSample.Partition;
        group.Apply(into => PutCommand.Encode(into, "gone"u8, "x"u8, expiry: Expiry.At(group.Time + 1)));
        group.Time += 2;
        var cut = Cut(group);
        group.Machine.Cuts.Begin();
        Put(group, "later");
        Assert.Equal(["expires", "number", "text"], Read(group, cut, new Space(CommandSample.Partition, Keyspace.User)).Select(r => r.Key));
        var described = DescribeCutCommand.ReadResult(new CommandResult(group.Query(into => DescribeCutCommand.Encode(into, cut, 0))));
        Assert.Equal([0, CommandSample.Partition, CommandSample.OtherPartition], described.Partitions.Select(p => p.Number));
        Assert.Equal(group.Time, described.LogTime);
    }

    /// <summary>A cut takes the records of a moving partition from the other group, so this group's changes do not continue them.</summary>
    [Theory]
    [InlineData(false, ResultStatus.Compacted)]
    [InlineData(true, ResultStatus.Ok)]
    public void Changes_of_an_imported_partition_are_known_only_since_its_activation(bool isActiveAtFirst, ResultStatus expected)
    {
        const uint Imported = 9;
        using var group = CommandSample.CreateGroup();
        group.Partition = Imported;
        group.Apply(into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, 1, 1, group.Time));
        using var records = new PooledBuffer();
        TransferredRecords.Write(records, "moved"u8, new RecordHeader(1, 0), "x"u8);
        group.Apply(into => ImportCommand.Encode(into, BeginImportCommand.Backup, 1, 1, records.Span));
        if (isActiveAtFirst)
            Activate();
        var first = OpenCut(group);
        group.Machine.Cuts.Keep(first, id: 7);
        if (!isActiveAtFirst)
            Activate();
        var second = OpenCut(group);
        var read = new ReadCutCommand { Index = second, Space = new Space(Imported, Keyspace.User), MaxBytes = 1_000, Since = 7 };
        Assert.Equal(expected, new CommandResult(group.Query(read.Encode)).Status);

        void Activate()
        {
            group.Partition = Imported;
            group.Apply(into => ActivateCommand.Encode(into, 1, lastRevision: 1, default, PartitionGuards.None));
        }
    }

    /// <summary>A replica with a wrong state can have such a key. An increment without it would fail the check of its whole tenant.</summary>
    [Fact]
    public void A_new_key_is_a_change_whatever_its_revision_and_a_moved_record_is_none()
    {
        using var group = CommandSample.CreateGroup();
        var space = new Space(CommandSample.Partition, Keyspace.User);
        group.Machine.State.Write(space, "moved"u8, new RecordHeader(1, 0), "x"u8);
        group.Machine.Cuts.Keep(OpenCut(group), id: 7);
        group.Machine.State.Write(space, "moved"u8, new RecordHeader(1, 0), "x"u8);
        group.Machine.State.Write(space, "stray"u8, new RecordHeader(1, 0), "x"u8);
        Assert.Equal("stray", Assert.Single(Read(group, OpenCut(group), space, since: 7)).Key);
    }

    [Theory]
    [InlineData(0, 0, ResultStatus.Ok)]
    [InlineData(1, 0, ResultStatus.Compacted)]
    [InlineData(0, 1, ResultStatus.NotFound)]
    public void A_replica_continues_only_a_backup_of_its_own_state(ulong earlierError, ulong presentError, ResultStatus expected)
    {
        using var group = CommandSample.CreateGroup();
        group.Machine.Cuts.Keep(OpenCut(group), id: 7);
        var earlier = group.Machine.PresentState.Hash;
        var cut = OpenCut(group);
        var read = new ReadCutCommand
        {
            Index = cut, Space = new Space(CommandSample.Partition, Keyspace.User), MaxBytes = 1, Since = 7,
            Hash = group.Machine.PresentState.Hash ^ presentError, SinceHash = earlier ^ earlierError,
        };
        Assert.Equal(expected, new CommandResult(group.Query(read.Encode)).Status);
    }

    [Fact]
    public void A_cut_that_is_not_open_says_why()
    {
        using var group = CommandSample.CreateGroup();
        var cut = Cut(group);
        Assert.Equal(CutEnd.Unknown, ReasonOf(group, cut));
        group.Machine.Cuts.Begin();
        group.Machine.Cuts.End(cut, CutEnd.NoSpace);
        group.Machine.Cuts.End(cut, CutEnd.Idle);
        Assert.Equal(CutEnd.NoSpace, ReasonOf(group, cut));
    }

    /// <summary>The first step of a long query runs on the applying thread, the second one later and on another thread.</summary>
    [Fact]
    public void A_cut_that_ends_during_a_read_says_why()
    {
        using var group = CommandSample.CreateGroup();
        var cut = Cut(group);
        Action<PooledBuffer>[] queries =
            [new ReadCutCommand { Index = cut, Space = Keyspace.User, MaxBytes = 1 }.Encode, into => DescribeCutCommand.Encode(into, cut, 0)];
        foreach (var encode in queries)
        {
            using var command = new PooledBuffer();
            using var result = new PooledBuffer();
            encode(command);
            group.Machine.Cuts.Begin();
            group.Machine.PrepareLongQuery(command.Span, result);
            group.Machine.Cuts.End(cut, CutEnd.NoSpace);
            group.Machine.CompleteLongQuery(command.Span, result);
            var answer = new CommandResult(result.Span);
            Assert.Equal(ResultStatus.NotFound, answer.Status);
            Assert.Equal([(byte)CutEnd.NoSpace], answer.Body);
        }
    }

    private static ulong Cut(CommandDriver group)
    {
        group.Partition = 0;
        return new CommandResult(group.Apply(into => CutCommand.Encode(into, node: 1, holdMilliseconds: 100))).Revision;
    }

    private static ResultStatus Resume(CommandDriver group, ulong cut)
    {
        group.Partition = 0;
        return new CommandResult(group.Apply(into => ResumeCutCommand.Encode(into, cut))).Status;
    }

    private static void Put(CommandDriver group, string key)
    {
        group.Partition = CommandSample.Partition;
        group.Apply(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), "x"u8));
        group.Partition = 0;
    }

    private static CutEnd ReasonOf(CommandDriver group, ulong cut)
    {
        var result = new CommandResult(group.Query(new ReadCutCommand { Index = cut, Space = Keyspace.User, MaxBytes = 1 }.Encode));
        Assert.Equal(ResultStatus.NotFound, result.Status);
        return (CutEnd)result.Body[0];
    }

    private static ulong OpenCut(CommandDriver group)
    {
        var cut = Cut(group);
        group.Machine.Cuts.Begin();
        return cut;
    }

    /// <summary>Returns the clients' records and the transactions of a cut, without the keys that have expired since.</summary>
    private static List<(Space, string, RecordHeader, string)> DataOf(CommandDriver group, ulong cut)
    {
        Space[] spaces =
        [
            Keyspace.User, new(CommandSample.Partition, Keyspace.User), new(CommandSample.OtherPartition, Keyspace.User), Keyspace.Prepared,
            Keyspace.Decisions,
        ];
        return [.. spaces.SelectMany(space => Read(group, cut, space).Select(r => (space, r.Key, r.Header, r.Value)))
            .Where(r => r.Header.IsBackedUp(group.Machine.Time))];
    }

    /// <summary>Returns the records of a space, one in each page.</summary>
    private static List<(string Key, RecordHeader Header, string Value)> Read(CommandDriver group, ulong cut, Space space, ulong since = 0)
    {
        var found = new List<(string, RecordHeader, string)>();
        byte[]? behind = null;
        for (var more = true; more;)
        {
            var page = new ReadCutCommand { Index = cut, Space = space, MaxBytes = 1, Behind = behind, Since = since };
            var result = new CommandResult(group.Query(page.Encode));
            more = ReadCutCommand.ReadResult(result, out var last, out var records);
            behind = last.ToArray();
            for (var read = new TransferredRecords(records); read.MoveNext();)
                found.Add((Encoding.Latin1.GetString(read.Key), read.Header, Convert.ToHexString(read.Value)));
        }

        return found;
    }
}
