using Microsoft.AspNetCore.Diagnostics;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Samples.Bookings;

/// <summary>Maps exceptions to HTTP. After 504 the request may have taken effect, and the client repeats it to find out.</summary>
internal sealed class FailureResponses : IExceptionHandler
{
    public async ValueTask<bool> TryHandleAsync(HttpContext context, Exception exception, CancellationToken cancellationToken)
    {
        int? status = exception switch
        {
            BadHttpRequestException bad => bad.StatusCode,
            ArgumentException => StatusCodes.Status400BadRequest,
            UnknownTenantException => StatusCodes.Status404NotFound,
            DuplicateValueException => StatusCodes.Status409Conflict,
            QuotaExceededException => StatusCodes.Status429TooManyRequests,
            UnavailableException or TransactionConflictException or IndexNotReadyException => StatusCodes.Status503ServiceUnavailable,
            OutcomeUnknownException => StatusCodes.Status504GatewayTimeout,
            _ => null,
        };
        if (status is not null)
            await Results.Problem(exception.Message, statusCode: status).ExecuteAsync(context);
        return status is not null;
    }
}
