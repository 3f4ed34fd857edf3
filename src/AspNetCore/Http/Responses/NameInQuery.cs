using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http.Features;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Lets a client send a key or another free name in the query, because proxies decode and shorten paths. Before routing, it turns
/// <c>/v1/tenants/a/keys-by-name?name=KEY</c> into <c>/v1/tenants/a/keys/KEY</c>. So both forms have the same rights, handler and audit record.
/// </summary>
/// <remarks>
/// Invariant: the name stays one segment, and cannot choose another route (NameInQueryTests).
/// Nodes before 0.5 have no route at these paths, so they refuse the request without an effect.
/// </remarks>
internal static partial class NameInQuery
{
    public const string Suffix = "-by-name", Parameter = "name";

    /// <summary>Response header that tells the refusal of a request from that of an earlier version, which does not know the path.</summary>
    public const string Header = "RaftKv-By-Name";

    /// <summary>Pattern of the paths that a free name follows. Names of tenants and nodes have no characters that a proxy changes.</summary>
    public const string Collections = "/v1/(?:tenants/(?<tenant>[^/]+)/(?<kind>keys|elements|locks|leases|queues)|tokens)";

    private const string Start = $"{Parameter}=";

    /// <summary>Returns the second form of a route such as <c>/v1/tokens/{token}</c>; null if the parameter is no free name.</summary>
    public static string? FindForm(string route, string parameter) =>
        route.Replace($"/{{{parameter}}}", Suffix, StringComparison.Ordinal) is var path && Form().IsMatch(path)
            ? $"{path}?{Parameter}={{{parameter}}}" : null;

    /// <summary>Returns the path with the name in it, decoded as by Kestrel; null if the name is not in the query.</summary>
    public static string? FindDecodedPath(string path, string query) =>
        Form().Match(path) is { Success: true } form && Split(form, query) is var (rest, _)
            ? form.Groups["collection"].Value + Uri.UnescapeDataString(rest.Replace("%2F", "%252F", StringComparison.OrdinalIgnoreCase)) : null;

    public static Task RunAsync(HttpContext context, RequestDelegate next) =>
        Form().Match(context.Request.Path.Value ?? "") is { Success: true } form ? RewriteAsync(context, next, form) : next(context);

    private static async Task RewriteAsync(HttpContext context, RequestDelegate next, Match form)
    {
        context.Response.Headers[Header] = "1";
        var line = context.Features.GetRequiredFeature<IHttpRequestFeature>();
        if (Split(form, line.QueryString) is not var (rest, query))
        {
            await new Problem(ProblemCode.InvalidRequest, $"The parameter '{Parameter}' must occur once, and must not be empty.").WriteAsync(context);
            return;
        }

        var collection = new PathString(form.Groups["collection"].Value);
        var sent = (line.Path, line.QueryString, line.RawTarget);
        (line.Path, line.QueryString, line.RawTarget) = (collection.Value + rest, query, collection.ToUriComponent() + rest + query);
        try
        {
            await next(context);
        }
        finally
        {
            (line.Path, line.QueryString, line.RawTarget) = sent;
        }
    }

    /// <summary>Returns the path behind the collection, and the other parameters; null unless the query has exactly one name.</summary>
    private static (string Path, string Query)? Split(Match form, string query)
    {
        var parts = query.TrimStart('?').Split('&').ToLookup(part => part.StartsWith(Start, StringComparison.Ordinal));
        if (parts[true].ToList() is not [var named and not Start])
            return null;
        // The name stays escaped, because keys are bytes.
        var name = named[Start.Length..].Replace("+", "%20", StringComparison.Ordinal).Replace("/", "%2F", StringComparison.Ordinal)
            .Replace("?", "%3F", StringComparison.Ordinal);
        return ($"/{name}{form.Groups["action"].Value}", parts.Contains(false) ? $"?{string.Join('&', parts[false])}" : "");
    }

    /// <summary>Only queues have actions. Behind a key, one more segment would become a part of the key.</summary>
    [GeneratedRegex($@"^(?<collection>{Collections}){Suffix}(?<action>(?<=queues{Suffix})/[a-z]+)?\z")]
    private static partial Regex Form();
}
