using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.State.Hashes;

/// <summary>Compares hashes with <see cref="HashModel"/>: alone, in batches and prepared transactions, under a quota, on both stores.</summary>
public sealed class HashProperties
{
    [SeededProperty(20)]
    public void Hashes_equal_a_dictionary_and_leave_no_garbage(Seed seed) => Run(seed, static random => new HashSteps(random));

    internal static void Run(Seed seed, Func<SeededRandom, IModelSteps> createSteps)
    {
        using var group = new TwinReplicas();
        var random = new SeededRandom(seed);
        var run = new ModelRun(group, random, createSteps(random));
        for (var step = 0; step < 120; step++)
            run.Step();
        run.Finish();
    }

    private sealed class ModelRun
    {
        private const uint Partition = 5;

        private static readonly string[] Keys = ["a", "b", "c", "d", "e"];

        private readonly TwinReplicas _group;
        private readonly SeededRandom _random;
        private readonly IModelSteps _steps;
        private readonly List<(VoteId Vote, string[] Keys, HashModel After)> _prepared = [];
        private readonly ulong _session;
        private HashModel _model;
        private ulong _sequence;
        private long _quota;

        public ModelRun(TwinReplicas group, SeededRandom random, IModelSteps steps)
        {
            (_group, _random, _steps, _model) = (group, random, steps, new HashModel { Time = group.InMemory.Time });
            group.Apply(0, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            group.Apply(Partition, into => SetPartitionCommand.Encode(into, default));
            _session = new CommandResult(group.Apply(0, OpenSessionCommand.Encode)).Revision;
        }

        /// <summary>Keys that no transaction holds. A leader delays commands on the others.</summary>
        private string[] FreeKeys => [.. Keys.Except(_prepared.SelectMany(p => p.Keys))];

        private IGroupState State => _group.InMemory.State;

        public void Step()
        {
            var before = Usage().UsedBytes;
            switch (_random.Below(40))
            {
                case < 6:
                    RunBatch(allOrNothing: _random.Chance(600));
                    break;
                case < 11 when _prepared.Count < 2:
                    Prepare();
                    break;
                case < 16 when _prepared.Count > 0:
                    End(_random.Below(_prepared.Count));
                    break;
                case 16 or 17 or 18:
                    _model.Time = _group.InMemory.Time += _random.Below(30);
                    ExpireDue((uint)_random.Below(4));
                    break;
                case 19 when _prepared.Count == 0:
                    _quota = _random.Chance(400) ? 0 : _random.Between(500, 5_000);
                    _group.Apply(Partition, into => SetPartitionCommand.Encode(into, new PartitionQuota(_quota, 0)));
                    break;
                case 20:
                    _group.MoveRecordsToDisk();
                    break;
                case 21 or 22:
                    new[] { _group.InMemory.Restart, _group.InMemory.MoveBySnapshot, _group.ReloadFaster }[_random.Below(3)]();
                    break;
                default:
                    RunAlone(NextStep());
                    break;
            }

            Assert.Null(CollectionCheck.FindProblem(State, Partition));
            var usage = Usage();
            Assert.True(_quota == 0 || usage.UsedBytes <= Math.Max(_quota, before), $"{usage.UsedBytes} bytes exceed the quota of {_quota}");
            // Expired keys count until they are removed.
            if (usage.Number == _model.Count)
                Assert.Equal(_model.Bytes, usage.UsedBytes);
            // The writes of a prepared transaction are invisible.
            Query(_steps.NextRead(Keys[_random.Below(Keys.Length)]));
        }

        public void Finish()
        {
            while (_prepared.Count > 0)
                End(0);
            for (var entries = 0; _group.InMemory.Machine.EarliestExpiry <= _model.Time; entries++)
            {
                Assert.True(entries < 20, "the leader would never stop proposing");
                _model.Time = ++_group.InMemory.Time;
                ExpireDue(1_000);
            }

            _group.MoveRecordsToDisk();
            var fetches = _group.Fetches;
            foreach (var key in Keys)
                Query(_steps.ReadAll(key));
            Assert.True(_group.Fetches >= fetches + _model.Count, "the records are not on disk");
            Assert.Null(CollectionCheck.FindProblem(State, Partition));
            Assert.Equal(0, State.Count(new Space(Partition, Keyspace.Garbage)));
            Assert.Equal(_model.Count, Usage().Number);
            _group.AssertEqualRecords();
        }

        private HashStep NextStep() => _prepared.Count == 0 && _random.Chance(20) ? HashSteps.Clear : _steps.Next(FreeKeys, _model.Time);

        private void Query(HashStep step) => Compare(step, _model, new CommandResult(_group.Query(Partition, step.Encode)));

        private void RunAlone(HashStep step)
        {
            var isUsageKnown = _prepared.Count == 0 && Usage().Number == _model.Count;
            var result = new CommandResult(_group.Apply(Partition, step.Encode));
            Compare(step, _model, result);
            if (result.Status != ResultStatus.QuotaExceeded || !isUsageKnown)
                return;
            var after = _model with { };
            step.Run(after);
            Assert.True(after.Bytes > Math.Max(_quota, _model.Bytes), $"{after.Bytes} bytes are refused with a quota of {_quota}");
        }

        private void RunBatch(bool allOrNothing)
        {
            var steps = Enumerable.Range(0, _random.Between(2, 5)).Select(_ => NextStep()).ToList();
            var isUsageKnown = _prepared.Count == 0 && Usage().Number == _model.Count;
            var result = new CommandResult(_group.Apply(Partition, into => Encode(into, steps, allOrNothing)));
            if (result.Status == ResultStatus.QuotaExceeded && isUsageKnown)
            {
                var after = _model with { };
                steps.ForEach(step => step.Run(after));
                Assert.True(after.Bytes > Math.Max(_quota, _model.Bytes), $"a batch to {after.Bytes} bytes is refused with a quota of {_quota}");
            }

            _model = CompareBatch(steps, result) ?? _model;
        }

        private void Prepare()
        {
            string[] keys = [.. FreeKeys.OrderBy(_ => _random.Next()).Take(2)];
            var steps = _steps.NextTransaction(keys, _model.Time);
            using var batch = new PooledBuffer();
            Encode(batch, steps, _random.Chance(300));
            var (body, vote) = (batch.Span[CommandEnvelope.Size..].ToArray(), new VoteId(1, _session, ++_sequence));
            var result = new CommandResult(_group.Apply(Partition,
                into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, vote.Sequence), [], mayWait: false, 1_000, [(Partition, body)]),
                _session, vote.Sequence, _prepared.Count > 0 ? _prepared[0].Vote.Sequence : vote.Sequence));
            if (CompareBatch(steps, result.Status == ResultStatus.Ok ? new(PartitionBatches.ReadResults(result.Body)[0]) : result) is { } after)
                _prepared.Add((vote, keys, after));
        }

        private void End(int index)
        {
            var ((vote, keys, after), isCommitted) = (_prepared[index], _random.Chance(700));
            _prepared.RemoveAt(index);
            _group.Apply(0, into =>
            {
                EndTransactionsCommand.Encode(into);
                EndTransactionsCommand.Add(into, vote, isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
            });
            foreach (var key in isCommitted ? keys : [])
                _model[key] = after[key];
        }

        /// <summary>Returns the model after a batch; null if the batch was undone.</summary>
        private HashModel? CompareBatch(List<HashStep> steps, CommandResult result)
        {
            var after = _model with { };
            if (result.Status == ResultStatus.Ok)
            {
                var results = result.Batch;
                foreach (var step in steps)
                {
                    Assert.True(results.MoveNext());
                    Compare(step, after, results.Current);
                }

                return after;
            }

            if (result.Status != ResultStatus.QuotaExceeded || _quota == 0)
                Assert.Contains(result.Status, steps.Select(step => step.Run(after)).OfType<ResultStatus>().ToList());
            return null;
        }

        private void Compare(HashStep step, HashModel model, CommandResult result)
        {
            if (result.Status != ResultStatus.QuotaExceeded || _quota == 0)
                Assert.Equal($"{step.Run(model)}", result.Status == ResultStatus.Ok ? step.Describe(result) : $"{result.Status}");
        }

        private void ExpireDue(uint maxCount) => _group.Apply(0, into => ExpireDueCommand.Encode(into, maxCount));

        private CommandResult Usage() => new(_group.Query(Partition, UsageCommand.Encode));

        private static void Encode(PooledBuffer into, List<HashStep> steps, bool allOrNothing)
        {
            var batch = new BatchBuilder(into, allOrNothing);
            using var command = new PooledBuffer();
            foreach (var step in steps)
            {
                command.Clear();
                step.Encode(command);
                batch.Add(command.Span);
            }
        }
    }
}
