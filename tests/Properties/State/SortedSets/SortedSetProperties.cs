using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Properties.State.Hashes;
using Xunit;
using Model = System.Collections.Generic.Dictionary<string, (string Name, double Score)[]>;

namespace RaftKv.Tests.Properties.State.SortedSets;

/// <summary>Compares sorted sets with arrays: alone and in prepared transactions, on both stores, in memory and on disk.</summary>
public sealed class SortedSetProperties
{
    private const uint Partition = 5;

    [SeededProperty(10)]
    public void Sorted_sets_equal_arrays_that_are_sorted_for_each_command(Seed seed)
    {
        using var group = new TwinReplicas();
        var (random, model) = (new SeededRandom(seed), new Model());
        var steps = new SortedSetSteps(random);
        Array.ForEach(SortedSetSteps.Keys, key => model[key] = []);
        group.Apply(0, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        group.Apply(Partition, into => SetPartitionCommand.Encode(into, default));
        var session = new CommandResult(group.Apply(0, OpenSessionCommand.Encode)).Revision;
        for (var number = 1UL; number <= 80; number++)
        {
            var (choice, step) = (random.Below(20), steps.Next());
            if (choice < 5)
                model = Transact(group, new VoteId(1, session, number), steps, model, isCommitted: choice > 0);
            else if (choice == 5)
                group.MoveRecordsToDisk();
            else
                Compare(step, model, new CommandResult(group.Apply(Partition, step.Encode)));
            Assert.Null(CollectionCheck.FindProblem(group.InMemory.State, Partition));
            Query(group, steps.NextRead(), model);
        }

        Array.ForEach(SortedSetSteps.Keys, key => Query(group, SortedSetSteps.All(key), model));
        group.AssertEqualRecords();
    }

    /// <summary>The commands of a transaction see its earlier writes, and queries do not. Returns the model afterwards.</summary>
    private static Model Transact(TwinReplicas group, VoteId vote, SortedSetSteps draws, Model before, bool isCommitted)
    {
        List<SortedSetStep> steps = [.. Enumerable.Range(0, 5).Select(_ => draws.Next()), .. SortedSetSteps.Keys.Select(SortedSetSteps.All)];
        using var encoded = new PooledBuffer();
        var batch = new BatchBuilder(encoded, false);
        foreach (var step in steps)
        {
            using var command = new PooledBuffer();
            step.Encode(command);
            batch.Add(command.Span);
        }

        var (body, after) = (encoded.Span[CommandEnvelope.Size..].ToArray(), new Model(before));
        var prepared = new CommandResult(group.Apply(Partition,
            into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, vote.Sequence), [], mayWait: false, 1_000, [(Partition, body)]),
            vote.Session, vote.Sequence, vote.Sequence));
        Assert.Equal(ResultStatus.Ok, prepared.Status);
        var results = new CommandResult(PartitionBatches.ReadResults(prepared.Body)[0]).Batch;
        foreach (var step in steps)
        {
            Assert.True(results.MoveNext());
            Compare(step, after, results.Current);
        }

        Query(group, draws.NextRead(), before);
        group.Apply(0, into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
        });
        return isCommitted ? after : before;
    }

    private static void Query(TwinReplicas group, SortedSetStep step, Model model) =>
        Compare(step, model, new CommandResult(group.Query(Partition, step.Encode)));

    private static void Compare(SortedSetStep step, Model model, CommandResult result) =>
        Assert.Equal($"{step.Run(model)}", result.Status == ResultStatus.Ok ? step.Describe(result) : $"{result.Status}");
}
