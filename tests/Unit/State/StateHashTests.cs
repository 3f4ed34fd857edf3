using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The hash by which replicas detect that their states differ.</summary>
public sealed class StateHashTests : IDisposable
{
    private readonly Replica _one = new(), _other = new();

    public StateHashTests()
    {
        foreach (var replica in (Replica[])[_one, _other])
        {
            replica.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            replica.Put("a", "1");
        }
    }

    [Fact]
    public void Replicas_with_the_same_entries_have_the_same_hash_also_after_a_restart()
    {
        Compare();
        Assert.Equal(_one.Machine.StateMark, _other.Machine.StateMark);
        _other.Restart();
        Assert.Equal(_one.Machine.StateMark, _other.Machine.StateMark);
        _one.Put("b", "1");
        _other.Put("b", "1");
        Compare();
        Assert.Equal(_one.Machine.StateMark, _other.Machine.StateMark);
    }

    [Fact]
    public void A_replica_with_another_history_halts_at_the_comparison()
    {
        _one.Put("b", "1");
        _other.Put("b", "2");
        Compare();
        var agreed = _one.Machine.StateMark;
        Assert.NotEqual(agreed, _other.Machine.StateMark);
        _one.Apply(into => CompareStatesCommand.Encode(into, agreed));
        var applied = _other.Machine.Applied;
        var defect = Assert.Throws<ApplyDefectException>(() => _other.Apply(into => CompareStatesCommand.Encode(into, agreed)));
        Assert.IsType<StatesDifferException>(defect.InnerException);
        Assert.Equal(applied, _other.Machine.Applied);
    }

    [Fact]
    public void A_change_outside_the_log_changes_the_hash_with_the_next_result_that_depends_on_it()
    {
        _other.State.Write(Keyspace.User, "a"u8, new RecordHeader(2, 0), "5"u8);
        foreach (var replica in (Replica[])[_one, _other])
            replica.Apply(into => IncrementCommand.Encode(into, "a"u8, 1));
        Compare();
        Assert.NotEqual(_one.Machine.StateMark, _other.Machine.StateMark);
    }

    /// <summary>A replica writes prepared and committed transactions to its state when it makes a checkpoint, and removes them later.</summary>
    [Fact]
    public void A_checkpoint_of_one_replica_during_a_transaction_does_not_change_its_hash()
    {
        var marks = new[] { false, true }.Select(static hasCheckpoint =>
        {
            using var group = new CommandDriver(7);
            group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            group.Partition = 5;
            group.Apply(into => SetPartitionCommand.Encode(into, default));
            var vote = new VoteId(7, group.OpenSession(), 1);
            using var batch = new PooledBuffer();
            using var put = new PooledBuffer();
            PutCommand.Encode(put, "a"u8, "1"u8);
            new BatchBuilder(batch, allOrNothing: true).Add(put.Span);
            var writes = batch.Span[CommandEnvelope.Size..].ToArray();
            group.Apply(into => PrepareTransactionCommand.Encode(into, vote, [new VoteId(8, 3, 4)], mayWait: false, 1_000, [(5, writes)]),
                vote.Session, vote.Sequence);
            group.Partition = 0;
            foreach (var ending in new[] { TransactionEnding.Committed, TransactionEnding.Forgotten })
            {
                if (hasCheckpoint)
                    group.Machine.Save();
                group.Apply(into =>
                {
                    EndTransactionsCommand.Encode(into);
                    EndTransactionsCommand.Add(into, vote, ending);
                });
            }

            Assert.Empty(group.Machine.Committed);
            return group.Machine.PresentState;
        }).ToList();
        Assert.Equal(marks[0], marks[1]);
    }

    /// <summary>
    /// The undo log saves a key again if its record has become immutable within the entry, which differs between replicas. The rollback
    /// lists the saved keys as changed.
    /// </summary>
    [Fact]
    public void A_rollback_in_a_moving_partition_has_the_same_hash_wherever_the_store_has_the_records()
    {
        var marks = new[] { false, true }.Select(static isImmutable =>
        {
            using var group = new CommandDriver(7, state => new InterposedState(state) { IsImmutable = isImmutable });
            group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            group.Partition = 5;
            group.Apply(into => SetPartitionCommand.Encode(into, default));
            group.Apply(into => BeginExportCommand.Encode(into, 8, order: 1));
            using var put = new PooledBuffer();
            using var increment = new PooledBuffer();
            PutCommand.Encode(put, "a"u8, "text"u8);
            IncrementCommand.Encode(increment, "a"u8, 1);
            group.Apply(into =>
            {
                var batch = new BatchBuilder(into, allOrNothing: true);
                batch.Add(put.Span);
                batch.Add(put.Span);
                batch.Add(increment.Span);
            });
            Assert.Equal((0L, 1L), (group.State.Count(new Space(5, Keyspace.User)), group.State.Count(new Space(5, Keyspace.Changes))));
            return group.Machine.PresentState;
        }).ToList();
        Assert.Equal(marks[0], marks[1]);
    }

    [Fact]
    public void No_comparison_is_due_after_the_last_change_was_compared()
    {
        Assert.True(_one.Machine.HasToCompareStates);
        Compare();
        Assert.True(_one.Machine.HasToCompareStates);
        _one.Apply(into => CompareStatesCommand.Encode(into, _one.Machine.StateMark));
        Assert.False(_one.Machine.HasToCompareStates);
        _one.Put("b", "1");
        Assert.True(_one.Machine.HasToCompareStates);
    }

    /// <summary>A later comparison by another leader is no reason to halt.</summary>
    [Fact]
    public void Only_hashes_of_the_same_mark_are_compared()
    {
        Compare();
        _one.Apply(into => CompareStatesCommand.Encode(into, new StateMark(_one.Machine.StateMark.Index - 1, 7)));
        Assert.True(_one.Machine.HasToCompareStates);
    }

    public void Dispose()
    {
        _one.Dispose();
        _other.Dispose();
    }

    private void Compare()
    {
        _one.Apply(into => CompareStatesCommand.Encode(into, default));
        _other.Apply(into => CompareStatesCommand.Encode(into, default));
    }

    private sealed class Replica : IDisposable
    {
        private readonly MemoryStateStore _store = new();
        private readonly PooledBuffer _command = new(), _result = new();

        public Replica()
        {
            State = _store.Open(1);
            Machine = new StateMachine(State);
        }

        public IGroupState State { get; }

        public StateMachine Machine { get; private set; }

        public void Put(string key, string value) =>
            Apply(into => PutCommand.Encode(into, System.Text.Encoding.UTF8.GetBytes(key), System.Text.Encoding.UTF8.GetBytes(value)));

        public void Apply(Action<PooledBuffer> encode)
        {
            _command.Clear();
            encode(_command);
            Machine.Apply(new AppliedPosition(Machine.Applied.Index + 1, 1, 0), 2_000, _command.Span, _result);
        }

        public void Restart()
        {
            Machine.Save();
            Machine.Dispose();
            Machine = new StateMachine(State);
        }

        public void Dispose()
        {
            Machine.Dispose();
            _store.Dispose();
            _command.Dispose();
            _result.Dispose();
        }
    }
}
