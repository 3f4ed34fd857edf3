using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>A preview answers as if its writes were made, and changes nothing.</summary>
public sealed class PreviewCommandTests : IDisposable
{
    private static readonly string Long = new('x', 2_000);

    private readonly CommandDriver _group = CommandSample.CreateGroup();

    public void Dispose() => _group.Dispose();

    internal static Action<PooledBuffer> Push(string value) =>
        into => ListPushCommand.Encode(into, "list"u8, ListEnd.Last, Encoding.UTF8.GetBytes(value));

    internal static Action<PooledBuffer> Preview(string key, params Action<PooledBuffer>[] commands) => into =>
    {
        PreviewCommand.Encode(into, Encoding.UTF8.GetBytes(key));
        foreach (var encode in commands)
        {
            using var command = new PooledBuffer();
            encode(command);
            PreviewCommand.Add(into, command.Span);
        }
    };

    [Fact]
    public void A_group_that_has_answered_previews_equals_one_that_has_not()
    {
        using var twin = CommandSample.CreateGroup();
        var start = _group.Index;
        // The list begins, becomes large, becomes garbage, and begins again.
        Action<PooledBuffer>[] writes = [Push("a"), Push(Long), Push("b"), Pop, Delete, Push(Long), Push("c")];
        var expected = new byte[writes.Length][];
        using (var ahead = CommandSample.CreateGroup())
        {
            for (var i = 0; i < writes.Length; i++)
            {
                ahead.Apply(writes[i]);
                expected[i] = new CollectionResult(new CommandResult(ahead.Query(ReadAll))).Items.ToArray();
            }
        }

        for (var done = 0; done < writes.Length; done++)
        {
            var revision = new CommandResult(_group.Query(ReadAll)).Revision;
            for (var last = done; last < writes.Length; last++)
            {
                var result = new CommandResult(_group.Query(Preview("list", [.. writes[done..(last + 1)], ReadAll])));
                Assert.Equal(expected[last], new CollectionResult(result).Items.ToArray());
                Assert.Equal(revision, result.Revision);
            }

            Assert.Equal(twin.Apply(writes[done]), _group.Apply(writes[done]));
            Assert.Equal((twin.Hash(), twin.State.ComputeHash()), (_group.Hash(), _group.State.ComputeHash()));
            Assert.Equal(twin.Query(Changes), _group.Query(Changes));
        }

        void Changes(PooledBuffer into) => WatchCommand.Encode(into, start, 1 << 20, false, []);
    }

    [Fact]
    public void A_preview_runs_as_a_query_and_has_commands_of_collections_on_its_own_key()
    {
        var before = _group.State.ComputeHash();
        Action<PooledBuffer>[] malformed =
        [
            Preview("list"), Preview("other", Push("a")), Preview("list", Push("a"), ClearCommand.Encode), Preview("list", Preview("list", Pop)),
            Preview("list", into => PutCommand.Encode(into, "list"u8, "a"u8)),
        ];
        Assert.All(malformed, preview => Assert.Equal(ResultStatus.Malformed, StatusOf(preview)));
        Assert.Equal(ResultStatus.WrongKind, StatusOf(Preview("lock", into => DeleteCommand.Encode(into, "lock"u8))));
        Assert.Equal(before, _group.State.ComputeHash());
        Assert.Equal(ResultStatus.Malformed, new CommandResult(_group.Apply(Preview("list", Push("a")))).Status);
    }

    [Fact]
    public void A_group_answers_previews_before_it_has_their_feature_level()
    {
        using var group = new CommandDriver();
        var preview = Preview("list", Push(Long), into => ExpireCommand.Encode(into, "list"u8, Expiry.After(1)), ReadAll);
        Assert.Equal(1, new CollectionResult(new CommandResult(group.Query(preview))).Count);
    }

    [Fact]
    public void A_failed_command_ends_the_preview()
    {
        _group.Apply(into => PutCommand.Encode(into, "list"u8, "plain"u8));
        Assert.Equal(ResultStatus.WrongKind, StatusOf(Preview("list", Push("a"), Delete, ReadAll)));
        Assert.Equal(ResultStatus.Ok, StatusOf(Preview("list", Delete, Pop, Push("a"), ReadAll)));
    }

    [Fact]
    public void A_key_that_a_prepared_transaction_has_read_can_be_previewed()
    {
        var vote = new VoteId(_group.State.Group, CommandSample.Session, 50);
        var prepared = _group.Apply(
            into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000, CommandSample.BothPartitions(ReadAll)),
            vote.Session, vote.Sequence);
        Assert.Equal((ResultStatus.Ok, ResultStatus.Ok), (new CommandResult(prepared).Status, StatusOf(Preview("list", Push("a")))));
    }

    [Fact]
    public void A_preview_that_waits_for_the_disk_has_the_same_answer()
    {
        InterposedState? state = null;
        using var group = CommandSample.CreateGroup(inner => state = new InterposedState(inner));
        group.Apply(Push(Long));
        var preview = Preview("list", Push("a"), Pop, Push("b"), ReadAll);
        var expected = group.Query(preview);
        using PooledBuffer query = new(), result = new();
        preview(query);
        CommandEnvelope.SetPartition(query.WritableSpan, group.Partition);
        state!.IsOnDisk = true;
        var fetched = new FetchedRecords();
        Assert.False(group.Machine.TryQuery(query.Span, result, fetched));
        var part = Assert.Single(fetched.TakeMissing(group.State, 1));
        part.Read(() => false);
        fetched.Add(part);
        Assert.True(group.Machine.TryQuery(query.Span, result, fetched));
        Assert.Equal(expected, result.Span.ToArray());
        fetched.Release();
    }

    private static void Pop(PooledBuffer into) => ListPopCommand.Encode(into, "list"u8, ListEnd.First);

    private static void Delete(PooledBuffer into) => DeleteCommand.Encode(into, "list"u8);

    private static void ReadAll(PooledBuffer into) => ListRangeCommand.Encode(into, "list"u8, 0, -1);

    private ResultStatus StatusOf(Action<PooledBuffer> query) => new CommandResult(_group.Query(query)).Status;
}
