using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>The order of messages with dates after a restore.</summary>
public sealed class RestoredDateTests : IDisposable
{
    private readonly CommandDriver _group = new() { Time = 1_800_000_000_000 };
    private long _lead;

    public RestoredDateTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = 1;
        _group.Run(into => SetPartitionCommand.Encode(into, default, 0));
    }

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(0, 0)]
    [InlineData(50_000, 50_000)]
    [InlineData(-50_000, 0)]
    [InlineData(0, 50_000)]
    public void Ready_messages_keep_their_order_with_any_wall_lead(long before, long after)
    {
        SetLead(before);
        _group.Run(Add("1"));
        Remind("2", 1_000);
        _group.Time += 2_000;
        _group.Run(Add("3"));
        Remind("4", 4_000);
        Restore(8_000, after);
        _group.Run(Add("5"));
        AssertOrder("1", "2", "3", "4", "5");
    }

    [Fact]
    public void Early_reminders_stay_behind_plain_messages_through_two_restores()
    {
        Remind("5", 12_000);
        Remind("3", 6_000);
        Remind("2", 5_000);
        _group.Time += 1_000;
        _group.Run(Add("1"));
        Restore(8_000);
        _group.Run(Add("4"));
        Restore(80_000);
        AssertOrder("1", "2", "3", "4", "5");
    }

    [Fact]
    public void Delays_and_later_dates_keep_their_times_and_a_converted_message_can_be_cancelled()
    {
        Remind("missed", 1_000);
        Remind("later", 9_000);
        _group.Run(Add("delayed", 2_000));
        var restoredAt = _group.Time + 8_000;
        Restore(8_000);
        Assert.Equal((1, 0), (_group.Run(Cancel("missed")).Number, _group.Run(Cancel("missed")).Number));
        Assert.Equal([1_000L, 2_000L], _group.Browse("q").Select(m => m.DueAt - restoredAt));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void More_dates_than_a_millisecond_has_scores_keep_their_order(bool isInterrupted)
    {
        for (var i = 4_300; i > 0; i--)
            Remind($"{i}", i);
        _group.Run(Add("0"));
        Restore(4_295, isInterrupted: isInterrupted);
        AssertOrder([.. Enumerable.Range(0, 4_301).Select(i => $"{i}")]);
    }

    /// <summary>Loads the records of the driver's partition into another one, as part 1 of restore 1.</summary>
    internal static void Import(CommandDriver group, uint target, long clock)
    {
        var names = new List<RecordName>();
        foreach (var keyspace in new[] { Keyspace.User, Keyspace.Elements })
        {
            using var key = new PooledBuffer();
            while (group.State.TryGetNextKey(new Space(group.Partition, keyspace), key.Span.ToArray(), exclusive: true, key))
                names.Add(new RecordName(key.Span.ToArray(), keyspace == Keyspace.Elements));
        }

        using var records = new PooledBuffer();
        RecordTransfer.Read(group.State, group.Partition, 0, names, tellsRemoved: false, records);
        group.Partition = target;
        group.Apply(into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, 1, 1, clock));
        Assert.Equal(ResultStatus.Ok, group.Run(into => ImportCommand.Encode(into, BeginImportCommand.Backup, 1, 1, records.Span)).Status);
    }

    private void Restore(long gap, long lead = 0, bool isInterrupted = false)
    {
        var page = new RestoreDatesCommand(1, 2, (ulong)_group.Partition << 52, _group.Time, _group.Time + _lead, 0);
        _group.Time += gap;
        SetLead(lead);
        Import(_group, _group.Partition + 1, page.Clock);
        for (; _group.Run(Encode).Number == 1; page = page with { Part = page.Part + 1, Page = page.Page + 1 })
        {
            if (!isInterrupted)
                continue;
            _group.MoveBySnapshot();
            _group.Time += 100;
            Assert.Equal(1, _group.Run(Encode).Number);
        }

        using var released = new PooledBuffer();
        default(PartitionQuota).Write(released);
        released.WriteBytes([]);
        _group.Run(into => ActivateCommand.Encode(into, BeginImportCommand.Backup, 1, page.LastRevision, [], released.Span));
        Assert.Equal(ResultStatus.ConditionFailed, _group.Run(Encode).Status);
        _group.Time += 10;

        void Encode(PooledBuffer into) => page.Encode(into, "q:due"u8);
    }

    private void SetLead(long lead)
    {
        var partition = _group.Partition;
        (_group.Partition, _lead) = (0, lead);
        _group.Apply(into => SetWallLeadCommand.Encode(into, lead));
        _group.Partition = partition;
    }

    private void Remind(string id, long after) => _group.Apply(Post(id, QueuePostCommand.DelayUntil(_group.Time + _lead + after), id));

    private void AssertOrder(params string[] expected)
    {
        Assert.Equal(expected, _group.Browse("q", pageSize: 1).Select(m => Text(m.Value)));
        var taken = new List<string>();
        while (QueueTakeCommand.ReadResult(_group.Run(Take(QueueTakeCommand.MaxSteps))).Messages is { Count: > 0 } messages)
            taken.AddRange(messages.Select(m => Text(m.Value)));
        Assert.Equal(expected, taken);
    }
}
