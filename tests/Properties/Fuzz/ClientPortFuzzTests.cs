using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Fuzz;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.Fuzz;

/// <summary>Changed frames and commands, from those of a real client. They cost at most a connection, and other tenants notice nothing.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ClientPortFuzzTests : IAsyncLifetime
{
    private const string Secret = "the value of another tenant";

    private TestCluster _cluster = null!;
    private Recorder _recorded = null!;
    private string _token = "";

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(2, o => o.RequestTimeout = Wait.Patience);
        await _cluster.Tenant.PutAsync("k1", Secret);
        await Node.Tenants.CreateAsync("a", new() { Partitions = 2 });
        await Node.Tenants.MoveAsync("a", 0, 1);
        await Node.Tenants.MoveAsync("a", 1, 2);
        _token = await Node.Tenants.CreateTokenAsync("a");
        _recorded = new Recorder(_cluster);
        using var client = Connect(_recorded);
        await UseAsync(client);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task Changed_commands_are_answered_without_a_defect()
    {
        var corpus = ListCommands();
        corpus.AddRange(_recorded.Sent.Where(f => f[0] == (byte)ClientFrame.Request && RequestFrame.Read(f.AsSpan(1)).Type != RequestType.Directory)
            .Select(f => RequestFrame.Read(f.AsSpan(1)).Command.ToArray()).DistinctBy(c => c[0]).OrderBy(c => c[0]));
        var routes = await RawClient.ListRoutesAsync(Node, "a");
        using var raw = await RawClient.ConnectAsync(Node, "a", _token);
        int cases = 0, succeeded = 0;
        foreach (var seed in CaseCount.Seeds(6_000))
        {
            var random = new SeededRandom(seed);
            var valid = corpus[random.Below(corpus.Count)];
            byte[] command = random.Below(4) switch
            {
                0 => [.. valid],
                1 => new Mutator(random, corpus).Next(),
                _ => [.. valid[..CommandEnvelope.Size], .. new Mutator(random, [valid[CommandEnvelope.Size..]]).Next()],
            };
            if (command.Length < CommandEnvelope.Size)
                continue;
            var kind = CommandEnvelope.Kind(command);
            raw.Route = routes[random.Below(routes.Count)];
            var answer = await (kind is CommandKind.Watch or CommandKind.AwaitLock ? raw.ReadAsync(command, milliseconds: 1)
                : kind.IsReadOnly() ? raw.ReadAsync(command)
                : kind == CommandKind.Batch && random.Below(2) == 0 ? raw.TransactAsync(command)
                : raw.WriteAsync(command));
            var hasFailed = answer.Status == OperationStatus.OutcomeUnknown || answer.Reason.Contains("defect", StringComparison.Ordinal)
                || System.Text.Encoding.Latin1.GetString(answer.Body).Contains(Secret, StringComparison.Ordinal);
            Assert.False(hasFailed, $"RAFTKV_SEED={seed}, {kind} {Convert.ToBase64String(command)}: {answer}");
            cases++;
            succeeded += answer.Result == ResultStatus.Ok ? 1 : 0;
        }

        Assert.True(succeeded >= cases / 25, $"only {succeeded} of {cases} commands have succeeded");
        await AssertUnharmedAsync();
        using var backup = new MemoryStream();
        await Node.BackupAsync(backup);
        await using var restored = await TestCluster.StartAsync(1, o => o.RequestTimeout = Wait.Patience);
        backup.Position = 0;
        await restored.Nodes[0].Node.RestoreAsync(backup);
        Assert.Equal(Secret, (await restored.Tenant.GetAsync("k1"))?.Text);
    }

    [Fact]
    public async Task A_node_reads_or_refuses_changed_frames()
    {
        using var known = await RawClient.ConnectAsync(Node, "a", _token);
        Fuzz(_recorded.Sent, (type, payload) =>
        {
            using var stranger = type == ClientFrame.Hello ? new RawClient(Node) : null;
            (stranger ?? known).Deliver((byte)type, payload);
        });
        await AssertUnharmedAsync();
    }

    [Fact]
    public async Task A_client_reads_or_refuses_changed_frames()
    {
        var network = new Recorder(_cluster);
        using var client = Connect(network);
        await client.Tenant.GetAsync("k1");
        // After a goodbye or the welcome of another cluster, the client would ignore all further frames.
        Fuzz(_recorded.Received, (type, payload) =>
        {
            if (type == ClientFrame.Votes && payload.Length >= sizeof(ulong))
                AnnouncedVote.ReadAll(new ByteReader(payload.AsSpan(sizeof(ulong))));
            if (type is not (ClientFrame.Goodbye or ClientFrame.Welcome))
                network.Client.OnFrame(type, payload);
        });
        await client.Tenant.PutAsync("after", "1");
    }

    private static void Fuzz(IEnumerable<byte[]> frames, Action<ClientFrame, byte[]> deliver) => Fuzzer.Run(
        new FuzzTarget
        {
            Corpus = [.. frames],
            Read = frame =>
            {
                if (frame.Length > 0)
                    deliver((ClientFrame)frame[0], frame[1..]);
                return frame.Length > 0;
            },
            Refusals = [typeof(InvalidDataException)],
            FixedBytes = 1 << 20,
        },
        4_000);

    private static async Task UseAsync(RaftKvClient client)
    {
        await client.Tenants.DescribeAsync("a");
        using var batch = client.Tenant.CreateBatch();
        for (var i = 0; i < 6; i++)
            batch.Increment($"k{i}", i);
        await client.Tenant.BatchAsync(batch);
        var queue = client.Tenant.Queue("q", new() { MaxAttempts = 1 });
        await queue.EnqueueAsync("m", new() { Id = "id" });
        await (await queue.DequeueAsync()).RetryAsync(TimeSpan.Zero, "error");
        await queue.RetryDeadLetterAsync((await queue.DeadLetters.PeekAsync().SingleAsync()).Id);
        await (await queue.DequeueAsync()).CompleteAsync();
        await queue.ClearAsync();
    }

    private RaftKvClient Connect(Recorder network) => _cluster.CreateClient(network, o => (o.Tenant, o.Token) = ("a", _token));

    private static List<byte[]> ListCommands()
    {
        var generator = new CommandGenerator(1) { UsesCurrentLevel = true };
        var withDead = QueueKeys.Encode("{q}"u8, "{q}:dead"u8);
        Action<PooledBuffer>[] others =
        [
            into => AcquireLockCommand.Encode(into, "{g}"u8, generator.Key(), 50, wait: true),
            into => RenewLockCommand.Encode(into, "{g}"u8, generator.Key(), 50),
            into => ReleaseLockCommand.Encode(into, "{g}"u8, generator.Key()),
            into => AwaitLockCommand.Encode(into, "{g}"u8, generator.Key()),
            into => SetGuardCommand.Encode(into, "{g}/"u8, "{g}"u8, isTagged: true),
            into => WatchCommand.Encode(into, 20, 100, false, "k"u8),
            into => QueueAddCommand.Encode(into, QueueKeys.Encode("{q}"u8), generator.Value(), 0, generator.Key()),
            into => QueuePostCommand.Encode(into, PostMode.Shared, QueueKeys.Encode("{q}"u8), generator.Value(), 0, generator.Key()),
            into => QueueCancelCommand.Encode(into, QueueKeys.Encode("{q}"u8), "id"u8),
            into => QueueExchangeCommand.Encode(
                into, RawClient.Encode(take => QueueTakeCommand.Encode(take, withDead, 1, 2, 2, 1)), [], new byte[20]),
            into => QueueCompleteCommand.Encode(into, QueueKeys.Encode("{q}"u8), "000000000000000100000"u8, 1),
            into => QueueTakeCommand.Encode(into, withDead, 1, 2, 2, 1),
            into => QueueTakeCommand.Encode(into, QueueKeys.Encode("{q}:dead"u8, "{q}"u8), 1, 2, 0, 1),
        ];
        return [.. Enumerable.Range(0, 1_500).Select(i => RawClient.Encode(i % 8 == 0 ? others[i / 8 % others.Length] : generator.Encode))];
    }

    private async Task AssertUnharmedAsync()
    {
        foreach (var node in _cluster.Nodes)
        {
            await Task.WhenAll(node.Node.Runtime.Views.Select(view => node.CommitAsync(view.Group))).WaitAsync(Wait.Patience);
            Assert.True(node.IsRunning);
            Assert.All(node.Node.Runtime.Views, view => Assert.Null(view.HaltCause));
            Assert.Equal(Secret, (await node.Tenant.ScanAsync("").SingleAsync()).Entry.Text);
        }
    }

    /// <summary>Connects a client to the first node, and keeps each frame as its type and its payload.</summary>
    private sealed class Recorder(TestCluster cluster) : INodeDialler
    {
        private readonly TestDialler _dialler = new([cluster.Nodes[0]]);

        public ConcurrentQueue<byte[]> Sent { get; } = new();

        public ConcurrentQueue<byte[]> Received { get; } = new();

        /// <summary>The client's end of the latest connection.</summary>
        public IFrameReceiver Client { get; private set; } = null!;

        public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) => _dialler.ResolveAsync(cancellationToken);

        public async Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken) =>
            new Connection(this, await _dialler.ConnectAsync(address, cancellationToken));

        private sealed class Connection(Recorder owner, IFrameChannel channel) : IFrameChannel, IFrameReceiver
        {
            private IFrameReceiver _receiver = null!;

            public void Start(IFrameReceiver receiver)
            {
                owner.Client = _receiver = receiver;
                channel.Start(this);
            }

            public void Send(ClientFrame type, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body = default)
            {
                owner.Sent.Enqueue([(byte)type, .. head, .. body]);
                channel.Send(type, head, body);
            }

            public void OnFrame(ClientFrame type, ReadOnlySpan<byte> payload)
            {
                owner.Received.Enqueue([(byte)type, .. payload]);
                _receiver.OnFrame(type, payload);
            }

            public void Close() => channel.Close();

            public bool TryAdmit(int length) => _receiver.TryAdmit(length);

            public void OnHeard() => _receiver.OnHeard();

            public void OnUnsentChanged(int bytes) => _receiver.OnUnsentChanged(bytes);

            public void OnClosed(Exception? failure) => _receiver.OnClosed(failure);
        }
    }
}
