namespace RaftKv.AspNetCore.Http;

/// <summary>Rules for web pages at the HTTP port. By default all pages are refused.</summary>
internal sealed record WebSettings
{
    /// <summary>Allowed origins, in the form that browsers send: <c>https://app.example.com</c>.</summary>
    public IReadOnlyList<string> Origins { get; init; } = [];

    /// <summary>Names for which the node answers on a loopback address, beside localhost and the name of the machine.</summary>
    public IReadOnlyList<string> HostNames { get; init; } = [];

    /// <summary>Returns an origin in the form that browsers send; null if the text is invalid.</summary>
    public static string? TryReadOrigin(string text) =>
        Uri.TryCreate(text, UriKind.Absolute, out var uri)
        && uri is { Host.Length: > 0, UserInfo.Length: 0, PathAndQuery: "/" or "", Fragment.Length: 0 }
        ? uri.GetLeftPart(UriPartial.Authority) : null;
}
