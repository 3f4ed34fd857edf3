using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ReadEstimateTests
{
    /// <summary>The estimate includes the long keys, and the result does not.</summary>
    [Theory]
    [InlineData(2_000, ResultStatus.Ok)]
    [InlineData(10, ResultStatus.LimitExceeded)]
    public async Task A_read_of_several_partitions_is_refused_for_its_result_and_not_for_an_estimate(int limit, ResultStatus expected)
    {
        await using var cluster = await TestCluster.StartAsync(1, options => options.RequestTimeout = Wait.Patience);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("a", new() { Partitions = 2 });
        var client = node.Tenants.Open("a").Client;
        var read = new Read(limit) { Kind = OperationKind.Read, Deadline = client.Executor.Now + (long)Wait.Patience.TotalNanoseconds };
        var batch = new BatchBuilder(read.Command, allOrNothing: true);
        foreach (var letter in "abcdefghij")
            batch.Add(RawClient.Encode(into => GetCommand.Encode(into, Encoding.UTF8.GetBytes(new string(letter, 1_000)))));
        read.AddressTransaction(client.Keys);
        client.Executor.Submit(read);
        await read.Ended.Task;
        Assert.Equal(expected, (ResultStatus)read.Result.Span[0]);
    }

    private sealed class Read(int limit) : Operation
    {
        public TaskCompletionSource Ended { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        protected internal override int MaxTransactionResultBytes => limit;

        protected internal override bool NeedsResultLength => true;

        protected internal override void OnCompleted() => Ended.SetResult();
    }
}
