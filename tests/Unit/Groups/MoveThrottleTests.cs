using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Moves of a partition whose clients write faster than the mover sends their changes.</summary>
public sealed class MoveThrottleTests : IDisposable
{
    private const uint Busy = 7, Quiet = 8;

    // The fixture runs one slice in a millisecond, so writes in slices would be slower than the mover.
    private readonly ShardFixture _node = new(sliceWork: 1 << 20);
    private readonly ShardExecutor _executor;
    private readonly Replica _target;
    private readonly HashSet<string> _written = [];
    private readonly List<Client> _clients = [];
    private MoveOutcome? _outcome;

    public MoveThrottleTests()
    {
        _executor = new ShardExecutor(_node);
        _target = _node.AddGroup(2);
        _node.Run(1_000);
        foreach (var partition in new[] { Busy, Quiet })
            Submit(partition, static into => SetPartitionCommand.Encode(into, default));
        _node.Run(10);
    }

    public void Dispose() => _node.Dispose();

    /// <summary>A page has 10 to 20 records. The clients write new keys, or the same ones again and again.</summary>
    [Theory]
    [InlineData(20, 1, 1_000)]
    [InlineData(20, 1, 40)]
    [InlineData(4, 20, 1_000)]
    public void The_partition_arrives_with_all_keys_and_no_write_waits_for_long(int clients, int keysPerWrite, int keys)
    {
        StartClients(Busy, clients, keysPerWrite, keys);
        var quiet = StartClients(Quiet, 1, 1, 1)[0];
        StartMove();
        for (var passed = 0; passed < 5_000 && _outcome is null; passed++)
            Run(1);
        Assert.Equal(MoveOutcome.Moved, _outcome);
        Run(20);
        Assert.All(_clients, client => Assert.Equal(client == quiet ? ResultStatus.Ok : ResultStatus.Moved, client.LastStatus));
        Assert.Equal(_written.Count, _target.Machine.State.Count(new Space(Busy, Keyspace.User)));
        Assert.InRange(_clients.Max(client => client.LongestWait), 0, 200);
        Assert.InRange(quiet.LongestWait, 0, 5);
    }

    /// <summary>A page has 2,000 records, and the clients change more than these in each millisecond.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void The_partition_arrives_although_each_write_changes_a_thousand_fields()
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Run(10);
        var clients = StartClients(Busy, 3, 1_000, 12_000);
        clients.ForEach(client => client.WritesFields = true);
        Run(2);
        StartMove(longestCommand: 64 << 20);
        for (var passed = 0; passed < 500 && _outcome is null; passed++)
            Run(1);
        Assert.Equal(MoveOutcome.Moved, _outcome);
        Assert.Equal(12_000, _target.Machine.State.Count(new Space(Busy, Keyspace.Elements)));
        Assert.InRange(clients.Max(client => client.LongestWait), 0, 200);
    }

    /// <summary>A page has a few records, so the mover needs more than a second for the changes of one write.</summary>
    [Fact]
    public void The_partition_arrives_although_a_large_set_is_replaced_again_and_again()
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Run(10);
        var (members, writes) = (SetDriver.Range(0, 1_000), 0);
        var client = StartClients(Busy, 1, 0, 1)[0];
        client.Command = into =>
        {
            Assert.InRange(++writes, 1, 100);
            CommandSample.EncodeBatch(into, HashDriver.Delete("set"), SetDriver.Add("set", members));
        };
        Run(2);
        StartMove(longestCommand: 200);
        for (var passed = 0; passed < 20_000 && _outcome is null; passed++)
            Run(1);
        Assert.Equal(MoveOutcome.Moved, _outcome);
        Run(20);
        Assert.Equal(members.Length, _target.Machine.State.Count(new Space(Busy, Keyspace.Elements)));
        Assert.InRange(client.LongestWait, 1_100, 4_000);
    }

    /// <summary>New names follow all others, as in a list or a stream. A page has one record, or a few.</summary>
    [Theory]
    [InlineData(4, false)]
    [InlineData(4, true)]
    [InlineData(400, false)]
    public void The_partition_arrives_although_a_collection_grows_faster_than_its_first_copy(int longestCommand, bool isQueue)
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Run(10);
        var next = 0;
        Submit(Busy, HashDriver.Put("hash", Fields(0, 10, "=".PadRight(120, 'v'))));
        var client = StartClients(Busy, 1, 0, 1)[0];
        client.Command = into =>
        {
            Assert.InRange(next += 5, 0, 5_000);
            CommandSample.EncodeBatch(
                into, HashDriver.Put("hash", Fields(next + 5, 5, "=v")), HashDriver.Remove("hash", Fields(isQueue ? next - 5 : 90_000, 5)));
        };
        StartMove(longestCommand);
        for (var passed = 0; passed < 20_000 && _outcome is null; passed++)
            Run(1);
        Assert.Equal(MoveOutcome.Moved, _outcome);
        var elements = _target.Machine.State.Count(new Space(Busy, Keyspace.Elements));
        Assert.InRange(elements, isQueue ? 10 : next, isQueue ? 10 : next + 10);
        Assert.InRange(client.LongestWait, 5, 500);

        static string[] Fields(int first, int count, string value = "") => [.. Enumerable.Range(first, count).Select(i => $"{i:D5}{value}")];
    }

    /// <summary>A page has one record.</summary>
    [Fact]
    public void No_write_waits_for_the_first_copy_of_elements_that_have_not_changed()
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Run(10);
        Submit(Busy, SetDriver.Add("set", SetDriver.Range(0, 1_000)));
        StartMove(longestCommand: 4);
        Run(50);
        Submit(Busy, SetDriver.Add("other", SetDriver.Range(0, 33_000)));
        var client = StartClients(Busy, 1, 1, 1_000)[0];
        Run(200);
        Assert.InRange(client.LongestWait, 1, 5);
        Assert.InRange(_written.Count, 40, 200);
    }

    /// <summary>A round takes 10 ms and sends one record, or five. A write has added 100,000 while the throttle was active.</summary>
    [Theory]
    [InlineData(1, false, 0, 1_000)]
    [InlineData(5, false, 0, 1_000)]
    [InlineData(1, true, 0, 4_000)]
    [InlineData(5, true, 0, 4_000)]
    [InlineData(5, true, 200, 2_000)]
    public void A_stop_ends_however_much_is_left(int sent, bool hasElements, int expiredTwiceASecond, int milliseconds)
    {
        const long Millisecond = 1_000_000;
        var throttle = new MoveThrottle(1_000 * Millisecond);
        var (changed, now) = (1_000L, 0L);
        for (var round = 0; round < 5; round++)
            throttle.OnRound(changed + sent, changed, hasElements, now);
        for (changed += 100_000; now < 10_000 && throttle.MustWait(changed, 0, now * Millisecond);)
        {
            now += 10;
            changed += now % 500 == 0 ? expiredTwiceASecond : 0;
            throttle.OnRound(changed, changed -= sent, hasElements, now * Millisecond);
        }

        Assert.InRange(now, milliseconds, milliseconds + 500);
        // Only a stop that has helped leaves the throttle active.
        Assert.Equal(milliseconds == 4_000, throttle.MustWait(changed + 10, 0, now * Millisecond));
    }

    /// <summary>The node of the mover stops while the writes wait for the mover.</summary>
    [Fact]
    public void Writes_wait_for_a_mover_that_has_stopped_for_about_a_second()
    {
        var clients = StartClients(Busy, 20, 1, 200);
        Run(20);
        StartMove();
        for (var passed = 0; passed < 5_000 && !clients.TrueForAll(client => _node.Now - client.SentAt > 2_000_000); passed++)
            Run(1);
        _executor.IsLost = static operation => CommandEnvelope.Kind(operation.Command.Span) != CommandKind.Batch;
        Run(1_200);
        Assert.InRange(clients.Max(client => client.LongestWait), 900, 1_100);
        clients.ForEach(client => client.LongestWait = 0);
        Run(20);
        Assert.InRange(clients.Max(client => client.LongestWait), 1, 5);
    }

    private void StartMove(int longestCommand = 40_000) => new PartitionMover(
        _executor, new PartitionMoveRecord("orders", Busy, Busy, 0, 1, 2), order: 1, longestCommand, (_, ended) => _outcome = ended).Start();

    private List<Client> StartClients(uint partition, int count, int keysPerWrite, int keys)
    {
        var next = 0;
        List<Client> clients = [.. Enumerable.Range(0, count).Select(_ => new Client(partition, NextKeys))];
        _clients.AddRange(clients);
        return clients;

        string[] NextKeys() => [.. Enumerable.Range(0, keysPerWrite).Select(_ => $"key {++next * 37 % keys}")];
    }

    /// <summary>Each client sends its next write when the previous one has ended.</summary>
    private void Run(int milliseconds)
    {
        for (var passed = 0; passed < milliseconds; passed++)
        {
            foreach (var client in _clients.Where(c => c.Write is not { CompletedAt: < 0 }))
            {
                if (client.Write is { } ended)
                {
                    Assert.Equal(OperationStatus.Completed, ended.Status);
                    client.LastStatus = new CommandResult(ended.Result.Span).Status;
                    client.LongestWait = Math.Max(client.LongestWait, (ended.CompletedAt - client.SentAt) / 1_000_000);
                    if (client is { Partition: Busy, LastStatus: ResultStatus.Ok })
                        _written.UnionWith(client.Keys);
                }

                (client.Keys, client.SentAt) = (client.NextKeys(), _node.Now);
                client.Write = Submit(client.Partition, client.Command ?? client.Encode);
            }

            _node.Run(1);
        }
    }

    private ShardFixture.TestOperation Submit(uint partition, Action<PooledBuffer> encode)
    {
        var operation = new ShardFixture.TestOperation
        {
            Shard = _node.Shard,
            Route = new PartitionRoute(1, partition),
            Kind = OperationKind.Write,
            Deadline = _node.Now + 5_000_000_000,
        };
        encode(operation.Command);
        _executor.Submit(operation);
        return operation;
    }

    private sealed class Client(uint partition, Func<string[]> nextKeys)
    {
        public uint Partition => partition;

        public Func<string[]> NextKeys => nextKeys;

        public string[] Keys { get; set; } = [];

        public ShardFixture.TestOperation? Write { get; set; }

        public long SentAt { get; set; }

        public ResultStatus LastStatus { get; set; }

        /// <summary>Milliseconds that its slowest write has taken.</summary>
        public long LongestWait { get; set; }

        /// <summary>True if its keys are the fields of one hash.</summary>
        public bool WritesFields { get; set; }

        /// <summary>Encodes its writes, instead of writes of <see cref="Keys"/>.</summary>
        public Action<PooledBuffer>? Command { get; set; }

        public void Encode(PooledBuffer into)
        {
            if (WritesFields)
            {
                ElementPutCommand.Encode(into, ValueKind.Hash, "hash"u8, Encoding.UTF8.GetBytes(Keys[0]), "v"u8);
                foreach (var field in Keys[1..])
                    ElementPutCommand.AddElement(into, Encoding.UTF8.GetBytes(field), "v"u8);
                return;
            }

            var batch = new BatchBuilder(into);
            foreach (var key in Keys)
            {
                using var put = new PooledBuffer();
                PutCommand.Encode(put, Encoding.UTF8.GetBytes(key), new byte[1_000]);
                batch.Add(put.Span);
            }
        }
    }
}
