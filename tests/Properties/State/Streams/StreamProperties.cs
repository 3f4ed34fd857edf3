using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Properties.State.Hashes;
using Xunit;

namespace RaftKv.Tests.Properties.State.Streams;

/// <summary>Compares a stream with <see cref="StreamModel"/>: alone and in prepared transactions, on both stores, in memory and on disk.</summary>
public sealed class StreamProperties
{
    private const uint Partition = 5;

    [SeededProperty(8)]
    public void A_stream_equals_its_model(Seed seed)
    {
        using var group = new TwinReplicas();
        var random = new SeededRandom(seed);
        var model = new StreamModel(random, group.InMemory.Time);
        var upgrade = (ulong)random.Between(1, 50);
        group.Apply(0, into => SetFeatureLevelCommand.Encode(into, ElementRun.Level - 1));
        group.Apply(Partition, into => SetPartitionCommand.Encode(into, default));
        var session = new CommandResult(group.Apply(0, OpenSessionCommand.Encode)).Revision;
        Apply(group, model.Add());
        for (var step = 1UL; step <= 100; step++)
        {
            if (step == upgrade)
                group.Apply(0, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            var choice = random.Below(30);
            if (choice < 6)
                model = RunTransaction(group, model, new VoteId(1, session, step));
            else if (choice == 6)
                group.MoveRecordsToDisk();
            else
                Apply(group, model.Next());
            Query(group, model.Describe());
        }

        Assert.Null(CollectionCheck.FindProblem(group.InMemory.State, Partition));
        group.AssertEqualRecords();
    }

    /// <summary>Prepares a transaction that reads its own writes, and ends it. Returns the model afterwards.</summary>
    private static StreamModel RunTransaction(TwinReplicas group, StreamModel before, VoteId vote)
    {
        var after = before with { };
        List<StreamStep> steps = [.. Enumerable.Range(0, before.Random.Between(1, 12)).Select(_ => after.Next())];
        steps.Add(after.Describe());
        using PooledBuffer encoded = new(), command = new();
        var batch = new BatchBuilder(encoded);
        foreach (var step in steps)
        {
            command.Clear();
            step.Encode(command);
            batch.Add(command.Span);
        }

        var body = encoded.Span[CommandEnvelope.Size..].ToArray();
        var prepared = new CommandResult(group.Apply(Partition,
            into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, vote.Sequence), [], mayWait: false, 1_000, [(Partition, body)]),
            vote.Session, vote.Sequence, vote.Sequence));
        Assert.Equal(ResultStatus.Ok, prepared.Status);
        var results = new CommandResult(PartitionBatches.ReadResults(prepared.Body)[0]).Batch;
        foreach (var step in steps)
        {
            Assert.True(results.MoveNext());
            Compare(step, results.Current);
        }

        Query(group, before.Describe());
        var isCommitted = before.Random.Chance(700);
        group.Apply(0, into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
        });
        return isCommitted ? after : before;
    }

    private static void Apply(TwinReplicas group, StreamStep step) => Compare(step, new(group.Apply(Partition, step.Encode)));

    private static void Query(TwinReplicas group, StreamStep step) => Compare(step, new(group.Query(Partition, step.Encode)));

    private static void Compare(StreamStep step, CommandResult result) =>
        Assert.Equal(step.Expected, result.Status == ResultStatus.Ok ? step.Read(result) : $"{result.Status}");
}
