using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A shard whose entries wait for records on disk. The test answers each read.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class HungStoreTests : IDisposable
{
    private readonly ShardFixture _shard = new() { IsRealTime = true };
    private readonly SemaphoreSlim _asked = new(0);
    private readonly SemaphoreSlim _answered = new(0);

    public HungStoreTests()
    {
        _shard.Run(700);
        _shard.Answer(into => PutCommand.Encode(into, "k"u8, "1"u8));
        _shard.Store.State!.IsOnDisk = true;
        _shard.Store.State.HasRecordsOnDisk = true;
        _shard.Store.State.OnDiskRead = () =>
        {
            _asked.Release();
            _answered.Wait(Patience);
        };
    }

    private OwnerState Owner => _shard.Replica.Core.Owner;

    public void Dispose()
    {
        _answered.Release(10);
        _shard.Shard.Stop("the test has ended");
        _shard.Dispose();
        _asked.Dispose();
        _answered.Dispose();
    }

    [Fact]
    public void A_node_does_not_lead_while_a_read_hangs()
    {
        var write = BeginRead();
        _shard.Run(2_200);
        Assert.False(Owner.CanLead);
        Assert.Equal("this node's disk does not answer", _shard.Replica.RefusalOfProposals?.Reason);
        Assert.True(_shard.Shard.NextDeadline > _shard.Now);
        EndRead(write);
        _shard.Run(200);
        Assert.True(Owner.CanLead);
    }

    [Fact]
    public void Slow_reads_and_a_standstill_cost_no_leadership()
    {
        for (var i = 0; i < 3; i++)
        {
            var write = BeginRead();
            _shard.Run(1_000);
            _shard.Pass(2_000);
            _shard.Run(200);
            Assert.True(Owner.CanLead);
            EndRead(write);
        }
    }

    private ShardFixture.TestOperation BeginRead()
    {
        var write = _shard.Ask(into => IncrementCommand.Encode(into, "k"u8, 1));
        RunUntil(() => _asked.Wait(0));
        return write;
    }

    private void EndRead(ShardFixture.TestOperation write)
    {
        _answered.Release();
        RunUntil(() => write.Status == OperationStatus.Completed);
    }

    private void RunUntil(Func<bool> isDone) => Assert.True(SpinWait.SpinUntil(
        () =>
        {
            _shard.Shard.RunTurn();
            return isDone();
        },
        Patience));
}
