using System.Net;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

public class OrderBookTests
{
    /// <summary>The restore point is taken during b and c, and restored during e and f. Order r is refused, and u gets no answer.</summary>
    [Theory]
    [InlineData("ag", null)]
    [InlineData("abfg", null)]
    [InlineData("abcefgu", null)]
    [InlineData("g", "a (Placed) is booked 0 times")]
    [InlineData("a", "g (Placed) is booked 0 times")]
    [InlineData("aag", "a (Placed) is booked 2 times")]
    [InlineData("adg", "d (RolledBack) is booked 1 times")]
    [InlineData("acg", "b (AtRestorePoint) is booked 0 times")]
    [InlineData("aeg", "f (AtRestore) is booked 0 times")]
    [InlineData("agr", "r (Refused) is booked 1 times")]
    [InlineData("agx", "x was never ordered")]
    public void A_ledger_lacks_exactly_the_orders_between_the_restore_point_and_the_restore(string ledger, string? problem)
    {
        var book = new OrderBook();
        foreach (var id in "abcdefgru")
            book.Add($"{id}", new(id, id), id switch { 'r' => HttpStatusCode.ServiceUnavailable, 'u' => 0, _ => HttpStatusCode.OK });
        book.RollBack(new('b', 'c'), new('e', 'f'));
        Assert.Equal(problem, book.Compare([.. ledger.Select(id => $"{id}")]).SingleOrDefault());
    }

    [Fact]
    public void An_unexpected_status_is_a_problem()
    {
        var book = new OrderBook();
        book.Add("a", default, HttpStatusCode.InternalServerError);
        Assert.Equal(["a got the status InternalServerError"], book.Compare([]));
    }
}
