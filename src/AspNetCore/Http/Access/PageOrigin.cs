using RaftKv.Engine;

namespace RaftKv.AspNetCore.Http;

/// <summary>Decides whether a request comes from a web page of another origin, for <c>raftkv serve</c> and for <c>MapRaftKv</c>.</summary>
internal static class PageOrigin
{
    private const string Refused = "requests from web pages of other origins are refused";

    /// <summary>Returns the reason to refuse a request; null for the node's own pages, and for clients that are no browsers.</summary>
    /// <param name="requiresToken">True if only a token gives rights, and neither a login nor reaching the port does.</param>
    /// <param name="hasLogin">True if a browser may add an application's login. A page without TLS must not use one that was made with TLS.</param>
    public static string? FindRefusal(HttpRequest request, bool requiresToken, bool hasLogin)
    {
        var origin = request.Headers.Origin.ToString();
        // A proxy may speak another scheme with the node than with the browser, or set both headers to the node's address.
        if (!hasLogin && Uri.TryCreate(origin, UriKind.Absolute, out var page) && page.Authority.Length > 0
            && page.Authority.Equals(request.Host.Value, StringComparison.OrdinalIgnoreCase))
            return null;
        // This header is right even behind a proxy that changes the host, but browsers send it only with HTTPS and to localhost.
        if (request.Headers["Sec-Fetch-Site"].ToString() is { Length: > 0 } site)
            return site is "same-origin" or "none" ? null : $"{Refused}: Sec-Fetch-Site is '{PrintableText.Of(site)}', {DescribeHeaders()}";
        // A browser never adds the console's header by itself, so a page that sends it borrows no rights from its visitor.
        if (origin.Length == 0 || HasOrigin(request.Scheme) || HasOrigin(Uri.UriSchemeHttps) || (requiresToken && TokenHeader.HasOwnToken(request)))
            return null;
        return $"{Refused}: {DescribeHeaders()}; a proxy must pass the header Host with its port (nginx: proxy_set_header Host $http_host)";

        bool HasOrigin(string scheme) => origin.Equals($"{scheme}://{request.Host}", StringComparison.OrdinalIgnoreCase);

        string DescribeHeaders() => $"the page's origin is {(origin.Length == 0 ? "not given" : $"'{PrintableText.Of(origin)}'")}, "
            + $"and the request is for '{request.Scheme}://{request.Host}'";
    }
}
