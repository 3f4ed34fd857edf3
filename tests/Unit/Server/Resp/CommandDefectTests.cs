using System.IO.Pipelines;
using System.Threading.Tasks.Sources;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Groups;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// A defect in the code of a command costs the client's connection and one line in the log. The thread that has met it
/// serves other clients, and on Linux also a shard.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class CommandDefectTests
{
    private static readonly Exception s_defect = new InvariantViolationException("planted by the test");

    /// <summary>Each place throws while a command is handled: <see cref="Plant"/>.</summary>
    [Theory]
    [InlineData("answer", "time", "TIME")]
    [InlineData("encode", "set", "SET bad v")]
    [InlineData("encode", "mset", "MSET k 1 bad 2")]
    [InlineData("encode", "exec", "MULTI/SET bad v/EXEC")]
    [InlineData("end", "set", "SET k v")]
    [InlineData("end", "exec", "MULTI/SET k v/EXEC")]
    [InlineData("reply", "incr", "INCR k")]
    [InlineData("reply", "exec", "MULTI/SET k v/EXEC")]
    [InlineData("reply", "lock.acquire", "LOCK.ACQUIRE k me 60000 WAIT 1000")]
    // A transaction over two partitions goes on with the thread that brings the last answer, here that of the test.
    [InlineData("reply", "mset", "MSET k 1 apart 2")]
    public void A_defect_ends_the_connection_that_has_met_it(string place, string command, string commands)
    {
        var work = new Queue<IThreadPoolWorkItem>();
        var (log, clock) = (new LineLogger(), new BrokenClock());
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: work.Enqueue, clock: clock, logger: log, router: new BrokenRouter());
        var client = fixture.Connect();
        // The same work item answers both.
        var other = fixture.ConnectBeside(client);
        Plant(place, fixture, clock);
        // The pipeline goes on: what follows must not be executed.
        var replies = client.Send(string.Concat(commands.Split('/').Append("PING").Select(c => RespFixture.Client.Encode(c.Split(' ')))));
        other.Write("PING\r\nSET ok v\r\n"u8);
        Run();
        Assert.True(client.IsClosed);
        Assert.DoesNotContain("PONG", replies + client.Received(), StringComparison.Ordinal);
        fixture.Executor.Fault = null;
        clock.IsBroken = false;
        other.Write("GET ok\r\n"u8);
        Run();
        Assert.EndsWith("$1\r\nv\r\n", other.Received(), StringComparison.Ordinal);
        Assert.Equal("Error: disconnected client 1 after an internal error in " + command, Assert.Single(log.Lines));

        void Run()
        {
            do
            {
                while (work.TryDequeue(out var item))
                    item.Execute();
                fixture.Executor.Turn();
            }
            while (work.Count > 0);
        }
    }

    /// <summary>The reader and the writer of a socket run on the thread of a shard.</summary>
    [Fact]
    public async Task A_defect_in_the_callback_of_a_socket_reaches_the_connection()
    {
        // Without a socket, each attempt throws.
        var input = new SocketInput();
        await Assert.ThrowsAsync<NullReferenceException>(async () => await input.ReadAsync());
        input.OnReadable();
        Assert.Equal(ValueTaskSourceStatus.Faulted, ((IValueTaskSource<ReadResult>)input).GetStatus(1));
        var output = new SocketOutput();
        output.GetSpan(1)[0] = 1;
        output.Advance(1);
        await Assert.ThrowsAsync<NullReferenceException>(async () => await output.FlushAsync());
        output.OnWritable();
        Assert.Equal(ValueTaskSourceStatus.Faulted, ((IValueTaskSource<FlushResult>)output).GetStatus(1));
    }

    /// <summary>With the id of an earlier write, the caller would be told that write's outcome.</summary>
    [Fact]
    public async Task A_transaction_in_one_group_that_meets_a_defect_names_its_own_write()
    {
        // Without any result, the coordinator cannot merge the results.
        using var executor = new MemoryExecutor { Fault = Accept };
        var tenant = new Tenant(executor, new BrokenRouter(), CommandLimits.Default, TimeSpan.FromSeconds(5));
        using var batch = tenant.CreateBatch().Put("k", "1").Put("apart", "2");
        var unknown = await Assert.ThrowsAsync<OutcomeUnknownException>(async () => await tenant.BatchAsync(batch));
        Assert.Contains("defect", unknown.Message, StringComparison.Ordinal);
        Assert.Equal(new RequestId(1, 7, 9), unknown.Request);

        static (OperationStatus, string)? Accept(Operation operation)
        {
            CommandResult.Write(operation.Result, ResultStatus.Ok);
            return (OperationStatus.Completed, "");
        }
    }

    [Fact]
    public void A_defect_costs_the_message_of_another_node_that_has_met_it()
    {
        var log = new LineLogger();
        var hub = new ChannelHub(static _ => { }, logger: log);
        var subscriber = new Subscriber(1 << 20) { OnMessage = static () => throw s_defect };
        hub.Subscribe("t", subscriber, "news"u8.ToArray(), isPattern: false);
        var other = new ChannelHub(message => hub.Receive(message.Span));
        other.Publish("t", "news"u8, "first"u8);
        subscriber.OnMessage = null;
        var waiting = subscriber.WaitingCount;
        other.Publish("t", "news"u8, "second"u8);
        Assert.Equal(waiting + 1, subscriber.WaitingCount);
        Assert.Equal("Error: a published message was dropped after an internal error", Assert.Single(log.Lines));
    }

    /// <summary>Otherwise these requests and all later ones would wait for ever, whatever their deadlines are.</summary>
    [Fact]
    public async Task Requests_end_if_the_search_for_a_missing_tenant_throws()
    {
        using var catalogue = new MemoryExecutor(group: 0);
        var routes = new TenantRouters(catalogue, TimeProvider.System) { OnMissing = static (_, _) => throw s_defect }.Of("orders");
        var tenant = new Tenant(catalogue, routes, CommandLimits.Default, TimeSpan.FromSeconds(5));
        for (var i = 0; i < 2; i++)
        {
            var failure = await Assert.ThrowsAsync<UnavailableException>(() => tenant.GetAsync("k").AsTask().WaitAsync(TimeSpan.FromSeconds(20)));
            Assert.Contains("tenant orders could not be looked up", failure.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void A_defect_in_a_query_ends_only_this_read()
    {
        using var node = new ShardFixture();
        node.Write("k", "v");
        node.Run(1000);
        node.Store.State!.BeforeRead = static () => throw s_defect;
        var failed = node.Read("k");
        node.Run(10);
        node.Store.State.BeforeRead = null;
        var next = node.Read("k");
        node.Run(10);
        Assert.Contains("because of a defect", failed.Reason, StringComparison.Ordinal);
        Assert.Equal(OperationStatus.Completed, next.Status);
        Assert.Null(node.Failure);
    }

    [Fact]
    public void A_lack_of_memory_in_a_long_query_ends_only_this_read()
    {
        using var node = new ShardFixture();
        node.Write("k", "v");
        node.Run(1000);
        node.Background = new();
        var failed = node.Query(into => DigestCommand.Encode(into, 0, 0, 1 << 20, null));
        node.Run(10);
        node.Store.State!.BeforeRead = static () => throw new InsufficientMemoryException();
        while (node.Background.TryDequeue(out var read))
            read();
        Assert.StartsWith("not enough memory", failed.Reason, StringComparison.Ordinal);
        Assert.Null(node.Failure);
    }

    private static void Plant(string place, RespFixture fixture, BrokenClock clock)
    {
        clock.IsBroken = place == "answer";
        fixture.Executor.Fault = operation => place switch
        {
            // The other client's command is executed.
            _ when operation.Command.Span.IndexOf("ok"u8) >= 0 => null,
            "end" => (OperationStatus.Pending, "no operation ends with this status"),
            // Without any result, no reply can be written.
            "reply" => (OperationStatus.Completed, ""),
            _ => null,
        };
    }

    private sealed class BrokenClock : TimeProvider
    {
        public bool IsBroken { get; set; }

        public override long GetTimestamp() => 0;

        public override DateTimeOffset GetUtcNow() => IsBroken ? throw s_defect : DateTimeOffset.UnixEpoch;
    }

    private sealed class BrokenRouter : IKeyRouter
    {
        public int Partitions => 2;

        public KeyLayout? Layout { get; } = new(0, [new PartitionShare(0, 0)]);

        public PartitionRoute RouteOf(ulong hash) => RouteOfPartition((int)hash);

        public PartitionRoute RouteOfPartition(int index) => new(1, (uint)index);

        public bool TryReroute(Operation operation) => false;

        public ulong HashOf(ReadOnlySpan<byte> key) => key.SequenceEqual("bad"u8) ? throw s_defect : key.SequenceEqual("apart"u8) ? 1UL : 0;
    }
}
