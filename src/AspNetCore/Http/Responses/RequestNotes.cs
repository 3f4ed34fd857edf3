namespace RaftKv.AspNetCore.Http;

/// <summary>Keeps facts about a request until <see cref="ActionLog"/> logs it.</summary>
internal static class RequestNotes
{
    private static readonly object BodyKey = new(), ProblemKey = new();

    /// <summary>Stores the body of a request for the log. Requests of administrators contain no tokens.</summary>
    public static void SetBody(HttpContext context, byte[] body) => context.Items[BodyKey] = body;

    /// <summary>Stores the reason of a refusal for the log.</summary>
    public static void SetProblem(HttpContext context, string problem) => context.Items[ProblemKey] = problem;

    public static byte[]? FindBody(HttpContext context) => context.Items.TryGetValue(BodyKey, out var body) ? (byte[]?)body : null;

    public static string? FindProblem(HttpContext context) => context.Items.TryGetValue(ProblemKey, out var problem) ? (string?)problem : null;
}
