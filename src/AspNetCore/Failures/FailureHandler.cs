using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Mvc;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;

namespace RaftKv.AspNetCore.Failures;

/// <summary>Answers an application's callers with the <see cref="Problem"/> of an exception. These callers are strangers to the store.</summary>
/// <remarks>
/// Invariant: an unknown outcome has status 504 and no <c>Retry-After</c> (<c>ProblemDetailsTests</c>).
/// Invariant: no text of an exception reaches a response (<c>ProblemDetailsTests</c>).
/// </remarks>
internal sealed partial class FailureHandler(IServiceProvider application) : IExceptionHandler
{
    private readonly ILogger _logger = ForgivingLoggerFactory.CreateLogger<FailureHandler>(application);

    public async ValueTask<bool> TryHandleAsync(HttpContext httpContext, Exception exception, CancellationToken cancellationToken)
    {
        if (ProblemOf(exception, httpContext.RequestServices) is not { } problem)
            return false;
        // The middleware does not log an exception that is handled. The message of a duplicate quotes the value.
        if (problem.Status >= StatusCodes.Status500InternalServerError)
            LogFailed(problem.Status, exception.Message);
        else
            LogRefused(problem.Status, exception is DuplicateValueException ? null : exception);

        var details = new ProblemDetails
        {
            Status = problem.Status,
            Detail = DetailOf(problem.Code),
            Extensions = { ["code"] = Problem.NameOf(problem.Code), ["outcome"] = Problem.NameOf(problem.Outcome) },
        };
        if (problem.Request is not null)
            details.Extensions["request"] = problem.Request;
        if (problem.CanRetry && !Lasts(exception))
            httpContext.Response.Headers.RetryAfter = "1";
        await TypedResults.Problem(details).ExecuteAsync(httpContext);
        return true;
    }

    /// <summary>Returns the problem of the HTTP port, adapted to a caller who has not chosen the store's request. Null for a defect.</summary>
    private static Problem? ProblemOf(Exception failure, IServiceProvider services)
    {
        if (failure is not (RaftKvException or TooLongException) && !BadInput.IsMarked(failure))
            return null;
        var problem = Problem.Of(failure);
        return problem switch
        {
            { Code: ProblemCode.IndexNotReady } when failure is IndexNotReadyException { IsTemporary: false } => null,
            // The outcome of the last write says nothing about the earlier steps, so the answer has no id.
            _ when PartialEffect.IsMarked(failure) => new(ProblemCode.OutcomeUnknown, ""),
            // The port also has unknown outcomes with 4xx and 503, which other callers take for refusals.
            { Outcome: ProblemOutcome.Unknown } => new(ProblemCode.OutcomeUnknown, "") { Request = problem.Request },
            // Without a resolver, the tenant is the application's own.
            { Code: ProblemCode.UnknownTenant } when !TenantScope.HasResolver(services) => new(ProblemCode.Unavailable, ""),
            // The caller can change nothing to resolve these conflicts, but can wait.
            { Code: ProblemCode.TransactionConflict or ProblemCode.IndexNotReady } => new(ProblemCode.Unavailable, ""),
            { Code: ProblemCode.Unavailable } when failure is not UnavailableException => null,
            { Code: ProblemCode.RoleNotSufficient } => null,
            _ => problem,
        };
    }

    /// <summary>True if the failure goes on until an operator makes room or repairs the cluster.</summary>
    private static bool Lasts(Exception failure) => failure
        is QuotaExceededException { Quota: not TenantQuota.Operations }
        or UnavailableException { Cause: UnavailableCause.DiskFull or UnavailableCause.NoMemory or UnavailableCause.Fault };

    private static string DetailOf(ProblemCode code) => code switch
    {
        ProblemCode.OutcomeUnknown => "The change may have taken effect, or still may.",
        ProblemCode.Unavailable or ProblemCode.Deadlock => "The service is not available at the moment.",
        ProblemCode.InvalidRequest => "A name or a continuation is not valid.",
        ProblemCode.UnknownTenant or ProblemCode.UnknownNode or ProblemCode.UnknownGroup => "The resource does not exist.",
        ProblemCode.AlreadyExists => "A name or a value that must be unique is in use.",
        ProblemCode.TooLong => "The request exceeds a limit of size.",
        ProblemCode.QuotaExceeded => "A quota is used up.",
        _ => "The present state does not allow the request.",
    };

    [LoggerMessage(90, LogLevel.Warning, "the application has answered a request with status {status}: {reason}")]
    private partial void LogFailed(int status, string reason);

    [LoggerMessage(91, LogLevel.Debug, "the application has refused a request with status {status}")]
    private partial void LogRefused(int status, Exception? exception);
}
