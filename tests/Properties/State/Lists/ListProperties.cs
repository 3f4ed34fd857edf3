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

namespace RaftKv.Tests.Properties.State.Lists;

/// <summary>Compares lists with lists in memory: alone and in prepared transactions, on both stores.</summary>
public sealed class ListProperties
{
    private const uint Partition = 5;

    [SeededProperty(4)]
    public void Lists_equal_their_model(Seed seed)
    {
        using var group = new TwinReplicas();
        var random = new SeededRandom(seed);
        var (steps, model) = (new ListSteps(random), ListSteps.Keys.ToDictionary(key => key, _ => new List<string>()));
        var upgrade = (ulong)random.Between(1, 15);
        group.Apply(0, into => SetFeatureLevelCommand.Encode(into, ElementRun.Level - 1));
        group.Apply(Partition, into => SetPartitionCommand.Encode(into, default));
        var session = new CommandResult(group.Apply(0, OpenSessionCommand.Encode)).Revision;
        for (var round = 1UL; round <= 30; round++)
        {
            if (round == upgrade)
                group.Apply(0, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            var next = steps.Next();
            if (random.Chance(400))
                model = RunTransaction(group, new VoteId(1, session, round), [.. next, .. steps.Next()], model, isCommitted: random.Chance(700));
            else
                next.ForEach(step => step.Check(model, new CommandResult(group.Apply(Partition, step.Encode))));
            if (random.Chance(60))
                group.MoveRecordsToDisk();
            foreach (var read in ListSteps.Keys.Select(ListSteps.All))
                read.Check(model, new CommandResult(group.Query(Partition, read.Encode)));
            Assert.Null(CollectionCheck.FindProblem(group.InMemory.State, Partition));
        }

        group.AssertEqualRecords();
    }

    /// <summary>Returns the model after the transaction.</summary>
    private static Dictionary<string, List<string>> RunTransaction(
        TwinReplicas group, VoteId vote, List<ListStep> steps, Dictionary<string, List<string>> model, bool isCommitted)
    {
        steps.AddRange(ListSteps.Keys.Select(ListSteps.All));
        using var encoded = new PooledBuffer();
        using var command = new PooledBuffer();
        var batch = new BatchBuilder(encoded);
        foreach (var step in steps)
        {
            command.Clear();
            step.Encode(command);
            batch.Add(command.Span);
        }

        var body = encoded.Span[CommandEnvelope.Size..].ToArray();
        var result = new CommandResult(group.Apply(Partition,
            into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, vote.Sequence), [], mayWait: false, 1_000, [(Partition, body)]),
            vote.Session, vote.Sequence, vote.Sequence));
        Assert.Equal(ResultStatus.Ok, result.Status);
        var results = new CommandResult(PartitionBatches.ReadResults(result.Body)[0]).Batch;
        var after = model.ToDictionary(list => list.Key, list => list.Value.ToList());
        foreach (var step in steps)
        {
            Assert.True(results.MoveNext());
            step.Check(after, results.Current);
        }

        group.Apply(0, into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
        });
        return isCommitted ? after : model;
    }
}
