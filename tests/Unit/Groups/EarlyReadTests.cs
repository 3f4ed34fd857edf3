using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A leader serves a read between writes without a log entry, unless an earlier entry may change the result.</summary>
public sealed class EarlyReadTests : IDisposable
{
    private readonly ShardFixture _node = new() { FeatureLevel = CommandLink.Level };

    public EarlyReadTests()
    {
        _node.Run(1000);
        // The leader follows its proposals from the first such read on.
        ReadBehind(Put("other", "1"));
    }

    public void Dispose() => _node.Dispose();

    [Fact]
    public void A_read_of_an_unchanged_key_needs_no_entry() => Assert.Equal(("last", 0), ReadBehind(Put("other", "2")));

    [Theory]
    [InlineData(3)]
    [InlineData(17_000)]
    public void A_read_sees_an_unapplied_write_of_another_caller(int length)
    {
        var value = new string('v', length);
        _node.Write("k", value);
        Assert.Equal((value, 1), ReadBehind(Put("other", "2")));
    }

    [Fact]
    public void A_read_sees_an_unapplied_write_after_many_writes_without_reads()
    {
        for (var i = 0; i < 1100; i++)
            _node.Write("other", "2");
        _node.Run(100);
        Assert.Equal(("new", 1), ReadBehind(Put("k", "new")));
    }

    [Fact]
    public void A_read_sees_an_unapplied_command_that_names_no_key()
    {
        _node.Ask(ClearCommand.Encode);
        Assert.Equal(("", 1), ReadBehind(Put("other", "2")));
    }

    [Theory]
    [InlineData(25, "", 1)]
    [InlineData(5000, "short", 0)]
    public void A_read_does_not_see_a_key_that_has_expired_at_the_write_before_it(int timeToLive, string value, int entries)
    {
        _node.Ask(into => PutCommand.Encode(into, "k"u8, "short"u8, expiry: Expiry.After(timeToLive)));
        _node.Run(10);
        _node.Pass(30);
        Assert.Equal((value, entries), ReadBehind(Put("other", "2")));
    }

    private static Action<PooledBuffer> Put(string key, string value) =>
        into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value));

    /// <summary>Returns the value that a read of "k" finds between two writes, and the number of entries between these.</summary>
    private (string Value, int Entries) ReadBehind(Action<PooledBuffer> write)
    {
        var chain = new OperationChain();
        var first = _node.Ask(write);
        var read = _node.Ask(static into => GetCommand.Encode(into, "k"u8));
        var last = _node.Write("k", "last");
        first.Place = chain.Begin();
        read.Place = chain.Append(32 << 10, isRead: true);
        last.Place = chain.Append(0, isRead: false);
        _node.Run(10);
        var found = new CommandResult(read.Result.Span);
        var distance = new CommandResult(last.Result.Span).Revision - new CommandResult(first.Result.Span).Revision;
        return (found.Status == ResultStatus.Ok ? Encoding.UTF8.GetString(found.Value) : "", (int)distance - 1);
    }
}
