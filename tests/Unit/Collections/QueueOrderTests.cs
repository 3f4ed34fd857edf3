using System.Collections.Concurrent;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>The votes of transactions that add messages, in several groups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueOrderTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;
    private Tenant _shop = null!, _watched = null!;
    private VoteExecutor _executor = null!;

    // These tags lead to the tenant's lowest and highest group.
    private string _low = "", _high = "";

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => (o.RequestTimeout, o.Groups) = (Patience, 4));
        _shop = await _cluster.Nodes[0].Node.Tenants.CreateAsync("shop", new() { Partitions = 16 });
        await _shop.Queue("ready").CancelAsync("id");
        var tags = Enumerable.Range(0, 100).Select(i => $"t{i}").OrderBy(GroupOf).ToList();
        (_low, _high, _executor) = (tags[0], tags[^1], new VoteExecutor(_shop.Client.Executor));
        _watched = new Tenant(_executor, _shop.Client.Keys, CommandLimits.Default, Patience, context: _shop.Client.Context);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Messages_have_the_order_of_blind_writes_in_another_group(bool isQueueLow)
    {
        var (queue, key) = isQueueLow ? (_low, _high) : (_high, _low);
        var late = new TaskCompletionSource<Operation>(TaskCreationOptions.RunContinuationsAsynchronously);
        _executor.Keeps = vote => vote.Route.Group == GroupOf(key) && late.TrySetResult(vote);
        var slow = WriteAsync("slow", key, queue);
        var kept = await late.Task.WithPatience();
        await WriteAsync("fast", key, queue);
        _executor.Submit(kept);
        await slow;
        Assert.Equal("slow", (await _shop.GetAsync($"{{{key}}}"))?.Text);
        Assert.Equal(["fast", "slow"], await ListAsync(queue));
        Assert.Contains(_executor.Votes, vote => vote.Shares);
    }

    [Fact]
    public async Task Only_the_last_vote_shares_its_queue()
    {
        await WriteAsync("m", _low, _high, _low);
        Assert.All(_executor.Votes, vote => Assert.Equal(vote.Group == GroupOf(_high), vote.Shares));
        Assert.Equal(["m"], await ListAsync(_low));
        Assert.Equal(["m"], await ListAsync(_high));
    }

    [Fact]
    public async Task Each_of_three_groups_votes_once_and_the_sharing_group_votes_last()
    {
        var middle = Enumerable.Range(0, 100).Select(i => $"t{i}").First(tag => GroupOf(tag) > GroupOf(_low) && GroupOf(tag) < GroupOf(_high));
        await WriteAsync("m", _high, _low, middle).WithPatience();
        Assert.Equal([(GroupOf(_low), false), (GroupOf(_high), false), (GroupOf(middle), true)], _executor.Votes.ToList());
        Assert.Equal(["m"], await ListAsync(middle));
    }

    [Fact]
    public async Task A_last_vote_that_always_conflicts_waits_in_the_order_of_the_groups_and_holds_its_queue()
    {
        _executor.Keeps = vote =>
        {
            if (vote.Route.Group != GroupOf(_low) || PrepareTransactionCommand.CanWait(vote.Command.Span))
                return false;
            vote.Begin();
            default(KeyConflict).Write(vote.Result);
            vote.Complete(OperationStatus.Completed, null);
            return true;
        };
        await WriteAsync("m", _high, _low);
        Assert.Equal([(GroupOf(_low), false), (GroupOf(_high), false)], _executor.Votes.TakeLast(2).ToList());
        Assert.Equal(["m"], await ListAsync(_low));
    }

    private uint GroupOf(string tag) => _shop.Client.RouteOf(Encoding.UTF8.GetBytes($"{{{tag}}}")).Group;

    private async Task<List<string>> ListAsync(string queue) => await _shop.Queue(queue).PeekAsync().Select(m => m.Value).ToListAsync();

    private async Task WriteAsync(string value, string tag, params string[] queues) => await _watched.TransactAsync(async tx =>
    {
        tx.Put($"{{{tag}}}", value);
        foreach (var queue in queues)
            await _watched.Queue(queue).In(tx).EnqueueAsync(value);
    });

    /// <summary>Coordinates transactions itself, and shows their votes to the test.</summary>
    private sealed class VoteExecutor(IOperationExecutor inner) : IOperationExecutor
    {
        public Func<Operation, bool> Keeps { get; set; } = _ => false;

        public ConcurrentQueue<(uint Group, bool Shares)> Votes { get; } = new();

        public long Now => inner.Now;

        public int FeatureLevel => inner.FeatureLevel;

        private NodeTransactions Transactions => field ??= new(this);

        public void Submit(Operation operation)
        {
            if (operation.IsTransaction)
            {
                Transactions.Run(operation);
                return;
            }

            if (CommandEnvelope.Kind(operation.Command.Span) == CommandKind.PrepareTransaction)
            {
                var scope = new CommandScope();
                scope.Read(operation.Command.Span);
                Votes.Enqueue((operation.Route.Group, scope.Completions.Count > 0));
                if (Keeps(operation))
                    return;
            }

            inner.Submit(operation);
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            inner.TryReadLocal(route, key, value, out found, out header);

        public bool IsLeaderReachable(uint group) => inner.IsLeaderReachable(group);

        public GroupTime TimeOf(uint group) => inner.TimeOf(group);
    }
}
