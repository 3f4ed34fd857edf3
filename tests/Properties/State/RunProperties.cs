using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Properties.State.Hashes;
using Xunit;

namespace RaftKv.Tests.Properties.State;

/// <summary>A group that gets runs at some moment gives the same bytes as results as a group that stays at the level without them.</summary>
public sealed class RunProperties
{
    private const uint Partition = 5;

    [SeededProperty(4)]
    public void Runs_change_no_result(Seed seed)
    {
        using var group = new TwinReplicas();
        using var model = new CommandDriver();
        var random = new SeededRandom(seed);
        var steps = new Steps(random);
        Apply(0, into => SetFeatureLevelCommand.Encode(into, ElementRun.Level - 1));
        Apply(Partition, into => SetPartitionCommand.Encode(into, default));
        var session = new CommandResult(Apply(0, OpenSessionCommand.Encode)).Revision;
        var (upgrade, hadRuns) = ((ulong)random.Between(1, 20), false);
        for (var round = 1UL; round <= 60; round++)
        {
            if (round == upgrade)
            {
                Assert.False(hadRuns);
                group.Apply(0, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
                model.Apply(CountCommand.Encode);
            }

            var commands = Enumerable.Range(0, 4).SelectMany(_ => steps.Writes().Append(steps.Read())).ToList();
            if (random.Chance(300))
                Transact(new VoteId(1, session, round), commands);
            else
                commands.ForEach(command => Apply(Partition, into => into.Write(command)));
            if (random.Chance(150))
                group.MoveRecordsToDisk();
            while (model.Index < group.InMemory.Index)
                model.Apply(CountCommand.Encode);
            model.Partition = Partition;
            foreach (var read in Enumerable.Range(0, 4).Select(_ => steps.Read()))
                Assert.Equal(model.Query(into => into.Write(read)), group.Query(Partition, into => into.Write(read), maxRounds: 5));
            Assert.Null(CollectionCheck.FindProblem(group.InMemory.State, Partition));
            hadRuns |= group.InMemory.State.CountOfKind(new Space(Partition, Keyspace.Elements), ValueKind.Run) > 0;
        }

        Assert.True(hadRuns);
        // The result of the last vote may not fit into a page of the small store, so it is confirmed first.
        Transact(new VoteId(1, session, 100), [Steps.Encode(into => DeleteCommand.Encode(into, "c"u8))]);
        group.AssertEqualRecords();

        byte[] Apply(uint partition, Action<PooledBuffer> encode, VoteId vote = default)
        {
            model.Partition = partition;
            var expected = model.Apply(encode, vote.Session, vote.Sequence, vote.Sequence);
            Assert.Equal(expected, group.Apply(partition, encode, vote.Session, vote.Sequence, vote.Sequence));
            return expected;
        }

        void Transact(VoteId vote, List<byte[]> commands)
        {
            using var encoded = new PooledBuffer();
            var batch = new BatchBuilder(encoded);
            foreach (var command in commands)
                batch.Add(command);
            var body = encoded.Span[CommandEnvelope.Size..].ToArray();
            var prepared = Apply(Partition,
                into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, vote.Sequence), [], false, 1_000, [(Partition, body)]), vote);
            Assert.Equal(ResultStatus.Ok, new CommandResult(prepared).Status);
            var ending = random.Chance(700) ? TransactionEnding.Committed : TransactionEnding.Aborted;
            Apply(0, into =>
            {
                EndTransactionsCommand.Encode(into);
                EndTransactionsCommand.Add(into, vote, ending);
            });
        }
    }

    /// <summary>Draws commands on the list "l" and the stream "s", whose values are short or about as long as a run allows.</summary>
    private sealed class Steps(SeededRandom random)
    {
        private readonly int _longChance = 1 << random.Below(9);
        private readonly int _shortLength = random.Below(100);
        private int _lastId;

        public byte[][] Writes() => random.Below(15) switch
        {
            < 2 => Repeat(1, Push),
            2 => Repeat(30, into => ListPushCommand.Encode(into, "l"u8, End(), Value())),
            3 => Repeat(3, into => ListPopCommand.Encode(into, "l"u8, End(), random.Below(40))),
            4 => Repeat(9, into => ListSetCommand.Encode(into, "l"u8, Index(), Value())),
            5 => Repeat(30, into => ListInsertCommand.Encode(into, "l"u8, End(), Value(), Value())),
            6 => Repeat(2, into => ListRemoveCommand.Encode(into, "l"u8, End(), random.Between(1, 99), Value())),
            7 => Repeat(1, into => ListTrimCommand.Encode(into, "l"u8, random.Below(50), -1 - random.Below(50))),
            8 => Repeat(30, into => ListMoveCommand.Encode(into, "l"u8, End(), "l"u8, End())),
            9 or 10 => Repeat(200, Add),
            11 => Repeat(40, into => StreamRemoveCommand.EncodeDelete(into, "s"u8, Id(), Id(), Id())),
            12 => Repeat(1, into => StreamTrimCommand.Encode(into, "s"u8, random.Chance(500) ? new() { MinId = Id() } : new() { MaxLength = 300 })),
            13 => Repeat(2, Deliver),
            _ => CopyBack(Key()),
        };

        public byte[] Read() => Encode(random.Below(6) switch
        {
            0 => into => ListRangeCommand.Encode(into, "l"u8, Index(), Index()),
            1 => into => ListFindCommand.Encode(into, "l"u8, End(), 0, 9, 100, Value()),
            2 => into => StreamRangeCommand.Encode(into, "s"u8, new(Id(), Id(), random.Below(99)), isDescending: random.Chance(500)),
            3 => into => ElementBrowseCommand.Encode(into, null, Key(), [], StreamNames.Of(StreamNames.Entries, Id()), 50, uint.MaxValue),
            4 => into => ElementScanCommand.Encode(into, ValueKind.List, "l"u8, ElementPage.All with { From = [0x80], MaxCount = 70 }),
            _ => into => GetAnyCommand.Encode(into, Key()),
        });

        public static byte[] Encode(Action<PooledBuffer> encode)
        {
            using var command = new PooledBuffer();
            encode(command);
            return command.Span.ToArray();
        }

        private static byte[][] CopyBack(byte[] key) =>
            [Encode(into => RenameCommand.Encode(into, key, "c"u8, copy: true)), Encode(into => RenameCommand.Encode(into, "c"u8, key))];

        private byte[][] Repeat(int most, Action<PooledBuffer> encode) =>
            [.. Enumerable.Range(0, 1 + random.Below(most)).Select(_ => Encode(encode))];

        private void Push(PooledBuffer into)
        {
            ListPushCommand.Encode(into, "l"u8, End(), Value(), maxCount: 700);
            for (var i = random.Below(200); i > 0; i--)
                ListPushCommand.AddValue(into, Value());
        }

        private void Add(PooledBuffer into)
        {
            StreamAddCommand.Encode(into, "s"u8, IdSource.Given, new((ulong)++_lastId, 0), new() { MaxLength = 700 });
            StreamAddCommand.AddField(into, "f"u8, Value());
        }

        private void Deliver(PooledBuffer into)
        {
            if (random.Chance(500))
                StreamDeliverCommand.Encode(into, "s"u8, "g"u8, "c"u8, random.Between(1, 50), uint.MaxValue, null);
            else
                StreamGroupCommand.Encode(into, "s"u8, "g"u8, random.Chance(700) ? GroupChange.Create : GroupChange.Destroy, Id(), consumer: "c"u8);
        }

        private byte[] Key() => [(byte)"ls"[random.Below(2)]];

        private ListEnd End() => (ListEnd)random.Below(2);

        private int Index() => random.Between(-300, 300);

        private StreamId Id() => new((ulong)Math.Max(0, _lastId + 1 - random.Below(400)), 0);

        private byte[] Value() =>
            [.. Enumerable.Repeat((byte)random.Below(3), random.Chance(_longChance) ? random.Between(170, 220) : _shortLength * random.Below(3) / 2)];
    }
}
