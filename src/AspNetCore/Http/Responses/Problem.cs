using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Net.Http.Headers;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Export;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// A refusal or an error. The response is one line of text, or <c>application/problem+json</c> (RFC 9457) for clients that
/// ask for it.
/// </summary>
/// <param name="Code">Reason, for programs.</param>
/// <param name="Detail">Reason in one sentence.</param>
internal sealed record Problem(ProblemCode Code, string Detail)
{
    public const string ContentType = "application/problem+json";

    private static readonly MediaTypeHeaderValue Text = new("text/plain");

    /// <summary>Always <c>about:blank</c>: <see cref="Code"/> distinguishes problems of the same status.</summary>
    public string Type { get; } = "about:blank";

    public string Title => ReasonPhrases.GetReasonPhrase(Status);

    public int Status { get; init; } = StatusOf(Code);

    /// <summary>Whether the request changed something.</summary>
    public ProblemOutcome Outcome { get; init; } = Code is ProblemCode.OutcomeUnknown or ProblemCode.NotFinished or ProblemCode.InternalError
        ? ProblemOutcome.Unknown : ProblemOutcome.Refused;

    /// <summary>True if the same request may succeed later, and repeating it does no harm.</summary>
    public bool CanRetry =>
        Code is ProblemCode.Unavailable or ProblemCode.QuotaExceeded or ProblemCode.TooManyLogins or ProblemCode.TransactionConflict
            or ProblemCode.NotFinished;

    /// <summary>Why the request was not served; null unless the code is <see cref="ProblemCode.Unavailable"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public UnavailableCause? Cause { get => Code == ProblemCode.Unavailable ? field ?? UnavailableCause.Other : null; init; }

    /// <summary>Id of a write with an unknown outcome, for GET /v1/transactions/ID.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Request { get; init; }

    /// <summary>State of the lock that was refused. Clients that do not ask for a problem get only this.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public LockState? Lock { get; init; }

    /// <summary>Returns the problem that an exception of the API describes.</summary>
    /// <remarks>After earlier steps of a call, the code is that of the last step, because released clients decide by it.</remarks>
    public static Problem Of(Exception failure) => OfLastStep(failure) is var problem && PartialEffect.IsMarked(failure)
        ? problem with
        {
            Outcome = ProblemOutcome.Unknown,
            Detail = "Earlier steps may stay in effect. The last one failed: "
                + problem.Detail.Replace(" Nothing was changed.", "", StringComparison.Ordinal),
        }
        : problem;

    /// <summary>Returns a code or an outcome as responses and logs spell it.</summary>
    public static string NameOf(Enum value) => JsonNamingPolicy.KebabCaseLower.ConvertName(value.ToString());

    /// <summary>Writes the response. Names from the request cannot break the line of text.</summary>
    public Task WriteAsync(HttpContext context)
    {
        var problem = this with { Detail = PrintableText.OfLine(Detail) };
        RequestNotes.SetProblem(context, this);
        if (IsRequested(context.Request))
        {
            context.Response.Headers.Append(HeaderNames.Vary, HeaderNames.Accept);
            return HttpBody.WriteAsync(context, Status, ContentType, ClusterJson.Serialize(problem));
        }

        return Lock is null ? HttpBody.WriteText(context, Status, problem.Detail)
            : HttpBody.WriteAsync(context, Status, HttpBody.Json, ClusterJson.Serialize(Lock));
    }

    /// <summary>
    /// True if a client accepts <c>application/problem+json</c> and does not prefer text. It must name the type, because
    /// clients that accept everything get text.
    /// </summary>
    public static bool IsRequested(HttpRequest request)
    {
        if (!request.Headers.Accept.ToString().Contains(ContentType, StringComparison.OrdinalIgnoreCase)
            || !MediaTypeHeaderValue.TryParseList(request.Headers.Accept, out var accepted))
            return false;
        var problem = accepted.Where(a => a.MediaType.Equals(ContentType, StringComparison.OrdinalIgnoreCase)).Max(a => a.Quality ?? 1);
        // The most specific range decides: text/plain, then text/*, then */*.
        var text = accepted.Where(Text.IsSubsetOf).OrderBy(a => a.MatchesAllTypes).ThenBy(a => a.MatchesAllSubTypes).FirstOrDefault();
        return problem > 0 && problem >= (text is null ? 0 : text.Quality ?? 1);
    }

    private static Problem OfLastStep(Exception failure) => failure switch
    {
        ProblemException e => e.Problem,
        JsonException e => new(ProblemCode.InvalidRequest, $"the body is invalid: {e.Message}"),
        OutcomeUnknownException e => new(ProblemCode.OutcomeUnknown, e.Message) { Request = e.Request.Session == 0 ? null : e.Request.ToString() },
        // The codes of passing failures promise that nothing was changed, or name a single write.
        PartialDeleteException e => Of(e.Failure) is { CanRetry: false, Outcome: ProblemOutcome.Refused } lasting
            ? lasting with { Detail = e.Message, Outcome = ProblemOutcome.Unknown } : new(ProblemCode.NotFinished, e.Message),
        PartialLoadException e => new(ProblemCode.OutcomeUnknown, e.Message),
        ImportException e => e.Cause.IsOutage() ? new(ProblemCode.NotFinished, e.Message)
            : new(ProblemCode.InvalidRequest, e.Message) { Outcome = ProblemOutcome.Unknown },
        UnavailableException { MayLeaveClaim: true } => new(
            ProblemCode.OutcomeUnknown, "The cluster has not confirmed the lock or lease. A grant ends with its time to live at the latest."),
        BadHttpRequestException { StatusCode: StatusCodes.Status413PayloadTooLarge } => new(ProblemCode.TooLong, failure.Message),
        BadHttpRequestException e => new(ProblemCode.InvalidRequest, e.Message) { Status = e.StatusCode },
        _ => new(CodeOf(failure), failure.Message.Split(" (Parameter ")[0]) { Cause = (failure as UnavailableException)?.Cause },
    };

    private static ProblemCode CodeOf(Exception failure) => failure switch
    {
        UnknownTenantException => ProblemCode.UnknownTenant,
        UnknownMemberException => ProblemCode.UnknownNode,
        UnknownGroupException => ProblemCode.UnknownGroup,
        TenantExistsException or TokenExistsException or DuplicateValueException => ProblemCode.AlreadyExists,
        MembershipException or GroupChangeException or RestoreException or CommandRefusedException => ProblemCode.ChangeNotPossible,
        LockMismatchException or StaleFencingTokenException or MessageLostException => ProblemCode.StaleToken,
        WrongValueException => ProblemCode.WrongValue,
        IndexNotReadyException => ProblemCode.IndexNotReady,
        TransactionConflictException => ProblemCode.TransactionConflict,
        LimitExceededException or TooLongException => ProblemCode.TooLong,
        QuotaExceededException => ProblemCode.QuotaExceeded,
        ClientAccessException => ProblemCode.RoleNotSufficient,
        DeadlockException => ProblemCode.Deadlock,
        RaftKvException => ProblemCode.Unavailable,
        _ => ProblemCode.InvalidRequest,
    };

    private static int StatusOf(ProblemCode code) => code switch
    {
        ProblemCode.InvalidRequest => StatusCodes.Status400BadRequest,
        ProblemCode.TokenRequired => StatusCodes.Status401Unauthorized,
        ProblemCode.RoleNotSufficient or ProblemCode.PageRefused or ProblemCode.NotHolder => StatusCodes.Status403Forbidden,
        ProblemCode.UnknownPath or ProblemCode.UnknownTenant or ProblemCode.UnknownNode or ProblemCode.UnknownGroup or ProblemCode.UnknownKey
            or ProblemCode.UnknownGuard or ProblemCode.UnknownToken or ProblemCode.UnknownMessage
            or ProblemCode.LockFree => StatusCodes.Status404NotFound,
        ProblemCode.MethodNotAllowed => StatusCodes.Status405MethodNotAllowed,
        ProblemCode.AlreadyExists or ProblemCode.ChangeNotPossible or ProblemCode.LockHeld or ProblemCode.StaleToken or ProblemCode.WrongValue
            or ProblemCode.IndexNotReady or ProblemCode.TransactionConflict => StatusCodes.Status409Conflict,
        ProblemCode.LockLost => StatusCodes.Status410Gone,
        ProblemCode.ConditionFailed => StatusCodes.Status412PreconditionFailed,
        ProblemCode.TooLong => StatusCodes.Status413PayloadTooLarge,
        ProblemCode.QuotaExceeded or ProblemCode.TooManyLogins => StatusCodes.Status429TooManyRequests,
        ProblemCode.InternalError => StatusCodes.Status500InternalServerError,
        ProblemCode.OutcomeUnknown => StatusCodes.Status504GatewayTimeout,
        _ => StatusCodes.Status503ServiceUnavailable,
    };
}
