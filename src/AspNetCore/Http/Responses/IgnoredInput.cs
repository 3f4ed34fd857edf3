using Microsoft.AspNetCore.Http.Features;
using RaftKv.Engine;
using RaftKv.Hosting.Settings;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Names the parts of a request that its route does not read. Released clients may send such parts, so most get a warning in a header. A
/// request is refused if it would make a change that its sender evidently does not want.
/// </summary>
internal static class IgnoredInput
{
    public const string Header = "RaftKv-Warning";

    /// <summary>Limits that keep the headers within the buffer of a proxy.</summary>
    private const int MaxWarnings = 8, MaxLength = 200;

    public static Task RunAsync(HttpContext context, RequestDelegate next)
    {
        if (context.GetEndpoint()?.Metadata.GetMetadata<RouteDescription>() is not { } route)
            return next(context);
        if (route.Body is null && context.Features.Get<IHttpRequestBodyDetectionFeature>() is { CanHaveBody: true })
            Warn(context, "this route takes no body, so the body is ignored");
        return context.Request.QueryString.HasValue && CheckQuery(context, route) is { } problem
            ? new Problem(ProblemCode.InvalidRequest, problem).WriteAsync(context)
            : next(context);
    }

    /// <summary>Adds a warning to the response.</summary>
    public static void Warn(HttpContext context, string warning)
    {
        if (context.Response.Headers[Header].Count < MaxWarnings)
            context.Response.Headers.Append(Header, string.Concat(warning.Take(MaxLength).Select(c => char.IsBetween(c, ' ', '~') ? c : '?')));
    }

    /// <summary>Refuses a request with ignored input. For steps that destroy data, which that input may have been meant to limit.</summary>
    /// <exception cref="ArgumentException">The response has a warning.</exception>
    public static void RequireNone(HttpContext context)
    {
        if (context.Response.Headers[Header] is [{ } warning, ..])
            throw new ArgumentException($"{warning.TrimEnd('.')}. The request is refused, because it cannot be undone.");
    }

    /// <summary>Warns of unknown parameters. Returns the reason to refuse the request; null if there is none.</summary>
    private static string? CheckQuery(HttpContext context, RouteDescription route)
    {
        var allowed = route.Parameters.Where(p => !p.IsHeader).Select(p => p.Name).ToList();
        var isChange = !HttpMethods.IsGet(context.Request.Method) && !HttpMethods.IsHead(context.Request.Method);
        // Short names are too near to those that clients add for themselves: id and uid, rate and date.
        var missing = allowed.FindAll(known => known.Length > 4 && known != RouteParameter.DryRun.Name && !context.Request.Query.ContainsKey(known));
        var parts = context.Request.QueryString.Value!.Split('?', '&').ToHashSet(StringComparer.Ordinal);
        foreach (var (name, values) in context.Request.Query)
        {
            // Clients write "name=" for null. A name alone is meant as a switch.
            var isBare = parts.Contains(name);
            var asksForDryRun = isChange && NearestName.IsSpellingOf(name, RouteParameter.DryRun.Name)
                && (isBare || values.ToString().ToUpperInvariant() is not ("" or "FALSE" or "0" or "NO"));
            if (route.Parameters.FirstOrDefault(p => !p.IsHeader && p.Name.Equals(name, StringComparison.OrdinalIgnoreCase)) is { } parameter)
            {
                if (asksForDryRun && isBare)
                    return $"The parameter '{name}' has no value; it must be true or false.";
                if (parameter.Type == typeof(bool) && values == "")
                    Warn(context, $"The parameter '{name}' has no value.");
                continue;
            }

            var unknown = $"The parameter '{PrintableText.Of(name)}' is unknown; allowed: {string.Join(", ", allowed.DefaultIfEmpty("none"))}.";
            if (asksForDryRun || (isChange && missing.Exists(known => NearestName.IsSpellingOf(name, known))))
                return unknown;
            Warn(context, unknown);
        }

        return null;
    }
}
