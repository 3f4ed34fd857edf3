using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Tenants;

/// <summary>A router between the real threads of callers and groups. The simulation has one thread, so it cannot find their races.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RouterThreadTests
{
    private const int Rounds = 30, Callers = 3, WritesPerCaller = 1_000, Window = 32;

    [Fact]
    public async Task Each_write_takes_effect_once_and_in_order_through_first_use_moves_and_splits()
    {
        for (var round = 0; round < Rounds; round++)
        {
            await using var node = new ThreadedNode(new Random(round));
            await Task.WhenAll(Enumerable.Range(0, Callers).Select(caller => OnThread(() => Call(node, (byte)caller))));
            Assert.Empty(node.Problems);
            Assert.True(node.Keys.Partitions > 1);
        }
    }

    private static Task OnThread(Action action) =>
        Task.Factory.StartNew(action, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private static void Call(ThreadedNode node, byte caller)
    {
        var counts = new int[8];
        var pending = new Queue<Write>();
        using var put = new PooledBuffer();
        for (var i = 0; i < WritesPerCaller; i++)
        {
            var write = new Write { Kind = OperationKind.Write };
            var batch = new BatchBuilder(write.Command, true);
            var found = new RequestKeys(node.Keys);
            foreach (var index in Enumerable.Range(i, 1 + (i % 3)).Select(n => n % counts.Length))
            {
                byte[] key = [caller, (byte)index];
                if (!found.TryAdd(key))
                    break;
                put.Clear();
                PutCommand.Encode(put, key, "v"u8);
                batch.Add(put.Span);
                write.Counts.Add(KeyPartitioner.HashOf(key), ++counts[index]);
            }

            write.Address(found);
            node.Submit(write);
            pending.Enqueue(write);
            while (pending.Count > Math.Min(Window, WritesPerCaller - 1 - i))
                pending.Dequeue().AssertApplied();
        }
    }

    private sealed class Write : Operation
    {
        private readonly TaskCompletionSource _ended = new();

        /// <summary>By the hash of each key: the number of its writes up to this one.</summary>
        public Dictionary<ulong, int> Counts { get; } = [];

        public void AssertApplied()
        {
            Assert.True(_ended.Task.Wait(TimeSpan.FromSeconds(30)), "a write has not ended");
            Assert.True(Status == OperationStatus.Completed, Reason);
            Assert.Equal(ResultStatus.Ok, new CommandResult(Result.Span).Status);
        }

        protected internal override void OnCompleted() => _ended.SetResult();
    }

    /// <summary>The catalogue, two groups and the transactions each have a thread. The clock stands still, so a slow machine ends no write.</summary>
    private sealed class ThreadedNode : IOperationExecutor, IAsyncDisposable
    {
        private readonly Lock _gate = new();
        private readonly BlockingCollection<Operation?>[] _inboxes = [[], [], [], []];
        private readonly Dictionary<PartitionRoute, long> _tenures = new() { [RouterFixture.Whole.Partitions[0].Route] = 1 };
        private readonly Dictionary<ulong, int> _counts = [];
        private readonly Random _random;
        private readonly TenantRouters _routers;
        private readonly Task[] _threads;
        private TenantMap _map = new(RouterFixture.Whole);
        private int? _released;
        private uint _revision = 10;

        public ThreadedNode(Random random)
        {
            _random = random;
            _routers = new TenantRouters(this, TimeProvider.System);
            Keys = _routers.Of("orders");
            _threads = [.. _inboxes.Select(inbox => OnThread(() => Serve(inbox)))];
        }

        public IKeyRouter Keys { get; }

        public List<string> Problems { get; } = [];

        public long Now => 0;

        public int FeatureLevel => CommandEnvelope.TenureLevel;

        public void Submit(Operation operation)
        {
            if (operation.TryPassToRouter())
                return;
            operation.Begin(this);
            _inboxes[operation.IsTransaction ? 3 : operation.Group].Add(operation);
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            throw new NotSupportedException();

        public GroupTime TimeOf(uint group) => default;

        public bool IsLeaderReachable(uint group) => true;

        public async ValueTask DisposeAsync()
        {
            Array.ForEach(_inboxes, static inbox => inbox.Add(null));
            await Task.WhenAll(_threads);
            Array.ForEach(_inboxes, static inbox => inbox.Dispose());
        }

        private void Serve(BlockingCollection<Operation?> inbox)
        {
            while (inbox.Take() is { } operation)
            {
                bool hasNewRecord;
                lock (_gate)
                {
                    Answer(operation);
                    hasNewRecord = _random.Next(_released is null ? 100 : 5) == 0 && StepMove();
                }

                operation.Complete(OperationStatus.Completed, null);
                if (hasNewRecord)
                    _routers.OnCatalogueChanged();
            }
        }

        private void Answer(Operation operation)
        {
            var isRecord = operation is not Write && operation.Route == PartitionRoute.Catalogue;
            var isServed = _tenures.TryGetValue(operation.Route, out var tenure)
                && (operation is not Write || CommandEnvelope.Tenure(operation.Command.Span) == tenure);
            if (!isServed && !isRecord && !operation.IsTransaction)
            {
                CommandResult.Write(operation.Result, ResultStatus.Moved);
                return;
            }

            operation.Result.WriteByte((byte)ResultStatus.Ok);
            operation.Result.WriteUInt64(_revision);
            // The body of a record begins with its kind and its expiry.
            operation.Result.Write(isRecord ? [.. new byte[9], .. _map.Record.Write()] : BitConverter.GetBytes(tenure));
            foreach (var (hash, count) in (operation as Write)?.Counts ?? [])
            {
                if (_counts.GetValueOrDefault(hash) != count - 1)
                    Problems.Add($"write {count} follows write {_counts.GetValueOrDefault(hash)}");
                if (!operation.IsTransaction && _map.RouteOf(hash) != operation.Route)
                    Problems.Add($"{operation.Route} gets a key of {_map.RouteOf(hash)}");
                _counts[hash] = count;
            }
        }

        /// <summary>Releases a partition, or lets any groups serve the released one or its halves. Returns true after the latter.</summary>
        private bool StepMove()
        {
            var partitions = _map.Record.Partitions;
            if (_released is not { } index)
            {
                _released = _random.Next(partitions.Count);
                _tenures.Remove(partitions[_released.Value].Route);
                return false;
            }

            _revision++;
            var moved = partitions[index] with { Group = (uint)_random.Next(1, 3) };
            TenantPartition[] next = _revision % 3 == 0 && moved.Divisions < 3
                ? [new(2 * _revision, 1, moved.Divisions + 1), new((2 * _revision) + 1, moved.Group, moved.Divisions + 1)] : [moved];
            Array.ForEach(next, partition => _tenures[partition.Route] = _revision);
            _map = new TenantMap(_map.Record.With(index, next));
            _released = null;
            return true;
        }
    }
}
