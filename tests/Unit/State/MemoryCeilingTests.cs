using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands that work off a backlog succeed at the lowest memory ceiling.</summary>
public sealed class MemoryCeilingTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public MemoryCeilingTests() => Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));

    public void Dispose() => _group.Dispose();

    [Fact]
    public void A_search_does_not_count_the_values_that_it_passes()
    {
        Push(12_000, 1_024);
        Assert.Equal(1, ApplyWhenFull(into => ListRemoveCommand.Encode(into, "k"u8, ListEnd.First, 1, Value(11_999, 1_024))).Number);
    }

    [Fact]
    public void A_list_copies_its_rest_if_the_removals_do_not_fit()
    {
        Push(120_000, 6);
        ApplyWhenFull(into => ListTrimCommand.Encode(into, "k"u8, 0, 1_999));
        Assert.Equal(2_001, Apply(into => ListPushCommand.Encode(into, "k"u8, ListEnd.Last, "v"u8)).Number);
    }

    [Fact]
    public void A_sorted_set_copies_its_rest_if_the_removals_do_not_fit()
    {
        Apply(into =>
        {
            SortedSetAddCommand.Encode(into, "k"u8, Value(0, 200), 0);
            for (var i = 1; i < 13_000; i++)
                MemberList.Write(into, Value(i, 200), i);
        });
        ApplyWhenFull(into => SortedSetRemoveRangeCommand.Encode(into, "k"u8, MemberRange.All with { Stop = 9_999 }));
        Assert.Equal(3_000, Apply(into => SortedSetRemoveRangeCommand.Encode(into, "k"u8, MemberRange.All)).Number);
    }

    [Fact]
    public void A_consumer_of_many_streams_gets_their_entries_in_several_answers()
    {
        var streams = Enumerable.Range(0, 13).ToArray();
        foreach (var stream in streams)
        {
            Apply(StreamDriver.Add($"{stream:00}", 1, bytes: 1 << 20));
            Apply(StreamDriver.Group($"{stream:00}", GroupChange.Create));
        }

        var read = StreamDriver.Batch(streams.Select(Action<PooledBuffer> (stream) =>
            into => StreamDeliverCommand.Encode(into, Value(stream, 2), "g"u8, "c"u8, 1, uint.MaxValue, canSkip: true)));
        var delivered = 0;
        for (var answers = 0; answers < 2; answers++)
        {
            for (var results = ApplyWhenFull(read).Batch; results.MoveNext();)
                delivered += results.Current.Status == ResultStatus.Ok ? new StreamEntries(results.Current.Body).Count() : 0;
        }

        Assert.Equal(streams.Length, delivered);
    }

    private static byte[] Value(int number, int length) => System.Text.Encoding.ASCII.GetBytes($"{number}".PadLeft(length, '0'));

    private void Push(int count, int length) => Apply(into =>
    {
        ListPushCommand.Encode(into, "k"u8, ListEnd.Last, Value(0, length));
        for (var i = 1; i < count; i++)
            ListPushCommand.AddValue(into, Value(i, length));
    });

    private CommandResult ApplyWhenFull(Action<PooledBuffer> encode)
    {
        Apply(into => SetMemoryCeilingCommand.Encode(into, MemoryCeiling.Lowest));
        return Apply(encode);
    }

    private CommandResult Apply(Action<PooledBuffer> encode)
    {
        var result = new CommandResult(_group.Apply(encode));
        Assert.Equal(ResultStatus.Ok, result.Status);
        return result;
    }
}
