using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal.Write;
using RaftKv.Tests.Harness.Store;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A shard while a disk is full or does not answer, and after that.</summary>
public class ShardDiskTests
{
    /// <summary>
    /// Each thread uses one of the store's readers while it waits for the disk. With two threads for every group the
    /// shard's own thread would find none.
    /// </summary>
    [Fact]
    public void More_groups_do_not_use_more_threads_for_disk_reads()
    {
        using var node = new ShardFixture();
        uint[] groups = [1, 2, 3];
        var states = new List<InterposedState> { node.Store.State! };
        foreach (var group in groups[1..])
        {
            node.AddGroup(group);
            states.Add(node.Store.State!);
        }

        node.Run(700);
        foreach (var group in groups)
            node.Write("k", $"in {group}", group);
        node.Run(10);
        states.ForEach(s => s.IsOnDisk = true);
        node.Background = [];
        var reads = groups.SelectMany(group => Enumerable.Range(0, 3).Select(_ => (Group: group, Operation: node.Read("k", group)))).ToList();
        node.Run(5);
        Assert.Equal(((IStateStore)node.Store).MaxDiskReaders, node.Background.Count);
        Assert.All(reads, r => Assert.Equal(OperationStatus.Pending, r.Operation.Status));
        while (node.Background.TryDequeue(out var thread))
            thread();
        node.Run(5);
        Assert.All(reads, r => Assert.Equal($"in {r.Group}", System.Text.Encoding.UTF8.GetString(new CommandResult(r.Operation.Result.Span).Value)));
    }

    /// <summary>Another leader would have to write the same, perhaps to the same physical disk.</summary>
    [Fact]
    public void A_slow_disk_keeps_the_leadership_and_a_full_one_loses_it()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.DiskHangs = true;
        var write = node.Write("k", "of many megabytes");
        for (var part = 0; part < 10; part++)
        {
            node.Run(250);
            Assert.True(node.Shard.Context.Health.CanLead);
            node.LogProgress++;
        }

        node.Run(700);
        Assert.False(node.Shard.Context.Health.CanLead);
        node.DiskAnswers();
        node.Run(5);
        Assert.Equal(OperationStatus.Completed, write.Status);
        Assert.True(node.Shard.Context.Health.CanLead);
    }

    [Fact]
    public void A_full_store_refuses_writes_serves_reads_and_recovers_without_a_restart()
    {
        using var node = new ShardFixture();
        node.Run(700);
        var before = node.Write("k", "1");
        node.Run(10);
        Assert.Equal(OperationStatus.Completed, before.Status);

        // One write is committed but not applied when the disk becomes full. It must wait: neither be lost nor be applied.
        node.DiskHangs = true;
        var underWay = node.Write("k", "2");
        node.Run(1);
        node.Store.IsDiskFull = true;
        node.DiskAnswers();
        node.Run(5);
        var applied = node.Replica.Machine.Applied.Index;
        Assert.Equal(OperationStatus.Pending, underWay.Status);
        Assert.True(node.Replica.Core.CommitIndex > applied);

        var refused = node.Write("k", "3");
        node.Run(100);
        Assert.Equal(OperationStatus.Unavailable, refused.Status);
        Assert.Contains("full", refused.Reason, StringComparison.Ordinal);
        Assert.Equal(applied, node.Replica.Machine.Applied.Index);

        node.Store.IsDiskFull = false;
        node.Run(5);
        Assert.Equal(OperationStatus.Completed, underWay.Status);
        var after = node.Write("k", "4");
        node.Run(10);
        Assert.Equal(OperationStatus.Completed, after.Status);
        Assert.Null(node.Failure);
    }

    /// <summary>
    /// The disk becomes full between a write's proposal and its commit. Memory has room for the write, and reads need
    /// not wait for it.
    /// </summary>
    [Fact]
    public void Writes_proposed_before_the_store_was_full_are_applied_and_reads_continue()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("first", "1");
        node.Run(10);
        node.Store.Room = 2 << 20;
        node.DiskHangs = true;
        var underWay = node.Write("k", "1");
        node.Run(1);
        node.Store.IsDiskFull = true;
        node.DiskAnswers();
        node.Run(5);
        Assert.Equal(OperationStatus.Completed, underWay.Status);
        var read = node.Read("k");
        var refused = node.Write("k", "2");
        node.Run(5);
        Assert.Equal(OperationStatus.Completed, read.Status);
        Assert.Equal("1"u8, new CommandResult(read.Result.Span).Value);
        Assert.Equal(OperationStatus.Unavailable, refused.Status);
        Assert.Null(node.Failure);
    }

    /// <summary>
    /// A long value finds no room, and the entries behind it wait as well. Each page that the disk accepts makes room,
    /// although the disk is full again at once.
    /// </summary>
    [Fact]
    public void An_entry_waits_until_the_store_has_room_for_it()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("first", "1");
        node.Run(10);
        node.Store.Room = 2 << 20;
        node.DiskHangs = true;
        ShardFixture.TestOperation[] writes = [node.Write("a", "1"), node.Write("b", new string('x', 3 << 20)), node.Write("c", "1")];
        node.Run(1);
        node.Store.IsDiskFull = true;
        node.DiskAnswers();
        node.Run(100);
        Assert.Equal([OperationStatus.Completed, OperationStatus.Pending, OperationStatus.Pending], writes.Select(write => write.Status));
        Assert.InRange(node.Shard.NextDeadline, node.Now, node.Now + 50_000_000);
        node.Store.Room = 8 << 20;
        node.Run(5);
        Assert.All(writes, write => Assert.Equal(OperationStatus.Completed, write.Status));
        Assert.Null(node.Failure);
    }

    [Fact]
    public void The_log_names_lost_strings_once_and_counts_other_records()
    {
        var logger = new Transport.LineLogger();
        using var node = new ShardFixture(logger: logger);
        var lost = new LostRecord(1, new Space(7, Keyspace.User), "a\n\\"u8.ToArray(), ValueKind.Bytes);
        node.Store.LostRecords =
            [lost, lost with { Kind = ValueKind.Hash }, lost with { Space = new(7, Keyspace.Elements) }, lost with { Group = 0 }];
        node.Run(700);
        Assert.Collection(
            logger.Lines.Where(line => line.Contains("unreadable", StringComparison.Ordinal)),
            line => Assert.Contains(@"key 'a\x0a\x5c' in partition 7", line, StringComparison.Ordinal),
            line => Assert.Matches("2 records .* of group 1 ", line),
            line => Assert.Matches("1 records .* of group 0 ", line));
    }

    [Fact]
    public void Writes_wait_while_the_store_is_short_of_space_for_a_moment()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Store.IsShortOfSpace = true;
        var write = node.Write("k", "1");
        node.Run(500);
        Assert.Equal(OperationStatus.Pending, write.Status);
        node.Store.IsShortOfSpace = false;
        node.Run(5);
        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    [Fact]
    public void A_store_that_stays_short_of_space_accepts_only_deletes()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("k", "1");
        node.Run(10);
        node.Store.IsShortOfSpace = true;
        var waiting = node.Write("k", "2");
        node.Run(1100);
        Assert.Equal(OperationStatus.Unavailable, waiting.Status);
        Assert.Contains("full", waiting.Reason, StringComparison.Ordinal);
        var refused = node.Write("k", "3");
        var removed = node.Delete("k");
        node.Run(10);
        Assert.Equal(OperationStatus.Unavailable, refused.Status);
        Assert.Equal(OperationStatus.Completed, removed.Status);
        node.Store.IsShortOfSpace = false;
        node.Run(10);
        var after = node.Write("k", "4");
        node.Run(10);
        Assert.Equal(OperationStatus.Completed, after.Status);
        Assert.Null(node.Failure);
    }

    [Fact]
    public void While_compaction_is_behind_a_delete_is_refused_and_a_clear_is_accepted()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Store.IsShortOfSpace = true;
        node.Store.IsCompactionBehind = true;
        node.Run(1100);
        var refused = node.Delete("k");
        var cleared = node.Ask(static into => ClearCommand.Encode(into));
        node.Run(10);
        Assert.Contains("further removals", refused.Reason, StringComparison.Ordinal);
        Assert.Equal(OperationStatus.Completed, cleared.Status);
        node.Store.IsCompactionBehind = false;
        node.Run(10);
        var removed = node.Delete("k");
        node.Run(10);
        Assert.Equal(OperationStatus.Completed, removed.Status);
    }

    [Fact]
    public void A_removal_is_refused_while_the_disk_has_no_room_for_its_runs()
    {
        using var node = new ShardFixture { FeatureLevel = FeatureLevel.Current };
        node.Run(700);
        node.Answer(StreamDriver.Create("s", 25_000, bytes: 170));
        node.Store.DiskRoom = new DiskRoom(0, 4 << 20, 0, false);
        var refused = node.Ask(StreamDriver.DeleteEveryFifth(5_000));
        node.Run(10);
        Assert.Contains("send fewer at once", refused.Reason, StringComparison.Ordinal);
        Assert.Equal(2_000, new CommandResult(node.Answer(StreamDriver.DeleteEveryFifth(2_000))).Number);
        node.Store.DiskRoom = new DiskRoom(0, 6 << 20, 0, false);
        Assert.Equal(3_000, new CommandResult(node.Answer(StreamDriver.DeleteEveryFifth(5_000))).Number);
    }

    [Fact]
    public void A_follower_stays_behind_while_its_disk_has_no_room_for_the_runs_of_a_removal()
    {
        using var node = new ShardFixture(members: 3, sliceWork: int.MaxValue);
        Append(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        Append(StreamDriver.Create("s", 25_000, bytes: 170));
        node.Store.DiskRoom = new DiskRoom(0, 4 << 20, 0, false);
        Assert.Equal(2UL, Append(StreamDriver.DeleteEveryFifth(5_000)));
        node.Store.DiskRoom = new DiskRoom(0, 6 << 20, 0, false);
        Assert.Equal(3UL, Append(StreamDriver.DeleteEveryFifth(5_000)));

        ulong Append(Action<PooledBuffer> encode)
        {
            using var command = new PooledBuffer();
            encode(command);
            var last = node.Replica.Core.LastIndex;
            node.Hear(new AppendEntries
            {
                From = 3, To = 1, Term = 1, PreviousIndex = last, PreviousTerm = Math.Min(last, 1), CommitIndex = last + 1,
                Entries = [new LogEntry(last + 1, 1, EntryKind.Command, 1_000_000, command.Span.ToArray())],
            });
            node.Run(10);
            return node.Replica.Core.LastIndex;
        }
    }

    [Fact]
    public void Removals_cause_early_checkpoints_while_the_store_is_short_of_space()
    {
        using var node = new ShardFixture();
        node.Run(700);
        for (var i = 0; i < 1100; i++)
            node.Delete(new string('k', 4000));
        node.Run(500);
        Assert.Equal(0, node.Shard.Checkpoints.Completed);
        node.Store.IsShortOfSpace = true;
        node.Run(100);
        Assert.Equal(1, node.Shard.Checkpoints.Completed);
    }

    [Theory]
    [InlineData(4, 1)]
    [InlineData(400, 3)]
    public void A_follower_that_catches_up_takes_no_more_entries_than_its_store_has_room_for(long mebibytes, ulong taken)
    {
        using var node = new ShardFixture(members: 3);
        node.Store.IsDiskSlow = true;
        node.Store.DiskRoom = new DiskRoom(mebibytes << 20, mebibytes << 20, 0, false);
        using var command = new PooledBuffer();
        PutCommand.Encode(command, "k"u8, new byte[600_000]);
        for (ulong index = 0; index < 3; index++)
        {
            node.Hear(new AppendEntries
            {
                From = 3, To = 1, Term = 1, PreviousIndex = index, PreviousTerm = Math.Min(index, 1), CommitIndex = 100,
                Entries = [new LogEntry(index + 1, 1, EntryKind.Command, 1_000_000, command.Span.ToArray())],
            });
        }

        Assert.Equal(taken, node.Replica.Core.LastIndex);
    }

    [Fact]
    public void While_compaction_is_behind_a_follower_appends_only_removals()
    {
        using var node = new ShardFixture(members: 3);
        node.Store.IsShortOfSpace = true;
        node.Store.IsSpaceCritical = true;
        node.Store.IsCompactionBehind = true;
        node.Run(5);
        Append(static into => PutCommand.Encode(into, "k"u8, "v"u8));
        Assert.Equal(0UL, node.Replica.Core.LastIndex);
        Append(static into => ClearCommand.Encode(into));
        Assert.Equal(1UL, node.Replica.Core.LastIndex);

        void Append(Action<PooledBuffer> encode)
        {
            using var command = new PooledBuffer();
            encode(command);
            LogEntry[] entries = [new LogEntry(1, 1, EntryKind.Command, 1_000_000, command.Span.ToArray())];
            node.Hear(new AppendEntries { From = 3, To = 1, Term = 1, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 0, Entries = entries });
        }
    }

    [Fact]
    public void Reads_continue_while_the_store_is_full_and_all_entries_are_applied()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("k", "1");
        node.Run(10);
        node.Store.IsDiskFull = true;
        node.Run(50);
        var read = node.Read("k");
        node.Run(10);
        Assert.Equal(OperationStatus.Completed, read.Status);
        Assert.Equal("1"u8, new CommandResult(read.Result.Span).Value);
    }

    /// <summary>
    /// No other node leads, and the read depends on an entry that cannot be applied. It is refused with the reason long
    /// before its deadline.
    /// </summary>
    [Fact]
    public void A_read_that_only_this_full_store_could_serve_is_refused_with_the_reason()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.DiskHangs = true;
        node.Write("k", "1");
        node.Run(1);
        node.Store.IsDiskFull = true;
        node.DiskAnswers();
        node.Run(5);
        var read = node.Read("k");
        node.Run(500);
        Assert.Equal(OperationStatus.Pending, read.Status);
        node.Run(200);
        Assert.Equal(OperationStatus.Unavailable, read.Status);
        Assert.Contains("the disk under this node's store is full", read.Reason, StringComparison.Ordinal);
    }

    [Fact]
    public void A_checkpoint_without_space_fails_and_is_repeated()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Store.RefusedCheckpoints = 1;
        node.Shard.Checkpoints.Request();
        node.Run(5);
        Assert.Equal(1, node.Shard.Checkpoints.Refused);
        Assert.Equal(0, node.Shard.Checkpoints.Completed);
        Assert.Null(node.Failure);
        var write = node.Write("k", "1");
        node.Run(10);
        Assert.Equal(OperationStatus.Completed, write.Status);
        Assert.True(node.Shard.NextDeadline < long.MaxValue, "an idle shard would never try again");
        node.Run(1_100);
        Assert.Equal(1, node.Shard.Checkpoints.Completed);
    }

    [Fact]
    public void A_checkpoint_on_request_contains_all_entries_applied_before_the_request()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("k", "1");
        node.Run(10);
        var saved = 0UL;
        node.Shard.Checkpoints.WhenSaved(isSaved => saved = isSaved ? node.Replica.Machine.Applied.Index : 0);
        Assert.Equal(0UL, saved);
        var applied = node.Replica.Machine.Applied.Index;
        node.Run(20);
        Assert.Equal((applied, 1L), (saved, node.Shard.Checkpoints.Completed));
        // No entry was applied since.
        saved = 0;
        node.Shard.Checkpoints.WhenSaved(isSaved => saved = isSaved ? 1UL : 0);
        Assert.Equal(1UL, saved);
        Assert.Equal(1L, node.Shard.Checkpoints.Completed);
        node.Write("k", "2");
        node.Run(10);
        node.Store.RefusedCheckpoints = 1;
        saved = 0;
        node.Shard.Checkpoints.WhenSaved(isSaved => saved = isSaved ? 0UL : 2);
        node.Run(20);
        Assert.Equal(2UL, saved);
    }

    [Fact]
    public void No_checkpoint_begins_while_the_store_is_full()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Store.IsDiskFull = true;
        node.Shard.Checkpoints.Request();
        node.Run(100);
        Assert.Equal(0, node.Shard.Checkpoints.Completed);
        Assert.True(node.Shard.NextDeadline > node.Now, "the shard's thread does not rest");
        node.Store.IsDiskFull = false;
        node.Run(5);
        Assert.Equal(1, node.Shard.Checkpoints.Completed);
    }

    [Fact]
    public void Writes_wait_for_a_hanging_log_and_end_at_their_deadline()
    {
        using var node = new ShardFixture();
        node.Run(700);
        Assert.Equal(RaftRole.Leader, node.Replica.Core.Role);
        node.DiskHangs = true;
        var underWay = node.Write("k", "1");
        node.Run(250);
        Assert.Null(node.Shard.Context.Health.RefusalOfProposals);
        node.Run(100);
        Assert.NotNull(node.Shard.Context.Health.RefusalOfProposals);
        var waiting = node.Write("k", "2");
        node.Run(100);
        Assert.Equal(OperationStatus.Pending, waiting.Status);
        node.DiskAnswers();
        node.Run(20);
        Assert.Null(node.Shard.Context.Health.RefusalOfProposals);
        Assert.Equal((OperationStatus.Completed, OperationStatus.Completed), (underWay.Status, waiting.Status));

        node.DiskHangs = true;
        node.Write("k", "3");
        node.Run(400);
        var tooLong = node.Write("k", "4");
        node.Run(4_900);
        Assert.Equal(OperationStatus.Pending, tooLong.Status);
        node.Run(200);
        Assert.Equal(OperationStatus.Unavailable, tooLong.Status);
        Assert.Contains("does not answer", tooLong.Reason, StringComparison.Ordinal);
    }

    /// <summary>The check for free space had succeeded.</summary>
    [Theory]
    [InlineData(false, "this node's disk is full")]
    [InlineData(true, "this node can open no more files")]
    public void A_full_log_disk_is_reported_with_the_missing_space(bool isOutOfFiles, string reason)
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.DiskHangs = true;
        node.Write("k", "1");
        node.Run(1);
        ((IWalCompletion)node.Shard).OnFailed(new WalBatch(), new DiskFullException("injected") { IsOutOfFiles = isOutOfFiles });
        node.Run(1);
        var refused = node.Write("k", "2");
        node.Run(10);
        Assert.Equal((OperationStatus.Unavailable, reason), (refused.Status, refused.Reason));
        Assert.Equal(reason, node.Shard.Context.Health.RefusalOfWrites?.Reason);
    }

    /// <summary>Without compaction, the store fills the disk. No read may ever need the damaged records.</summary>
    [Fact]
    public void Damage_that_stops_compaction_is_reported()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Store.CompactionDamage = "block 7 is damaged (injected)";
        node.Run(100);
        Assert.Equal(node.Store.CompactionDamage, Assert.IsType<StoreDamagedException>(node.Failure).Message);
    }

    /// <summary>The caller then submits a read, which another node may serve.</summary>
    [Fact]
    public void A_local_read_ends_without_a_result_when_the_store_is_damaged()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("k", "1");
        node.Run(10);
        using var value = new Engine.Buffers.PooledBuffer();
        var view = new RaftKv.Consensus.Groups.Status.GroupView(1, node.Replica.Machine);
        view.Publish(1, node.Replica.Core.Configuration, 1, 1, 1, leaseUntil: long.MaxValue, 0, halt: null);
        Assert.True(view.TryRead(0, "k"u8, node.Now, value, out var found, out _));
        Assert.True(found);
        node.Store.State!.BeforeRead = static () => throw new StoreDamagedException("a block is damaged (injected)");
        Assert.False(view.TryRead(0, "k"u8, node.Now, value, out _, out _));
    }

    /// <summary>A read that was served earlier in the same turn must not be completed again with the others.</summary>
    [Fact]
    public void Each_read_ends_once_when_the_store_fails()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("k", "1");
        node.Run(10);
        var reads = new[] { node.Read("k"), node.Read("k"), node.Read("k") };
        node.Store.State!.AfterRead = () => node.Store.State.BeforeRead = () => throw new StoreFailedException("the disk is gone (injected)");
        Assert.Throws<StoreFailedException>(() => node.Run(10));
        node.Shard.Stop("the store failed");
        Assert.Equal([OperationStatus.Completed, OperationStatus.Unavailable, OperationStatus.Unavailable], reads.Select(r => r.Status));
    }

    /// <summary>The read was in no list at that moment.</summary>
    [Fact]
    public void A_stale_read_ends_when_the_store_fails()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("k", "1");
        node.Run(10);
        var read = new ShardFixture.TestOperation
        {
            Shard = node.Shard, Route = new PartitionRoute(1, 0), Kind = OperationKind.StaleRead,
            Deadline = node.Now + 5_000_000_000
        };
        GetCommand.Encode(read.Command, "k"u8);
        node.Store.State!.BeforeRead = static () => throw new StoreFailedException("the disk is gone (injected)");
        node.Shard.Inbox.Post(read);
        Assert.Throws<StoreFailedException>(() => node.Run(10));
        node.Shard.Stop("the store failed");
        Assert.Equal(OperationStatus.Unavailable, read.Status);
    }
}
