using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.State;

/// <summary>
/// An earlier cut and the changes since then give the later cut, whatever the group does in between: expiry, removal of all keys,
/// transactions, compaction that moves records, and snapshots that replace the state.
/// </summary>
public sealed class CutChangesProperties
{
    private static readonly uint[] Partitions = [0, 5];

    [SeededProperty(15)]
    public void Changes_lead_from_one_cut_to_the_next_in_the_FASTER_store(Seed seed)
    {
        var options = new FasterStoreOptions
        {
            PageBytes = 16384, MemoryBytes = 65536, SegmentBytes = 32768, IndexBytes = 4096, CompactionFloor = 16384, MaxGarbage = 0.3,
            ReserveBytes = 16384, Readers = 2, IsSynchronous = true,
        };
        using var store = FasterStateStore.Open(new SimulatedFileSystem(), "/store", options);
        using var run = new Run(store, seed);
        run.Execute();
    }

    [SeededProperty(15)]
    public void Changes_lead_from_one_cut_to_the_next_in_the_memory_store(Seed seed)
    {
        using var store = new MemoryStateStore();
        using var run = new Run(store, seed);
        run.Execute();
    }

    private sealed class Run(IStateStore store, ulong seed) : IDisposable
    {
        private readonly SeededRandom _random = new(seed);
        private readonly CommandGenerator _generator = new((int)seed);
        private readonly IGroupState _state = store.Open(1);
        private readonly StateMachine _machine = new(store.Open(1), customCommands: TestCommands.All);
        private readonly PooledBuffer _command = new();
        private readonly PooledBuffer _result = new();
        private readonly Queue<VoteId> _prepared = new();

        // Transactions for which the other groups have voted, too.
        private readonly HashSet<VoteId> _complete = [];

        // Records as of earlier cuts, by partition and key.
        private readonly Dictionary<ulong, Copy> _copies = [];
        private int _compared;
        private long _time = 1_000;
        private ulong _session;
        private ulong _sequence;

        public void Execute()
        {
            Apply(0, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            _session = Apply(0, OpenSessionCommand.Encode).Revision;
            Apply(5, into => SetPartitionCommand.Encode(into, default));
            for (var step = 0; step < 1_200; step++)
                Step();
            Assert.True(_compared > 0);
        }

        public void Dispose()
        {
            _machine.Dispose();
            _command.Dispose();
            _result.Dispose();
        }

        private void Step()
        {
            _time += _random.Below(4);
            (_generator.Time, _generator.Revision) = (_time, _machine.Applied.Index);
            switch (_random.Below(1000))
            {
                case < 15:
                    Cut();
                    break;
                case < 20:
                    TryApply(Partitions[_random.Below(Partitions.Length)], ClearCommand.Encode);
                    break;
                case < 40:
                    if (store.TryBeginCheckpoint())
                        _machine.Save();
                    break;
                case < 60:
                    store.PollCheckpoint();
                    break;
                case < 64:
                    Install();
                    break;
                case < 100:
                    Prepare();
                    break;
                case < 140 when _prepared.TryDequeue(out var vote):
                    End(vote);
                    break;
                case >= 900:
                    TryApply(Partitions[_random.Below(Partitions.Length)], ChangeHash);
                    break;
                default:
                    TryApply(Partitions[_random.Below(Partitions.Length)], _generator.Encode);
                    break;
            }
        }

        /// <summary>One long value makes a hash large. Some hashes have keys that the other commands use, too.</summary>
        private void ChangeHash(PooledBuffer into)
        {
            byte[] key = _random.Below(3) == 0 ? _generator.Key() : [(byte)_random.Below(2)];
            if (_random.Below(4) == 0)
                ElementRemoveCommand.Encode(into, ValueKind.Hash, key, [(byte)_random.Below(5)]);
            else
                ElementPutCommand.Encode(
                    into, ValueKind.Hash, key, [(byte)_random.Below(5)], new byte[_random.Below(3) == 0 ? 1_100 : _random.Below(4)]);
        }

        /// <summary>Half of the transactions commit. Their writes belong to every cut after the last vote.</summary>
        private static bool IsCommitted(VoteId vote) => vote.Sequence % 2 == 0;

        private void Cut()
        {
            var index = Apply(0, into => CutCommand.Encode(into, node: 1, holdMilliseconds: 100)).Revision;
            _machine.Cuts.Begin();
            var logTime = _machine.Time;
            var now = new Copy();
            foreach (var partition in Partitions)
                Assert.True(TryRead(index, partition, since: 0, now));
            foreach (var partition in Partitions)
                CheckDigest(index, partition, now, logTime);
            LayOver(index, now, logTime);
            foreach (var (earlier, kept) in _copies)
            {
                var copy = new Copy(kept);
                _compared++;
                foreach (var partition in Partitions)
                    Assert.True(TryRead(index, partition, earlier, copy));
                LayOver(index, copy, logTime);
                copy.RemoveExpired(logTime);
                Assert.Equal(now.Show(), copy.Show());
            }

            // Later entries overwrite records, some of them in place. The cut does not change.
            for (var i = _random.Below(30); i > 0; i--)
                TryApply(Partitions[_random.Below(Partitions.Length)], _generator.Encode);
            var again = new Copy();
            foreach (var partition in Partitions)
                Assert.True(TryRead(index, partition, since: 0, again));
            LayOver(index, again, logTime);
            Assert.Equal(now.Show(), again.Show());
            if (_copies.Count == 3)
            {
                var forgotten = _copies.Keys.ElementAt(_random.Below(3));
                _machine.Cuts.Forget(forgotten);
                _copies.Remove(forgotten);
                Assert.False(TryRead(index, 0, forgotten, new Copy()));
            }

            _machine.Cuts.Keep(index, index);
            _copies.Add(index, now);
            _machine.Cuts.End(index, CutEnd.Unknown);
            Assert.Equal(ResultStatus.NotFound, Ask(new ReadCutCommand { Index = index, Space = Keyspace.User, MaxBytes = 100 }.Encode).Status);
        }

        /// <summary>The digest comes from the indexes, and the copy from the records.</summary>
        private void CheckDigest(ulong index, uint partition, Copy copy, long logTime)
        {
            var (expected, except) = (default(KeysDigest), new List<RecordName>());
            foreach (var (name, (header, value)) in copy.Of(partition))
            {
                if (_random.Below(4) == 0)
                    except.Add(name);
                else
                    expected += KeysDigest.Of(name.Key, header, value.Length, logTime, name.IsElement);
            }

            Assert.Equal(copy.Of(partition).Count() - except.Count, expected.Keys + expected.Elements);
            Assert.Equal(expected, SummarizeCutCommand.ReadResult(Ask(into => SummarizeCutCommand.Encode(into, index, partition, except))));
        }

        private bool TryRead(ulong index, uint partition, ulong since, Copy copy) =>
            TryRead(index, new Space(partition, Keyspace.User), since, copy) && TryRead(index, new Space(partition, Keyspace.Elements), since, copy);

        private bool TryRead(ulong index, Space space, ulong since, Copy copy)
        {
            var (behind, maxBytes) = (default(byte[]), (uint)_random.Between(1, 2_000));
            for (var more = true; more;)
            {
                var result = Ask(new ReadCutCommand
                {
                    Index = index, Space = space, MaxBytes = maxBytes, Since = since, Behind = behind,
                }.Encode);
                if (result.Status == ResultStatus.Compacted)
                    return false;
                Assert.Equal(ResultStatus.Ok, result.Status);
                more = ReadCutCommand.ReadResult(result, out var last, out var records);
                behind = last.ToArray();
                for (var read = new TransferredRecords(records); read.MoveNext();)
                    copy.Set(space.Partition, read.IsElement, read.Key, read.Exists ? (read.Header, read.Value.ToArray()) : null);
            }

            return true;
        }

        private void LayOver(ulong index, Copy copy, long logTime)
        {
            var result = Ask(new ReadCutCommand { Index = index, Space = Keyspace.Prepared, MaxBytes = 8 << 20 }.Encode);
            Assert.False(ReadCutCommand.ReadResult(result, out _, out var records));
            for (var read = new TransferredRecords(records); read.MoveNext();)
            {
                var write = TransactionRecord.Read(1, read.Key, read.Header, read.Value);
                if (write.Transaction is null && IsCommitted(write.Vote) && _complete.Contains(write.Vote))
                    copy.Set(write.Partition, write.IsElement, write.Key, write.Value is null ? null : (write.Header, write.Value));
            }

            copy.RemoveExpired(logTime);
        }

        private void Prepare()
        {
            using var batch = new PooledBuffer();
            if (_random.Below(2) == 0)
            {
                _generator.EncodeBatch(batch, allOrNothing: true);
            }
            else
            {
                _command.Clear();
                ChangeHash(_command);
                new BatchBuilder(batch, allOrNothing: true).Add(_command.Span);
            }

            var vote = new VoteId(1, _session, ++_sequence);
            if (TryApply(0, into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000,
                    [(Partitions[_random.Below(Partitions.Length)], batch.Span[CommandEnvelope.Size..].ToArray())]), vote)
                && _machine.FindPrepared(vote) is not null)
                _prepared.Enqueue(vote);
            if (_random.Chance(500))
                _complete.Add(vote);
        }

        private void End(VoteId vote) => Apply(0, into =>
        {
            _complete.Add(vote);
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, IsCommitted(vote) ? TransactionEnding.Committed : TransactionEnding.Aborted);
        });

        /// <summary>Replaces the state by its own snapshot, which moves all records.</summary>
        private void Install()
        {
            _machine.Save();
            using var reader = _state.OpenSnapshot();
            using var writer = _state.BeginInstall();
            using var chunk = new PooledBuffer();
            for (; reader.ReadChunk(chunk, 1_000); chunk.Clear())
                writer.Write(chunk.Span);
            _machine.ReplaceState(() => writer.Complete(reader.Position));
        }

        /// <summary>Applies a command unless its leader would let it wait for a transaction.</summary>
        private bool TryApply(uint partition, Action<PooledBuffer> encode, VoteId vote = default)
        {
            Encode(partition, encode, vote);
            var scope = new CommandScope();
            scope.Read(_command.Span);
            if (_machine.ShouldDelayCommand(scope, []))
                return false;
            ApplyEncoded();
            return true;
        }

        private CommandResult Apply(uint partition, Action<PooledBuffer> encode)
        {
            Encode(partition, encode, default);
            return ApplyEncoded();
        }

        private void Encode(uint partition, Action<PooledBuffer> encode, VoteId vote)
        {
            _command.Clear();
            encode(_command);
            CommandEnvelope.SetPartition(_command.WritableSpan, partition);
            CommandEnvelope.SetIdentity(_command.WritableSpan, vote.Session, vote.Sequence, 0);
        }

        private CommandResult ApplyEncoded()
        {
            _machine.Apply(new AppliedPosition(_machine.Applied.Index + 1, 1, 0), _time, _command.Span, _result);
            return new CommandResult(_result.Span);
        }

        private CommandResult Ask(Action<PooledBuffer> encode)
        {
            _command.Clear();
            encode(_command);
            _machine.Query(_command.Span, _result);
            return new CommandResult(_result.Span);
        }
    }

    /// <summary>Records by partition and key.</summary>
    private sealed class Copy
    {
        private readonly SortedDictionary<string, (RecordHeader Header, byte[] Value)> _records;

        public Copy(Copy? of = null) => _records = new(of?._records ?? [], StringComparer.Ordinal);

        public void Set(uint partition, bool isElement, ReadOnlySpan<byte> key, (RecordHeader Header, byte[] Value)? record)
        {
            var name = $"{partition} {(isElement ? "element" : "key")} {Convert.ToHexString(key)}";
            if (record is { } found)
                _records[name] = found;
            else
                _records.Remove(name);
        }

        public IEnumerable<(RecordName Name, (RecordHeader Header, byte[] Value) Record)> Of(uint partition) =>
            _records.Where(r => r.Key.StartsWith($"{partition} ", StringComparison.Ordinal))
                .Select(r => (new RecordName(Convert.FromHexString(r.Key.Split(' ')[2]), r.Key.Split(' ')[1] == "element"), r.Value));

        public void RemoveExpired(long time)
        {
            foreach (var (name, record) in _records.ToList())
            {
                if (record.Header.ExpireAt != 0 && time > record.Header.ExpireAt)
                    _records.Remove(name);
            }
        }

        public List<string> Show() => [.. _records.Select(r => $"{r.Key} {r.Value.Header} {Convert.ToHexString(r.Value.Value)}")];
    }
}
