using System.Text;
using System.Text.Json;
using Microsoft.AspNetCore.Routing.Patterns;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Describes one request for the log and the audit log. A token can have any form and stand in any place, so this type says what may be logged.
/// </summary>
/// <remarks>
/// Invariant: only the parts that the route declares are logged. Until the node has accepted the request, a value that is long enough for a
/// token is logged only if it names a tenant, node or token that exists (<c>PrintableLogTests</c>).
/// </remarks>
/// <param name="cluster">Returns the nodes; null to log none of their names.</param>
internal sealed class LoggedRequest(HttpContext context, TenantDirectory? tenants, Func<ClusterDescription>? cluster = null)
{
    private const int MaxCharacters = 500;
    private const string Hidden = "(hidden)";

    /// <summary>Keeps the names that were found, because a request can remove what it names.</summary>
    private readonly HashSet<string> _known = new(StringComparer.Ordinal);
    private readonly string? _token = TokenHeader.TokenOf(context.Request);
    private bool _hasCatalogueFailed;

    /// <summary>Returns the method and the path of a request that has not reached its handler.</summary>
    public Task<string> DescribePathAsync() => JoinAsync(SplitPath(), isAccepted: false);

    /// <summary>Returns the method, the path, the query, and the JSON body if the handler has read it.</summary>
    /// <param name="isAccepted">False before the request runs, and after its refusal.</param>
    public Task<string> DescribeAsync(bool isAccepted)
    {
        var route = context.GetEndpoint()?.Metadata.GetMetadata<RouteDescription>();
        var sent = $"{context.Request.Method} {context.Request.Path}";
        IEnumerable<Part> path = isAccepted ? [new(sent, context.Request.Path.Value)] : SplitPath();
        return JoinAsync(path.Concat(SplitQuery(route)).Concat(SplitBody(route)), isAccepted);
    }

    /// <summary>True if a value cannot be a token. The node's own replica decides on the names, so that no leader is needed.</summary>
    private async Task<bool> IsHarmlessAsync(string value)
    {
        if (value.Length < TokenFile.MinLength || _known.Contains(value))
            return true;
        var exists = cluster?.Invoke().Nodes.Any(node => node.Name == value) is true || await IsInCatalogueAsync(value);
        if (exists)
            _known.Add(value);
        return exists;
    }

    private async Task<bool> IsInCatalogueAsync(string name)
    {
        if (tenants is null || _hasCatalogueFailed || name.Length > MaxCharacters)
            return false;
        try
        {
            return (RaftKvOptions.IsName(name) && await tenants.ReadLocalRecordAsync(name, CancellationToken.None) is not null)
                || await tenants.Parts.Catalogue.HasLocalRecordAsync(TokenRecord.NameKeyOf(name), CancellationToken.None);
        }
        catch (RaftKvException)
        {
            _hasCatalogueFailed = true;
            return false;
        }
    }

    private async Task<string> JoinAsync(IEnumerable<Part> parts, bool isAccepted)
    {
        var line = new StringBuilder();
        foreach (var (text, value) in parts)
        {
            var isShown = value is null || (isAccepted ? !IsOwnToken(value) : await IsHarmlessAsync(value));
            if (line.Append(isShown ? GeneratedToken.HideIn(text) : Hidden).Length > MaxCharacters)
                return $"{line.ToString(0, MaxCharacters)}...";
        }

        return line.ToString();
    }

    /// <summary>Only an administrator's token can have any form, and the one at hand is that of the request.</summary>
    private bool IsOwnToken(string value) => _token is { Length: >= TokenFile.MinLength } && value.Contains(_token, StringComparison.Ordinal);

    private IEnumerable<Part> SplitPath()
    {
        // Without a route, even the method is any text.
        if (context.GetEndpoint() is not RouteEndpoint endpoint)
        {
            yield return new("an unknown path or method");
            yield break;
        }

        yield return new($"{context.Request.Method} ");
        foreach (var segment in endpoint.RoutePattern.PathSegments)
        {
            yield return new("/");
            foreach (var part in segment.Parts)
            {
                yield return part is RoutePatternParameterPart parameter && $"{context.GetRouteValue(parameter.Name)}" is var value
                    ? new Part(value, value) : new Part((part as RoutePatternLiteralPart)?.Content ?? ".");
            }
        }
    }

    private IEnumerable<Part> SplitQuery(RouteDescription? route)
    {
        var (separator, unknown) = ('?', 0);
        foreach (var pair in (context.Request.QueryString.Value ?? "").TrimStart('?').Split('&', StringSplitOptions.RemoveEmptyEntries))
        {
            var name = pair.Split('=', 2)[0];
            var decoded = Uri.UnescapeDataString(name);
            if (route?.Parameters.Any(p => !p.IsHeader && p.Name.Equals(decoded, StringComparison.OrdinalIgnoreCase)) is not true)
            {
                unknown++;
                continue;
            }

            var start = Math.Min(name.Length + 1, pair.Length);
            yield return new($"{separator}{pair[..start]}");
            yield return new(pair[start..], Uri.UnescapeDataString(pair[start..]));
            separator = '&';
        }

        if (unknown > 0)
            yield return new($" (unknown parameters: {unknown})");
    }

    private List<Part> SplitBody(RouteDescription? route)
    {
        if (route?.Body is not { } type || RequestNotes.FindBody(context) is not { } body)
            return [];
        var fields = ClusterJson.Default.GetTypeInfo(type)?.Properties ?? [];
        var json = body.AsSpan(body.AsSpan().StartsWith("\uFEFF"u8) ? 3 : 0);
        var reader = new Utf8JsonReader(json, JsonSyntax.Tolerant with { CommentHandling = JsonCommentHandling.Allow });
        var (parts, copied) = (new List<Part> { new(" ") }, 0);
        try
        {
            while (reader.Read())
            {
                var kind = reader.TokenType;
                if (kind is not (JsonTokenType.PropertyName or JsonTokenType.String or JsonTokenType.Number or JsonTokenType.Comment))
                    continue;
                // The text of a comment follows two characters, and any other text a quote.
                var start = (int)reader.TokenStartIndex + kind switch { JsonTokenType.Number => 0, JsonTokenType.Comment => 2, _ => 1 };
                var text = Encoding.UTF8.GetString(reader.ValueSpan);
                parts.Add(new(Encoding.UTF8.GetString(json[copied..start])));
                parts.Add(kind is JsonTokenType.String or JsonTokenType.Number ? new(text, text)
                    : new(fields.Any(field => field.Name == text) ? text : Hidden));
                copied = start + reader.ValueSpan.Length;
            }
        }
        catch (JsonException)
        {
            return [new($" {Hidden}")];
        }

        parts.Add(new(Encoding.UTF8.GetString(json[copied..])));
        return parts;
    }

    /// <param name="Text">The part as it is logged.</param>
    /// <param name="Value">The value that the client has chosen, decoded; null if the route prescribes the text.</param>
    private readonly record struct Part(string Text, string? Value = null);
}
