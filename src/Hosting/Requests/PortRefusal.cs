namespace RaftKv.Hosting.Requests;

/// <summary>
/// Marks in the reasons with which a node refuses the request of a client. Routers and transactions pass on only the reason of a refusal, so
/// the mark travels in it. The marks are part of the protocol.
/// </summary>
internal static class PortRefusal
{
    public const string Denied = "[denied] ", Quota = "[quota] ", TooLong = "[too long] ", Invalid = "[invalid] ";

    /// <summary>The whole reason with which a node dismisses the client of another cluster.</summary>
    public const string OtherCluster = "it belongs to another cluster than the first node of this client";

    /// <summary>Returns the exception for a reason; null if it has no mark.</summary>
    public static Exception? ToException(string reason) =>
        After(Denied, reason) is { } denied ? new ClientAccessException(denied)
        : After(Quota, reason) is { } quota ? new QuotaExceededException(quota) { Quota = TenantQuota.Operations }
        : After(TooLong, reason) is { } tooLong ? new TooLongException(tooLong)
        : After(Invalid, reason) is { } invalid ? new ArgumentException(invalid)
        : null;

    /// <summary>Reasons quote the keys of users, so a mark behind a quotation mark does not count.</summary>
    private static string? After(string mark, string reason) =>
        reason.IndexOf(mark, StringComparison.Ordinal) is >= 0 and var at && !reason.AsSpan(0, at).Contains('\'')
            ? reason[(at + mark.Length)..]
            : null;
}
