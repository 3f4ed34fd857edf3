using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Queries of records on disk, which another thread reads while entries are applied.</summary>
public sealed class FetchedRecordsTests : IDisposable
{
    private const int Keys = 1_500;

    private readonly StoreFixture _fixture = new();
    private readonly StateMachine _machine;
    private readonly PooledBuffer _command = new();
    private readonly PooledBuffer _result = new();

    public FetchedRecordsTests()
    {
        _machine = new StateMachine(_fixture.Group);
        for (var i = 0; i < Keys; i++)
            Write(i, i);
    }

    public void Dispose()
    {
        _machine.Dispose();
        _command.Dispose();
        _result.Dispose();
        _fixture.Dispose();
    }

    [Fact]
    public void The_cost_of_a_copy_is_the_greatest_if_only_the_disk_could_tell_it()
    {
        Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, "h"u8, "field"u8, new byte[2_000]));
        RenameCommand.Encode(_command, "h"u8, "copy"u8, copy: true);
        Assert.InRange(CommandCost.Of(_command.Span, _machine.State), 2_000, 3_000);
        for (var i = Keys; i < 2 * Keys; i++)
            Write(i, i);
        Assert.True(CommandCost.Of(_command.Span, _machine.State) > CommandLimits.ValueCeiling);
    }

    [Fact]
    public void Random_fields_on_disk_are_read_once_while_others_are_added()
    {
        Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        for (var i = 0; i < Keys; i++)
            Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, "h"u8, StoreFixture.Key(i), StoreFixture.Value(i, 200)));
        _command.Clear();
        ElementRandomCommand.Encode(_command, ValueKind.Hash, "h"u8, 20, seed: 1, namesOnly: false);
        var (query, fetched) = (_command.Span.ToArray(), new FetchedRecords());
        Assert.False(_machine.TryQuery(query, _result, fetched));
        foreach (var part in fetched.TakeMissing(_machine.State, 1))
        {
            part.Read(() => false);
            fetched.Add(part);
        }

        Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, "h"u8, [], "first"u8));
        Assert.True(_machine.TryQuery(query, _result, fetched));
        Assert.True(ElementList.TryCount(new CollectionResult(new CommandResult(_result.Span)).Items, out var count) && count == 20);
        fetched.Release();
    }

    /// <summary>The records are overwritten, removed and moved by compaction between both runs of the query.</summary>
    [Fact]
    public void A_query_returns_the_state_of_its_last_run()
    {
        ScanCommand.Encode(_command, [], [], false, [], 200, 1 << 20);
        var query = _command.Span.ToArray();
        var fetched = new FetchedRecords();
        Assert.False(_machine.TryQuery(query, _result, fetched));
        var parts = fetched.TakeMissing(_machine.State, 4);
        Assert.Equal(4, parts.Count);
        foreach (var part in parts)
        {
            for (var i = 0; i < 3 * Keys; i++)
                Write(i % Keys, i % 7 == 0 ? i : i % Keys);
            Apply(into => DeleteCommand.Encode(into, StoreFixture.Key(5)));
            part.Read(() => false);
            Assert.True(part.IsComplete);
            part.Unpin();
            fetched.Add(part);
        }

        while (!_machine.TryQuery(query, _result, fetched))
        {
            foreach (var part in fetched.TakeMissing(_machine.State, 4))
            {
                part.Read(() => false);
                fetched.Add(part);
            }
        }

        using var expected = new PooledBuffer();
        _machine.Query(query, expected);
        var page = new CommandResult(_result.Span).Scan;
        var whole = new CommandResult(expected.Span).Scan;
        Assert.InRange(page.Count, 1u, 200u);
        while (page.MoveNext())
        {
            Assert.True(whole.MoveNext());
            Assert.Equal((Text(whole.Key), whole.Revision), (Text(page.Key), page.Revision));
            Assert.Equal(whole.Value, page.Value);
        }

        static string Text(ReadOnlySpan<byte> key) => System.Text.Encoding.UTF8.GetString(key);
    }

    [Fact]
    public void The_search_for_a_key_of_the_application_runs_a_few_times_only()
    {
        Apply(ClearCommand.Encode);
        for (var i = 0; i < Keys; i++)
            Apply(into => PutCommand.Encode(into, [.. "cache:"u8, .. StoreFixture.Key(i)], [1, .. new byte[200]]));
        FindApplicationKeyCommand.Encode(_command);
        var (fetched, runs) = (new FetchedRecords(), 1);
        for (; runs < 20 && !_machine.TryQuery(_command.Span, _result, fetched); runs++)
        {
            var part = fetched.TakeMissing(_machine.State, 1)[0];
            part.Read(() => false);
            fetched.Add(part);
        }

        fetched.Release();
        Assert.InRange(runs, 2, 10);
        Assert.Equal(ResultStatus.NotFound, new CommandResult(_result.Span).Status);
    }

    [Fact]
    public void An_absent_key_is_known_to_be_absent_without_the_disk()
    {
        GetCommand.Encode(_command, "absent"u8);
        var fetched = new FetchedRecords();
        Assert.True(_machine.TryQuery(_command.Span, _result, fetched));
        Assert.Equal(ResultStatus.NotFound, new CommandResult(_result.Span).Status);
    }

    private void Write(int key, int seed) => Apply(into => PutCommand.Encode(into, StoreFixture.Key(key), StoreFixture.Value(seed, 100)));

    private void Apply(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        _machine.Apply(new AppliedPosition(_machine.Applied.Index + 1, 1, 0), 1_000, command.Span, _result);
    }
}
