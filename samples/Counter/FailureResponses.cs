using Microsoft.AspNetCore.Diagnostics;
using RaftKv.Hosting;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Samples.Counter;

/// <summary>
/// Maps RaftKv's exceptions to HTTP. After 429 or 503 a client may repeat the request, which had no effect. After 504 the outcome is
/// unknown; the answer contains the request's id, with which the client can ask for it.
/// </summary>
internal sealed class FailureResponses : IExceptionHandler
{
    public async ValueTask<bool> TryHandleAsync(HttpContext context, Exception exception, CancellationToken cancellationToken)
    {
        var status = exception switch
        {
            UnavailableException or TransactionConflictException => StatusCodes.Status503ServiceUnavailable,
            OutcomeUnknownException => StatusCodes.Status504GatewayTimeout,
            QuotaExceededException => StatusCodes.Status429TooManyRequests,
            WrongValueException => StatusCodes.Status409Conflict,
            ArgumentException => StatusCodes.Status400BadRequest,
            _ => 0,
        };
        if (status == 0)
            return false;
        context.Response.StatusCode = status;
        await context.Response.WriteAsJsonAsync(
            new { error = exception.Message, request = (exception as OutcomeUnknownException)?.Request.ToString() }, cancellationToken);
        return true;
    }
}
