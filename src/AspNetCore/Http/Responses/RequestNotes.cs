using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>Keeps facts about a request for its middleware, such as <see cref="ActionLog"/>.</summary>
internal static class RequestNotes
{
    private static readonly object BodyKey = new(), ProblemKey = new(), UnknownWriteKey = new(), WriteRoleKey = new();

    /// <summary>Stores the body of a request for the log.</summary>
    public static void SetBody(HttpContext context, byte[] body) => context.Items[BodyKey] = body;

    /// <summary>Stores the problem of a failed request for the log.</summary>
    public static void SetProblem(HttpContext context, Problem problem) => context.Items[ProblemKey] = problem;

    /// <summary>Sets the handler that gets the error of a write with an unknown outcome, before the response begins.</summary>
    public static void SetUnknownWriteHandler(HttpContext context, Action<OutcomeUnknownException> handler) =>
        context.Items[UnknownWriteKey] = handler;

    public static void ReportUnknownWrite(HttpContext context, OutcomeUnknownException error)
    {
        if (context.Items.TryGetValue(UnknownWriteKey, out var handler))
            ((Action<OutcomeUnknownException>)handler!)(error);
    }

    /// <summary>Sets the role of the request's next writes. It replaces <see cref="OutcomeUnknownException.Role"/>.</summary>
    public static void SetWriteRole(HttpContext context, WriteRole role) => context.Items[WriteRoleKey] = role;

    public static WriteRole? FindWriteRole(HttpContext context) => context.Items.TryGetValue(WriteRoleKey, out var role) ? (WriteRole?)role : null;

    public static byte[]? FindBody(HttpContext context) => context.Items.TryGetValue(BodyKey, out var body) ? (byte[]?)body : null;

    public static Problem? FindProblem(HttpContext context) => context.Items.TryGetValue(ProblemKey, out var problem) ? (Problem?)problem : null;
}
