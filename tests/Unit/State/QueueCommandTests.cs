using RaftKv.Consensus.Groups.Status;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>The commands of work queues.</summary>
public sealed class QueueCommandTests : IDisposable
{
    private const long Hour = 3_600_000;

    private CommandDriver _group = new();

    public QueueCommandTests() => Begin(FeatureLevel.Current);

    public void Dispose() => _group.Dispose();

    [Fact]
    public void Takes_convert_a_queue_of_level_3_in_bounded_steps()
    {
        Begin(3);
        for (var i = 0; i < 100; i++)
            _group.Apply(Add($"{i}", delay: Hour));
        SetLevel(4);
        foreach (var left in new[] { 60, 20, 0 })
        {
            _group.Run(Take(1, steps: 40));
            Assert.Equal((2 * left, 100), (Count("q:messages"), _group.Browse("q").Count));
        }
    }

    [Theory]
    [InlineData(5 * Hour)]
    [InlineData(-5 * Hour)]
    public void Delays_and_leases_keep_their_remaining_time_in_a_group_with_another_log_time(long lead)
    {
        _group.Time = 100 * Hour;
        _group.Run(Add("leased"));
        TakeNow(1);
        _group.Run(Add("delayed", delay: Lease + 50));
        _group.Run(Add("dead"));
        _group.Run(Take(1, attempts: 0));
        _group.Run(Add("ready"));
        _group.Time += 30;
        using var second = MoveTo(_group, lead);
        second.Run(Add("added", delay: Lease + 40));
        using var third = MoveTo(second, lead);
        var start = third.Time - 30;
        Assert.Equal([("ready", start)], CompleteDue());
        Assert.Equal(1, QueueTakeCommand.ReadResult(third.Run(Revive(9))).Moved);
        Assert.Equal([("dead", start)], CompleteDue());
        foreach (var (value, due, addedAt) in new[] { ("leased", Lease, 0), ("delayed", Lease + 50, 0), ("added", Lease + 70, 30) })
        {
            third.Time = start + due - 1;
            Assert.Empty(CompleteDue());
            Assert.Equal(1, third.Run(Peek).Number);
            third.Time++;
            Assert.Equal([(value, start + addedAt)], CompleteDue());
        }

        List<(string, long)> CompleteDue()
        {
            var taken = QueueTakeCommand.ReadResult(third.Run(Take(9))).Messages;
            taken.ForEach(m => third.Run(Settle(Settlement.Complete, Text(m.Number), m.State.Token)));
            // Ids of messages depend on it.
            Assert.All(taken, m => Assert.Equal(Text(m.Value) == "added" ? second.Time : 100 * Hour, m.State.Origin));
            return taken.ConvertAll(m => (Text(m.Value), m.State.AddedAt));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Messages_that_were_lost_together_twice_come_back_at_different_times(bool isRenewed)
    {
        for (var i = 0; i < 8; i++)
            _group.Run(Add($"{i}"));
        Assert.Equal(8, TakeAll().Count);
        _group.Time += Lease;
        var second = TakeAll();
        Assert.Equal(8, second.Count);
        foreach (var message in isRenewed ? second : [])
            _group.Run(Settle(Settlement.Renew, Text(message.Number), message.State.Token, Lease));
        _group.Time += Lease - 1;
        Assert.Empty(TakeAll());
        var counts = new List<int>();
        for (var i = 0; i < Lease; i++)
        {
            _group.Time++;
            counts.Add(TakeAll().Count);
        }

        Assert.Equal(8, counts.Sum());
        Assert.InRange(counts.Max(), 1, 3);

        List<TakenMessage> TakeAll() => QueueTakeCommand.ReadResult(_group.Run(Take(8, attempts: 5))).Messages;
    }

    [Fact]
    public void Operators_see_log_times_after_a_move_and_remove_only_the_message_that_they_have_seen()
    {
        _group.Run(Add("ready"));
        _group.Run(Add("late", delay: 500));
        using var moved = MoveTo(_group, Hour);
        var list = new CommandResult(moved.Query(into => QueueListCommand.Encode(into, moved.Time + 70, [], false, []))).Scan;
        Assert.True(list.MoveNext());
        Assert.Equal(new QueueCounts(1, 1, 0, 70), QueueCounts.Read(list.Value));
        var page = QueueBrowseCommand.ReadResult(new CommandResult(moved.Query(into => QueueBrowseCommand.Encode(into, "q"u8, 9, 2, []))));
        var late = page.Messages[1];
        Assert.Equal((moved.Time, moved.Time + 500, "la", 4), (late.State.AddedAt, late.DueAt, Text(late.Value), late.Length));
        Assert.Equal(0, moved.Run(into => QueueRemoveCommand.Encode(into, "q"u8, [], late.Number, late.State.Origin + 1)).Number);
        Assert.Equal(1, moved.Run(into => QueueRemoveCommand.Encode(into, "q"u8, [], late.Number, late.State.Origin)).Number);
    }

    [Fact]
    public void A_queue_whose_expiry_a_client_has_changed_goes_on()
    {
        foreach (var expiry in new[] { Expiry.None, Expiry.After(Hour) })
        {
            _group.Run(Add("a", delay: 10));
            _group.Run(into => ExpireCommand.Encode(into, "q:due"u8, expiry));
            _group.Run(Add("b", delay: 20));
            Assert.Equal(10, _group.Run(Peek).Number);
            _group.Time += 20;
            Assert.Equal(["a", "b"], TakeNow(9).Select(m => Text(m.Value)));
        }

        _group.Time += Hour;
        Assert.Empty(TakeNow(9));
    }

    [Theory]
    [InlineData("q:due", 3)]
    [InlineData("q:due", 4)]
    [InlineData("q:messages", 3)]
    public void A_queue_that_lacks_a_key_is_empty_also_for_a_full_quota(string key, int level)
    {
        Begin(level);
        _group.Run(Add(new string('v', 3_000), id: "a"));
        _group.Run(Add("old", id: "b"));
        _group.Run(Delete(key));
        SetLevel(4);
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(1_000, 3)));
        Assert.Equal(1, _group.Run(Add("new", id: "b")).Number);
        Assert.Equal((1, 1), (_group.CountMessages("q"), Count("q:ids")));
        var taken = Assert.Single(TakeNow(9));
        _group.Run(Settle(Settlement.Complete, Text(taken.Number), taken.State.Token));
        Assert.Equal(0, _group.Run(CountCommand.Encode).Number);
    }

    [Theory]
    [InlineData("q:messages")]
    [InlineData("q:ids")]
    [InlineData("q:due")]
    [InlineData("q:due q:messages")]
    public void Collections_of_the_application_refuse_each_command_and_stay(string keys)
    {
        foreach (var key in keys.Split(' '))
            _group.Run(key == "q:due" ? into => SortedSetAddCommand.Encode(into, "q:due"u8, "bill"u8, 0) : Put(key, "state:ca=1", "value:7=2"));
        var before = Contents();
        Assert.All([Add("a"), Take(1), Revive(1), Clear], command => Assert.Equal(ResultStatus.WrongKind, _group.Run(command).Status));
        Assert.Equal(before, Contents());
    }

    [Fact]
    public void A_hash_of_the_application_beside_a_queue_with_messages_keeps_its_fields()
    {
        _group.Run(Add("a"));
        _group.Run(Put("q:ids", "passport=X1"));
        Assert.All([Add("b", id: "passport"), Clear], command => Assert.Equal(ResultStatus.WrongKind, _group.Run(command).Status));
        Assert.Single(TakeNow(9));
        Assert.Equal(["passport=X1"], _group.ReadHash("q:ids"));
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(1e15, 1)]
    public void A_queue_of_level_3_with_a_foreign_member_opens(double score, int left)
    {
        Begin(3);
        _group.Run(Add("a"));
        _group.Run(into => SortedSetAddCommand.Encode(into, "q:due"u8, "bill"u8, score));
        SetLevel(4);
        _group.Run(Add("b"));
        Assert.Equal(["a", "b"], TakeNow(9).Select(m => Text(m.Value)));
        Assert.Equal(left, _group.Run(into => SortedSetRemoveCommand.Encode(into, "q:due"u8, "bill"u8)).Number);
        Assert.Equal(2, _group.CountMessages("q"));
    }

    [Fact]
    public void A_removal_of_members_ends_messages_in_each_state()
    {
        _group.Run(Exchange(Take(1), [], [Add("leased"), Add(new string('v', 2_000), id: "id"), Add("late", delay: 5), Add("stays")]));
        var numbers = _group.Browse("q").Where(m => Text(m.Value) != "stays").Select(m => m.Number).ToList();
        Assert.Equal(3, _group.Run(into =>
        {
            SortedSetRemoveCommand.Encode(into, "q:due"u8, numbers[0]);
            numbers.ForEach(number => SortedSetRemoveCommand.AddMember(into, number));
        }).Number);
        _group.Time += Hour;
        _group.Run(Add("new", id: "id"));
        Assert.Equal(["stays", "new"], TakeNow(9).Select(m => Text(m.Value)));
    }

    [Theory]
    [InlineData(10_000, 100, 400_000)]
    [InlineData(40, 300_000, 4_000_000)]
    public void A_large_queue_of_level_3_drains_at_a_full_quota_in_bounded_entries(int count, int length, int touched)
    {
        Begin(3);
        for (var i = 0; i < count; i++)
            _group.Apply(Add($"{i}".PadRight(length), id: $"{i}"));
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(1, 1, MaxValueBytes: 1)));
        SetLevel(4);
        var (next, elements, taken) = (0, _group.CountElements(), new List<TakenMessage>());
        do
        {
            var exchange = Exchange(Take(50), taken.Select(m => (Text(m.Number), m.State.Token)), []);
            taken = QueueExchangeCommand.ReadResult(Apply(exchange), out _).Messages;
            Assert.InRange(_group.Machine.TouchedBytes, 0, touched);
            Assert.InRange(_group.CountElements(), 0, elements);
            Assert.All(taken, m => Assert.Equal($"{next++}", Text(m.Value).TrimEnd()));
        }
        while (taken.Count > 0);
        Assert.Equal((count, 0), (next, _group.Run(CountCommand.Encode).Number));
    }

    [Fact]
    public void A_page_of_members_reads_little_of_a_long_queue()
    {
        for (var i = 0; i < 100; i++, _group.Time++)
            _group.Apply(Exchange(Take(1), [], Enumerable.Range(0, 200).Select(n => Add("v", delay: n % 5 == 0 ? 9 : 0))));
        Assert.Equal(10, _group.ReadMembers(MemberRange.All.Limit(12_345, 10)).Count);
        Assert.InRange(_group.Machine.TouchedBytes, 1, 40_000);
    }

    [Theory]
    [InlineData("q:messages", 2)]
    [InlineData("q:messages", 600)]
    [InlineData("q:ids", 2)]
    public void A_field_of_the_application_between_those_of_the_queue_stays(string key, int messages)
    {
        Begin(3);
        for (var i = 0; i < messages; i++)
            _group.Apply(Add("a", id: i == 0 ? "z" : $"{i}"));
        SetLevel(4);
        _group.Run(Put(key, "title=mine"));
        Assert.Equal(ResultStatus.WrongKind, _group.Run(Clear).Status);
        _group.Run(Delete("q:due"));
        Assert.Equal(ResultStatus.WrongKind, _group.Run(Add("b")).Status);
        _group.Run(Remove(key, "title"));
        Assert.Equal(ResultStatus.Ok, _group.Run(Clear).Status);
    }

    [Theory]
    [InlineData(3, 0, ResultStatus.Ok)]
    [InlineData(4, 1, ResultStatus.WrongKind)]
    public void Earlier_attempts_and_the_check_of_the_keys_begin_with_level_4(int level, uint attempts, ResultStatus beside)
    {
        using var group = new CommandDriver();
        group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        group.Run(Add("a"));
        group.Run(Take(1));
        group.Time += Lease;
        group.Run(Take(1, attempts: 1));
        var dead = QueueBrowseCommand.ReadResult(new CommandResult(group.Query(into => QueueBrowseCommand.Encode(into, "d"u8, 9, 9, []))));
        Assert.Equal(attempts, Assert.Single(dead.Messages).State.EarlierAttempts);
        group.Run(Put("q:messages", "a=b"));
        Assert.Equal(beside, group.Run(Add("b")).Status);
    }

    [Fact]
    public void The_length_of_the_keys_counts_only_once()
    {
        var (name, target) = (new string('q', 60_000), new string('d', 60_000));
        _group.Run(into => CommandSample.EncodeBatch(
            into, [.. Enumerable.Repeat<Action<PooledBuffer>>(add => QueueAddCommand.Encode(add, QueueKeys.Encode(Bytes(name)), []), 20)]));
        var result = _group.Run(into => QueueTakeCommand.Encode(into, QueueKeys.Encode(Bytes(name), Bytes(target)), 1, 99, 0, 1));
        Assert.Equal(20, QueueTakeCommand.ReadResult(result).Moved);
        Assert.InRange(_group.Machine.TouchedBytes, 0, 30 * name.Length);
    }

    [Fact]
    public void A_nearly_full_disk_lets_workers_end_their_messages_but_not_take_or_move_any()
    {
        Assert.Equal([Settlement.DeadLetter], Enum.GetValues<Settlement>().Where(settlement => !IsAccepted(Settle(settlement, "n", 1))));
        Assert.False(IsAccepted(Take(1)));
        Assert.True(IsAccepted(Clear));

        static bool IsAccepted(Action<PooledBuffer> encode)
        {
            using var command = new PooledBuffer();
            encode(command);
            return DiskHealth.NeedsNoSpace(1, command.Span);
        }
    }

    [Theory]
    [InlineData(5, false)]
    [InlineData(5, true)]
    [InlineData(5, false, false)]
    [InlineData(5, true, false)]
    [InlineData(6, false)]
    [InlineData(6, true)]
    public void Only_a_recovery_ends_a_delivery_and_no_raise_or_move_changes_that(int level, bool recovers, bool raises = true)
    {
        _group.Run(Add("a"));
        using var group = MoveTo(_group, 0, level);
        var taken = QueueTakeCommand.ReadResult(group.Run(Take(1))).Messages[0];
        if (recovers)
            group.Machine.SkipTo(level < RevisionClock.Level ? RevisionClock.EarlierJump : 100);
        if (raises)
        {
            group.Run(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            group.Run(into => RaiseRevisionsCommand.Encode(into, RevisionClock.At(0)));
        }

        using var moved = MoveTo(group, 0);
        moved.Run(Settle(Settlement.Complete, Text(taken.Number), taken.State.Token));
        Assert.Equal(recovers ? 1 : 0, moved.CountMessages("q"));
    }

    [Fact]
    public void Messages_of_one_entry_keep_their_order()
    {
        string[] values = [.. Enumerable.Range(0, 40).Select(i => $"{i}")];
        _group.Run(into => CommandSample.EncodeBatch(into, [.. values.Select(value => Add(value))]));
        Assert.Equal(values, TakeNow(99).Select(m => Text(m.Value)));
    }

    [Fact]
    public void A_moved_message_does_not_replace_one_with_the_same_number()
    {
        // The first messages that one entry adds to two queues have the same number.
        _group.Run(into => CommandSample.EncodeBatch(into, [Add("waiting"), d => QueueAddCommand.Encode(d, QueueKeys.Encode("d"u8), "dead"u8)]));
        _group.Run(Revive(1));
        Assert.Equal(["waiting", "dead"], TakeNow(9).DistinctBy(m => Text(m.Number)).Select(m => Text(m.Value)));
    }

    [Fact]
    public void Delayed_messages_cost_a_take_nothing()
    {
        _group.Apply(Add("now"));
        for (var i = 0; i < 5_000; i++)
            _group.Apply(Add("later", delay: Hour + i));
        Assert.Equal("now", Text(Assert.Single(QueueTakeCommand.ReadResult(Apply(Take(9))).Messages).Value));
        Assert.InRange(_group.Machine.TouchedBytes, 0, 4_000);
    }

    [Theory]
    [InlineData(1, QueueTakeCommand.MaxSteps + 9, QueueTakeCommand.MaxSteps)]
    [InlineData(600_000, 3, 2)]
    public void A_take_moves_a_bounded_part_of_a_poisoned_head(int length, int count, int moved)
    {
        for (var i = 0; i < count; i++)
            _group.Apply(Add(new string('v', length)));
        var result = QueueTakeCommand.ReadResult(_group.Run(Take(1, attempts: 0)));
        Assert.Equal((0, moved), (result.Wait, result.Moved));
    }

    [Theory]
    [InlineData(700, 0)]
    [InlineData(5_000, 0)]
    [InlineData(0, 2)]
    [InlineData(0, 0, 100)]
    public void A_full_quota_refuses_a_whole_message_and_lets_workers_drain(long maxBytes, long maxKeys, long maxElements = 0)
    {
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(maxBytes, maxKeys) { MaxElements = maxElements }));
        _group.Apply(into => PutCommand.Encode(into, "other"u8, []));
        var added = 0;
        while (added < 99 && _group.Run(Add("value", id: added < 3 ? "" : $"{added}")).Status == ResultStatus.Ok)
            added++;
        Assert.InRange(added, 3, 98);
        Assert.Equal((added, added - 3L), (_group.CountMessages("q"), Count("q:ids")));
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(1, 1, MaxValueBytes: 1) { MaxElements = 1 }));
        foreach (var settlement in new[] { Settlement.Retry, Settlement.DeadLetter, Settlement.Complete })
        {
            _group.Run(Revive(99));
            var taken = TakeNow(99);
            Assert.Equal(added, taken.Count(m => m.State.Error.IsEmpty));
            Assert.All(taken, m => Assert.Equal(ResultStatus.Ok, _group.Run(Settle(settlement, Text(m.Number), m.State.Token, 0, "e")).Status));
        }

        Assert.Equal(1, _group.Run(CountCommand.Encode).Number);
    }

    [Theory]
    [InlineData("q:due")]
    [InlineData("q:messages")]
    [InlineData("q:ids")]
    [InlineData("d:messages")]
    public void A_guard_or_another_kind_at_one_key_refuses_the_whole_command(string key)
    {
        Begin(3);
        _group.Run(Add("a", id: "id"));
        SetLevel(4);
        _group.Run(Rename(key, "saved"));
        _group.Run(into => PutCommand.Encode(into, Bytes(key), []));
        AssertRefused(ResultStatus.WrongKind);
        _group.Run(Delete(key));
        _group.Run(Rename("saved", key));
        _group.Run(into => SetGuardCommand.Encode(into, Bytes(key), "lock"u8));
        AssertRefused(ResultStatus.StaleToken);

        void AssertRefused(ResultStatus status)
        {
            var before = Contents();
            Assert.Equal(status, _group.Run(Take(1, attempts: 0)).Status);
            Assert.Equal(before, Contents());
        }
    }

    [Fact]
    public void Damage_by_Redis_clients_blocks_no_later_message_at_level_3()
    {
        Begin(3);
        var random = new Random(1);
        string[] keys = ["q:due", "q:messages", "q:ids", "d:due", "d:messages"];
        for (var step = 0; step < 100; step++)
        {
            _group.Apply(Add("old", id: "id"));
            var number = _group.ReadHash("q:ids").Single(field => field.StartsWith("id=", StringComparison.Ordinal))[3..];
            var (key, bytes) = (keys[random.Next(keys.Length)], random.GetItems<byte>([0, 1, 2, 200], random.Next(30)));
            _group.Run(random.Next(5) switch
            {
                0 => Delete(key),
                1 => Remove("q:messages", $"{(step % 2 == 0 ? "value" : "state")}:{number}"),
                2 => into => ElementPutCommand.Encode(into, ValueKind.Hash, "q:messages"u8, Bytes($"state:{number}"), bytes),
                3 => into => SortedSetAddCommand.Encode(into, "q:due"u8, new byte[bytes.Length * 9], double.NegativeInfinity),
                _ => into => PutSortedSet(into, bytes),
            });
            _group.Time++;
            _group.Run(Take(9, attempts: step % 3));
            Assert.Equal(1, _group.Run(Add("new", id: "id")).Number);
            var taken = Assert.Single(TakeNow(99), m => Text(m.Value) == "new");
            Assert.Equal(ResultStatus.Ok, _group.Run(Settle(Settlement.Complete, Text(taken.Number), taken.State.Token)).Status);
        }

        static void PutSortedSet(PooledBuffer into, byte[] name)
        {
            using var whole = new PooledBuffer();
            whole.WriteByte(CollectionHead.SmallForm);
            ElementList.Write(whole, name, name);
            PutAnyCommand.Encode(into, "q:due"u8, ValueKind.SortedSet, whole.Span);
        }
    }

    [Fact]
    public void No_content_of_a_queue_makes_a_command_throw()
    {
        var random = new Random(1);
        for (var round = 0; round < 300; round++)
        {
            _group.Apply(Delete("q:due"));
            _group.Apply(Exchange(Take(2), [], [Add("a"), Add("b", id: "id"), Add("c"), Add("d", delay: 1)]));
            using var whole = new PooledBuffer();
            whole.WriteByte(CollectionHead.SmallForm);
            var stored = _group.Query(into => GetAnyCommand.Encode(into, "q:due"u8));
            for (var elements = new ElementList(new CommandResult(stored).Value[1..]); elements.MoveNext();)
                ElementList.Write(whole, Damage(elements.Name), Damage(elements.Value));
            Assert.Equal(ResultStatus.Ok, Apply(into => PutAnyCommand.Encode(into, "q:due"u8, ValueKind.Queue, whole.Span)).Status);
            _group.Time += random.Next(2 * Lease);
            _group.Query(into => QueueBrowseCommand.Encode(into, "q"u8, 9, 9, []));
            _group.Query(into => QueueListCommand.Encode(into, 0, [], false, []));
            _group.ReadMembers(MemberRange.AllByMember);
            _group.ReadMembers(MemberRange.ByScore(0, _group.Time) with { Descending = true });
            Assert.All([Add("e"), Take(9, attempts: round % 3), Revive(9), Peek], command => Assert.Equal(ResultStatus.Ok, Apply(command).Status));
        }

        byte[] Damage(ReadOnlySpan<byte> bytes) => random.Next(6) > 0 ? [.. bytes]
            : [.. bytes[..random.Next(bytes.Length + 1)], .. random.GetItems<byte>([0, 1, 127, 255], random.Next(40))];
    }

    [Theory]
    [InlineData(4, false)]
    [InlineData(5, true)]
    public void A_delivery_outlasts_a_move_into_a_group_that_has_dropped_a_restored_tenant(int level, bool outlasts)
    {
        Begin(level);
        _group.Run(Add("logged"));
        _group.Run(Add("timed", delay: 1));
        _group.Time += 10;
        var taken = TakeNow(2);
        using var to = MoveTo(_group, 0, level, droppedRevision: 1UL << 58);
        Assert.Equal(2, taken.Count);
        foreach (var message in taken)
        {
            var result = new CommandResult(to.Apply(Settle(Settlement.Complete, Text(message.Number), message.State.Token)));
            Assert.Equal(outlasts, result.Status == ResultStatus.Ok);
            Assert.True(result.Revision > message.State.Token);
        }
    }

    /// <summary>Moves the partition to a new group whose log time is ahead by some milliseconds, and which has dropped another one.</summary>
    private static CommandDriver MoveTo(CommandDriver from, long lead, int level = FeatureLevel.Current, ulong droppedRevision = 0)
    {
        var (group, to) = (from.State.Group, new CommandDriver(from.State.Group + 1) { Time = from.Time + lead });
        to.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        if (level >= RevisionClock.Level)
            to.Apply(into => RaiseRevisionsCommand.Encode(into, 0));
        to.Partition = from.Partition + 1;
        to.Run(into => SetPartitionCommand.Encode(into, default, droppedRevision));
        to.Run(into => DropPartitionCommand.Encode(into));
        to.Partition = from.Partition;
        var begun = from.Run(into => BeginExportCommand.Encode(into, group + 1, group));
        Assert.True(BeginExportCommand.TryReadResult(begun, out var time, out var move));
        to.Apply(into => BeginImportCommand.Encode(into, group, move.Number, group, time));
        var page = from.Query(into => ExportCommand.Encode(into, move.Number, onlyChanged: false, 1 << 20, behind: null));
        to.Apply(into => ImportCommand.Encode(into, group, move.Number, 1, ExportPage.Read(new CommandResult(page)).Records));
        var released = from.Apply(into => ReleaseCommand.Encode(into, move.Number, 1 << 20));
        to.Run(into => ActivateCommand.Encode(into, group, move.Number, new CommandResult(released).Revision, [], new CommandResult(released).Body));
        return to;
    }

    private string[] Contents() => [.. "q:due q:messages q:ids d:due d:messages".Split(' ')
        .Select(name => Convert.ToHexString(_group.Query(into => GetAnyCommand.Encode(into, Bytes(name)))))];

    private CommandResult Apply(Action<PooledBuffer> encode) => new(_group.Apply(encode));

    private List<TakenMessage> TakeNow(int count) => QueueTakeCommand.ReadResult(_group.Run(Take(count))).Messages;

    private long Count(string key) =>
        new CollectionResult(new CommandResult(_group.Query(into => ElementGetCommand.Encode(into, ValueKind.Hash, Bytes(key))))).Count;

    private void Begin(int level)
    {
        _group.Dispose();
        _group = new CommandDriver();
        SetLevel(level);
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
    }

    private void SetLevel(int level)
    {
        _group.Partition = 0;
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        _group.Partition = 5;
    }
}
