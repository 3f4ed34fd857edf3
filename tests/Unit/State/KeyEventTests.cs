using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The events that the change history keeps with each change.</summary>
public sealed class KeyEventTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(2, "a:", "a:")]
    [InlineData(3, "a:New,Set,Expire", "a:Expired")]
    public void Changes_have_events_from_their_feature_level(int level, string written, string expired)
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        Assert.Equal([written], EventsOf(into => PutCommand.Encode(into, "a"u8, "1"u8, expiry: Expiry.After(10))));
        _group.Time += 100;
        Assert.Equal([expired], EventsOf(into => ExpireDueCommand.Encode(into, 10)));
    }

    [Fact]
    public void A_write_over_an_expired_record_reports_the_expiry_and_a_new_key()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, 3));
        _group.Apply(into => PutCommand.Encode(into, "a"u8, "1"u8, expiry: Expiry.After(10)));
        _group.Apply(into => PutCommand.Encode(into, "b"u8, "1"u8, expiry: Expiry.After(1_000)));
        _group.Time += 100;
        Assert.Equal(["b:Set"], EventsOf(into => PutCommand.Encode(into, "b"u8, "2"u8)));
        Assert.Equal(["a:Expired,New,Set,Expire"], EventsOf(into => PutCommand.Encode(into, "a"u8, "2"u8, expiry: Expiry.After(10))));
    }

    [Fact]
    public void A_command_with_two_effects_has_an_event_for_each()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, 3));
        _group.Apply(into => ElementPutCommand.Encode(into, ValueKind.Set, "a"u8, "m"u8, []));
        Assert.Equal(["b:New,SAdd", "a:SRem,Delete"], EventsOf(into => SetMoveCommand.Encode(into, "a"u8, "b"u8, "m"u8)));
        _group.Apply(into => ListPushCommand.Encode(into, "l"u8, ListEnd.Last, "1"u8));
        Assert.Equal(["l:RPush,LTrim"], EventsOf(into => ListPushCommand.Encode(into, "l"u8, ListEnd.Last, "2"u8, maxCount: 1)));
    }

    [Fact]
    public void Queues_and_rate_limits_have_the_events_of_their_keys()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, 3));
        Assert.Equal(["q:messages:New,HSet", "q:due:New,ZAdd", "q:ids:New,HSet"], EventsOf(QueueDriver.Add("a", id: "id")));
        var number = $"{_group.Index:x16}00000";
        Assert.Equal(["q:due:ZAdd", "q:ids:HDel,Delete", "q:messages:HSet"], EventsOf(QueueDriver.Take(1)));
        Assert.Equal(["q:due:ZRem,Delete", "q:messages:HDel,Delete"], EventsOf(QueueDriver.Settle(Settlement.Complete, number, _group.Index)));
        Assert.Equal(["r:New,Set,Expire"], EventsOf(into => TakePermitsCommand.Encode(into, "r"u8, 1, 1, new RefillRate(1, TimeSpan.TicksPerDay))));
    }

    [Theory]
    [InlineData(false, "a:New,Set,IncrBy", "l:LPop,Delete")]
    [InlineData(true, "a:New,Write", "l:Delete")]
    public void A_commit_has_the_events_of_its_commands_unless_the_replica_has_restarted(bool restarts, string written, string removed)
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, 3));
        _group.Apply(into => ListPushCommand.Encode(into, "l"u8, ListEnd.Last, "1"u8));
        var batch = Batch(into => PutCommand.Encode(into, "a"u8, "1"u8), into => ListPopCommand.Encode(into, "l"u8, ListEnd.First),
            into => IncrementCommand.Encode(into, "a"u8, 1));
        var vote = new VoteId(1, _group.OpenSession(), 1);
        _group.Apply(into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, 4), [], mayWait: false, 1_000, [(0, batch)]), vote.Session, 1);
        if (restarts)
            _group.Restart();
        Assert.Equal([written, removed], EventsOf(into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, TransactionEnding.Committed);
        }));
    }

    private static byte[] Batch(params Action<PooledBuffer>[] commands)
    {
        using var batch = new PooledBuffer();
        using var command = new PooledBuffer();
        var builder = new BatchBuilder(batch, allOrNothing: true);
        foreach (var encode in commands)
        {
            command.Clear();
            encode(command);
            builder.Add(command.Span);
        }

        return batch.Span[CommandEnvelope.Size..].ToArray();
    }

    /// <summary>Applies a command, and returns the keys that it has changed with their events.</summary>
    private List<string> EventsOf(Action<PooledBuffer> encode)
    {
        var (before, found) = (_group.Index, new List<string>());
        _group.Apply(encode);
        var result = _group.Query(into => WatchCommand.Encode(into, before, 1 << 20, isWhole: false, []));
        for (var entries = WatchCommand.ReadResult(new CommandResult(result), out _); entries.MoveNext();)
        {
            for (var keys = new ChangedKeys(entries.Changes); keys.MoveNext();)
                found.Add($"{Encoding.UTF8.GetString(keys.Key)}:{string.Join(',', keys.Events.ToArray().Select(e => (KeyEvent)e))}");
        }

        return found;
    }
}
