using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Reads from another thread, with an entry applied at the worst moment of the read.</summary>
public sealed class InterposedReadTests : IDisposable
{
    private readonly MemoryStateStore _store = new();
    private readonly PooledBuffer _command = new();
    private readonly PooledBuffer _result = new();
    private readonly PooledBuffer _value = new();
    private readonly InterposedState _state;
    private readonly StateMachine _machine;

    public InterposedReadTests()
    {
        _state = new InterposedState(_store.Open(1));
        _machine = new StateMachine(_state);
        Apply(1_000, into => PutCommand.Encode(into, "key"u8, "value"u8, expiry: Expiry.At(2_000)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_read_finds_a_key_with_an_expiry_time_that_changes_during_the_read(bool removed)
    {
        void Extend()
        {
            Apply(1_500, into => ExpireCommand.Encode(into, "key"u8, removed ? Expiry.None : Expiry.At(10_000)));
            Apply(3_000, into => PutCommand.Encode(into, "other"u8, "x"u8));
        }

        _state.AfterRead = Extend;
        Assert.Equal("value", Read("key"));
    }

    [Fact]
    public void A_read_finds_a_key_that_is_written_during_the_read()
    {
        _state.BeforeRead = () => Apply(5_000, into => PutCommand.Encode(into, "key"u8, "new"u8, expiry: Expiry.At(6_000)));
        Assert.Equal("new", Read("key"));
    }

    [Fact]
    public void A_key_that_expired_before_the_read_began_is_not_found()
    {
        Apply(2_001, into => PutCommand.Encode(into, "other"u8, "x"u8));
        Assert.Null(Read("key"));
    }

    [Fact]
    public void A_read_during_a_change_of_several_records_fails()
    {
        var gaveUp = false;
        _state.AfterWrite = () => gaveUp = !_machine.Reader.TryRead(0, "a"u8, _value, out _, out _);
        Apply(1_000, into => Batch(into, "a", "b"));
        Assert.True(gaveUp);
        Assert.Equal("a", Read("a"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_read_that_overlaps_a_change_of_several_records_fails(bool before)
    {
        void Change() => Apply(1_000, into => Batch(into, "a", "b"));
        if (before)
            _state.BeforeRead = Change;
        else
            _state.AfterRead = Change;
        Assert.False(_machine.Reader.TryRead(0, "a"u8, _value, out _, out _));
    }

    [Fact]
    public void A_half_applied_entry_has_no_stamp()
    {
        List<ulong> stamps = [_machine.ReadStamp()];
        _state.AfterWrite = () => stamps.Add(_machine.ReadStamp());
        Apply(1_000, into => PutCommand.Encode(into, "key"u8, "new"u8));
        Assert.Equal([1UL, 0UL, 2UL], stamps.Append(_machine.ReadStamp()).Distinct());
    }

    [Fact]
    public void A_read_never_sees_a_batch_that_is_undone()
    {
        Apply(1_000, into => PutCommand.Encode(into, "big"u8, new byte[CommandLimits.ValueCeiling]));
        var gaveUp = false;
        _state.AfterWrite = () => gaveUp = !_machine.Reader.TryRead(0, "a"u8, _value, out _, out _);
        Apply(1_000, into =>
        {
            var batch = new BatchBuilder(into);
            using var command = new PooledBuffer();
            PutCommand.Encode(command, "a"u8, "1"u8);
            batch.Add(command.Span);
            for (var i = 0; i < 2; i++)
            {
                command.Clear();
                GetCommand.Encode(command, "big"u8);
                batch.Add(command.Span);
            }
        });
        Assert.Equal(ResultStatus.LimitExceeded, new CommandResult(_result.Span).Status);
        Assert.True(gaveUp);
        Assert.Null(Read("a"));
    }

    [Fact]
    public void A_key_of_a_partition_that_is_being_dropped_is_not_absent()
    {
        const uint Dropped = 7;
        Apply(1_000, into => SetPartitionCommand.Encode(into, default), Dropped);
        Apply(1_000, into => PutCommand.Encode(into, "key"u8, "value"u8), Dropped);
        var absences = new List<bool>();
        _state.OnPartitionRead = () => absences.Add(_machine.Reader.TryRead(Dropped, "key"u8, _value, out var found, out _) && !found);
        Apply(1_000, DropPartitionCommand.Encode, Dropped);
        Assert.False(Assert.Single(absences.Distinct()));
    }

    /// <summary>The lease clock pauses without a leader, so only an entry can end a lock.</summary>
    [Fact]
    public void A_read_finds_a_lock_that_has_expired_but_is_not_removed()
    {
        Apply(1_000, into => AcquireLockCommand.Encode(into, "lock"u8, "x"u8, 1_000, wait: false, LockValue.SharedPermits, LockValue.SharedPermits));
        _machine.ApplyEmpty(new AppliedPosition(_machine.Applied.Index + 1, 1, 0), 5_000);
        Assert.True(_machine.Reader.TryRead(0, "lock"u8, _value, out var found, out var header));
        Assert.Equal((true, ValueKind.Lock), (found, header.Kind));
    }

    /// <summary>A query changes nothing, and the node must continue to serve others.</summary>
    [Fact]
    public void A_query_without_enough_memory_is_refused_and_others_succeed()
    {
        _command.Clear();
        GetCommand.Encode(_command, "key"u8);
        _state.BeforeRead = static () => throw new InsufficientMemoryException();
        _machine.Query(_command.Span, _result);
        Assert.Equal(ResultStatus.LimitExceeded, new CommandResult(_result.Span).Status);
        _machine.Query(_command.Span, _result);
        Assert.Equal("value"u8, new CommandResult(_result.Span).Value);
    }

    public void Dispose()
    {
        _machine.Dispose();
        _store.Dispose();
        _command.Dispose();
        _result.Dispose();
        _value.Dispose();
    }

    private static void Batch(PooledBuffer into, params string[] keys)
    {
        var batch = new BatchBuilder(into);
        using var command = new PooledBuffer();
        foreach (var key in keys)
        {
            command.Clear();
            PutCommand.Encode(command, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(key));
            batch.Add(command.Span);
        }
    }

    private string? Read(string key)
    {
        _value.Clear();
        Assert.True(_machine.Reader.TryRead(0, Encoding.UTF8.GetBytes(key), _value, out var found, out _));
        return found ? Encoding.UTF8.GetString(_value.Span) : null;
    }

    private void Apply(long time, Action<PooledBuffer> encode, uint partition = 0)
    {
        _command.Clear();
        encode(_command);
        CommandEnvelope.SetPartition(_command.WritableSpan, partition);
        _machine.Apply(new AppliedPosition(_machine.Applied.Index + 1, 1, 0), time, _command.Span, _result);
    }
}
