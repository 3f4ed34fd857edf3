using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Which half of a split gets the elements of large collections, while one of them is renamed between the halves.</summary>
public sealed class SplitCollectionTests
{
    private static readonly string[] Fields = ["=empty name", .. Numbered(99)];

    [Theory]
    [InlineData(3, 300, 300)]
    [InlineData(4, 200, 100)]
    public void From_level_4_a_half_gets_only_its_own_elements(int level, long first, long second) =>
        Assert.Equal([first, second], Split(level, renamesAt: _ => false).Elements);

    [Fact]
    public void A_collection_that_is_renamed_before_any_step_arrives_whole_and_no_other_is_sent_twice()
    {
        var steps = Split(4, renamesAt: _ => false).Steps;
        Assert.All(Enumerable.Range(0, steps), step => Assert.InRange(Split(4, renamesAt: now => now == step).Elements.Sum(), 300, 400));
    }

    [Fact]
    public void Endless_renames_do_not_keep_a_split_from_ending() => Assert.Equal([300, 300], Split(4, renamesAt: _ => true).Elements);

    [Fact]
    public void A_renamed_collection_arrives_whole_if_a_transaction_prolongs_it_while_it_seems_expired()
    {
        var key = Bytes(KeyIn(1, "moves"));
        var isKeySent = false;
        VoteId? vote = null;
        var split = Split(4, renamesAt: _ => isKeySent && vote is null, (source, next) =>
        {
            if (isKeySent && vote is null)
            {
                var session = source.OpenSession();
                source.Apply(into => ExpireCommand.Encode(into, key, Expiry.After(10)));
                var batch = CommandSample.BothPartitions([into => ExpireCommand.Encode(into, key, Expiry.After(60_000))])[0].Batch;
                source.Apply(into => PrepareTransactionCommand.Encode(into, new(8, 3, 4), [], mayWait: false, 1_000, [(1, batch)]), session, 1);
                vote = new VoteId(1, session, 1);
                source.Time += 20;
            }

            isKeySent |= next == CommandKind.Import;
            if (next != CommandKind.Release)
                return;
            source.Apply(into =>
            {
                EndTransactionsCommand.Encode(into);
                EndTransactionsCommand.Add(into, vote!.Value, TransactionEnding.Committed);
            });
        });
        Assert.Equal([200, 200], split.Elements);
    }

    private static (long[] Elements, int Steps) Split(int level, Func<int, bool> renamesAt, Action<CommandDriver, CommandKind>? beforeStep = null)
    {
        using var source = CreateGroup(1, level);
        using var first = CreateGroup(2, level);
        using var second = CreateGroup(3, level);
        CommandDriver[] groups = [source, first, second];
        source.Apply(into => SetPartitionCommand.Encode(into, default));
        foreach (var key in new[] { KeyIn(0, "stays"), KeyIn(1, "stays"), KeyIn(0, "moves") })
            source.Apply(Put(key, Fields));
        var executor = new QueuedExecutor();
        var split = new PartitionMoveRecord("orders", 1, 1, 0, 1, 2) { Halves = [new(2, 2, 1), new(3, 3, 1)] };
        MoveOutcome? outcome = null;
        new PartitionMover(executor, split, order: 1, longestCommand: 12_000, (_, ended) => outcome = ended).Start();
        var half = 0;
        var steps = 0;
        for (; steps < 2_000 && executor.Waiting.TryDequeue(out var step); steps++)
        {
            if (renamesAt(steps) && new CommandResult(source.Apply(Rename(KeyIn(half, "moves"), KeyIn(1 - half, "moves")))).Status == ResultStatus.Ok)
                half = 1 - half;
            var group = groups[step.Route.Group - 1];
            var command = step.Command.Span.ToArray();
            beforeStep?.Invoke(source, CommandEnvelope.Kind(command));
            step.Result.Write(step.Kind == OperationKind.Write ? group.Apply(into => into.Write(command)) : group.Query(into => into.Write(command)));
            step.Complete(OperationStatus.Completed, null);
        }

        Assert.Equal(MoveOutcome.Moved, outcome);
        long[] elements = [first.CountElements(), second.CountElements()];
        first.CollectGarbage();
        second.CollectGarbage();
        Assert.Equal(Fields, groups[1 + half].ReadHash(KeyIn(half, "moves")));
        Assert.Equal(300, first.CountElements() + second.CountElements());
        return (elements, steps);
    }

    private static CommandDriver CreateGroup(uint number, int level)
    {
        var group = new CommandDriver(number);
        group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        group.Partition = number;
        return group;
    }

    private static string KeyIn(int half, string prefix) =>
        Enumerable.Range(0, 99).Select(i => $"{prefix}{i}").First(key => (KeyPartitioner.PartOf(KeyPartitioner.HashOf(Bytes(key)), 1) & 1) == half);

    private sealed class QueuedExecutor : IOperationExecutor
    {
        public Queue<Operation> Waiting { get; } = new();

        public long Now => 0;

        public void Submit(Operation operation)
        {
            operation.Begin(this);
            Waiting.Enqueue(operation);
        }

        public bool IsLeaderReachable(uint group) => true;

        public GroupTime TimeOf(uint group) => default;

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            throw new NotSupportedException();
    }
}
