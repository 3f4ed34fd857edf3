using RaftKv.Consensus.Groups;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

public sealed class OperationTests
{
    /// <summary>The connection of an EXEC over two databases clears its list when the client is gone, also between two attempts.</summary>
    [Fact]
    public void A_transaction_keeps_its_routers_when_the_caller_clears_its_list()
    {
        var second = new FixedRoute(new(1, 7));
        List<IKeyRouter> routers = [new FixedRoute(new(1, 5)), second];
        var transaction = new Scan();
        transaction.AddressTransaction(routers);
        routers.Clear();
        Assert.Same(second, transaction.RouterOfPart(1));
    }

    private sealed class Scan : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }
}
