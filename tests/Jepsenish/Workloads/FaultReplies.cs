namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>The errors that a correct request for a collection can get. Any other error is a mistake of the server.</summary>
internal static class FaultReplies
{
    /// <summary>Beginning of the refusal of a cluster below the feature level of collections.</summary>
    public const string LevelMissing = "ERR collections need feature level";

    // EXECABORT follows the error of a queued command, which is judged by itself. BUSYGROUP answers a repeated creation.
    // Simulated clients begin before their tenant exists.
    private static readonly string[] Beginnings =
    [
        "CLUSTERDOWN ", "TRYAGAIN ", "UNKNOWN ", "EXECABORT Transaction discarded because of previous errors", "BUSYGROUP ", LevelMissing,
        "ERR there is no tenant ",
    ];

    /// <summary>Describes the first error in the replies to a pipeline that no fault explains; null if there is none.</summary>
    public static string? FindMistake(IReadOnlyList<string[]> requests, IReadOnlyList<RespReply>? replies, bool mayLackMemory = false) =>
        ErrorsIn(replies).FirstOrDefault(text => !IsExpected(text, mayLackMemory)) is { } error
            ? $"{string.Join(", ", requests.Select(words => string.Join(' ', words.Take(2))))} is answered \"{error}\"" : null;

    private static IEnumerable<string> ErrorsIn(IReadOnlyList<RespReply>? replies) =>
        replies?.SelectMany(reply => reply.IsError ? [reply.Text!] : ErrorsIn(reply.Items)) ?? [];

    private static bool IsExpected(string error, bool mayLackMemory) =>
        (mayLackMemory && error.StartsWith("OOM ", StringComparison.Ordinal))
        || Beginnings.Any(beginning => error.StartsWith(beginning, StringComparison.Ordinal));
}
