using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Transactions over several groups, for operators: GET /v1/transactions, with inDoubt=true only those that wait
/// unusually long; GET /v1/transactions/ID returns the outcome of one. Errors: 400 for an invalid id.
/// </summary>
internal static class TransactionsApi
{
    public static void Map(IEndpointRouteBuilder app, TransactionDirectory transactions)
    {
        app.MapGet("/v1/transactions", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
        {
            var found = await transactions.ListAsync(context.RequestAborted);
            if (ApiResponse.IsTrue(context, "inDoubt"))
                found = found with
                {
                    Transactions = [.. found.Transactions.Where(t => DateTimeOffset.UtcNow - t.Since >= TransactionDirectory.InDoubtAfter)],
                };
            return ApiResponse.Ok(found);
        })).WithMetadata(new RouteDescription("listTransactions", "Returns unfinished transactions over several groups.", typeof(TransactionList))
        {
            Parameters = [new("inDoubt", typeof(bool), "True for those older than a second.")],
        });
        app.MapGet("/v1/transactions/{id}", (HttpContext context, string id) => ApiResponse.WriteAsync(context, async () =>
            ApiResponse.Ok(await transactions.GetAsync(Read(id), context.RequestAborted))))
            .WithMetadata(new RouteDescription("getOutcome", "Returns the final outcome of a write.", typeof(TransactionDescription)));
    }

    public static RequestId Read(string text) =>
        RequestId.TryParse(text, out var id) ? id
        : throw new ArgumentException($"'{text}' is not the id of a transaction; an id has three numbers, such as 2-1041-7.");
}
