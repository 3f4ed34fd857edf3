using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>A tenant in memory with Redis clients. A test can split its partitions after a command has addressed a step.</summary>
internal sealed class SplittingTenant : IOperationExecutor, IDisposable
{
    private const string End = "$3\r\nend\r\n";

    private readonly RespFixture _fixture = new();
    private readonly List<RespFixture.Client> _clients = [];
    private readonly RespServer _server;
    private string _token = "";
    private uint _nextNumber = 1000;

    private SplittingTenant()
    {
        _fixture.Executor.FeatureLevel = Engine.State.FeatureLevel.Current;
        var context = _fixture.Server.Context;
        _server = new RespServer(new ServerContext(this, context.Keys, context.Describe, NullLogger.Instance)
        {
            Clock = context.Clock,
            RoutesOf = context.RoutesOf,
            RoutesOfDatabase = context.RoutesOfDatabase,
        });
    }

    /// <summary>Called before each step of a command is submitted.</summary>
    public Action? BeforeStep { get; set; }

    /// <summary>The step that <see cref="BeforeStep"/> is called for.</summary>
    public RespOperation Step { get; private set; } = null!;

    public long Now => _fixture.Executor.Now;

    public int FeatureLevel => _fixture.Executor.FeatureLevel;

    public static async Task<SplittingTenant> CreateAsync(int partitions = 1)
    {
        var tenant = new SplittingTenant();
        tenant._token = await tenant._fixture.CreateTenantAsync("orders", new TenantSettings { Partitions = partitions });
        return tenant;
    }

    /// <summary>Sends commands, separated by " / ", as one pipeline. Returns the lines of the replies, without the lengths of strings.</summary>
    public static async Task<string> RunAsync(RespFixture.Client client, string commands)
    {
        var replies = client.Send(commands.Replace(" / ", "\r\n", StringComparison.Ordinal) + "\r\nECHO end\r\n");
        while (!replies.EndsWith(End, StringComparison.Ordinal))
            replies += await client.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(30));
        return string.Join(' ', replies[..^End.Length].Split("\r\n").Where(line => line is "$-1" or [not '$', ..]));
    }

    public async Task<RespFixture.Client> ConnectAsync()
    {
        var client = new RespFixture.Client(_server, 64 << 10);
        _clients.Add(client);
        Assert.Equal("+OK", await RunAsync(client, $"AUTH orders {_token}"));
        return client;
    }

    /// <summary>Splits a partition of database 0, without telling the router.</summary>
    public void Split(int index = 0)
    {
        // In the fixture, the keys of the default tenant are also the catalogue.
        var catalogue = _fixture.Connect();
        var record = TenantRecord.Read(Encoding.Latin1.GetBytes(catalogue.Do("GET", "tenant/orders").Split("\r\n")[1]));
        var whole = record.Partitions[index];
        var half = whole with { Divisions = whole.Divisions + 1 };
        TenantPartition[] halves = [half with { Number = _nextNumber++ }, half with { Number = _nextNumber++ }];
        var move = new PartitionMoveRecord("orders", record.Id, whole.Number, index, whole.Group, whole.Group) { Halves = halves };
        var hurried = new HeldUpExecutor(_fixture.Executor)
        {
            Before = operation =>
            {
                operation.NotBefore = 0;
                return null;
            },
        };
        MoveOutcome? outcome = null;
        new PartitionMover(hurried, move, _nextNumber, 64 << 20, (_, ended) => outcome = ended).Start();
        Assert.Equal(MoveOutcome.Moved, outcome);
        Assert.Equal("+OK\r\n", catalogue.Do("SET", "tenant/orders", Encoding.Latin1.GetString(record.With(index, halves).Write())));
    }

    public Tenant Open() => _fixture.Tenants.Open("orders");

    public Task DropAsync() => _fixture.Tenants.DropAsync("orders");

    public void Submit(Operation operation)
    {
        if (operation is RespOperation step)
        {
            Step = step;
            BeforeStep?.Invoke();
        }

        _fixture.Executor.Submit(operation);
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
        _fixture.Executor.TryReadLocal(route, key, value, out found, out header);

    public bool IsLeaderReachable(uint group) => true;

    public GroupTime TimeOf(uint group) => _fixture.Executor.TimeOf(group);

    public void Dispose()
    {
        _clients.ForEach(client => client.Dispose());
        _fixture.Dispose();
    }
}
