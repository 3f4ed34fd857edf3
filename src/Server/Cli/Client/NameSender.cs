using System.Collections.Concurrent;
using System.Net;
using System.Text.RegularExpressions;
using RaftKv.AspNetCore.Http;

namespace RaftKv.Server.Cli;

/// <summary>Moves a key or another name that a proxy could change from the path into the query (<see cref="NameInQuery"/>).</summary>
/// <remarks>
/// Invariant: a node before 0.5, which knows only the path, gets a name with URL syntax only after a probe has shown that its characters
/// arrive unchanged. That is a property of the proxy, so a load balancer may send each request to another version (NameSenderTests).
/// </remarks>
internal sealed partial class NameSender(HttpMessageHandler next) : DelegatingHandler(next)
{
    /// <summary>Further requests with which a load balancer can reach a node that reads the query.</summary>
    private const int MaxRetries = 5;

    /// <summary>Characters that get a meaning when a proxy decodes them.</summary>
    private const string UrlSyntax = @"/\%?#;+ ";

    /// <summary>Beginning of the names of locks that no client holds.</summary>
    private static readonly string FreeLock = Guid.NewGuid().ToString("N");

    /// <summary>Addresses whose probe has succeeded, so that the renewals of a lock need one request each.</summary>
    private static readonly ConcurrentDictionary<string, bool> Probed = new(StringComparer.Ordinal);

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var inPath = request.RequestUri!;
        var address = inPath.GetLeftPart(UriPartial.Authority) + inPath.AbsolutePath;
        if (Named().Match(address) is not { Success: true } match || Probed.ContainsKey(address))
            return await base.SendAsync(request, cancellationToken);
        var parts = match.Groups;
        var name = Uri.UnescapeDataString(parts["name"].Value);
        var risky = FindRiskyCharacters(name, isKey: parts["kind"].Value is "keys" or "elements");
        if (risky.Length == 0)
        {
            // Only a key has slashes here. Some proxies refuse escaped ones.
            var key = parts["name"].Value.Replace("%2F", "/", StringComparison.Ordinal);
            request.RequestUri = new($"{parts["collection"]}/{key}{parts["action"]}{inPath.Query}");
            return await base.SendAsync(request, cancellationToken);
        }

        request.RequestUri = new($"{parts["collection"]}{NameInQuery.Suffix}{parts["action"]}"
            + $"{(inPath.Query.Length == 0 ? "?" : $"{inPath.Query}&")}{NameInQuery.Parameter}={parts["name"]}");
        if (await TrySendInQueryAsync(request, attempts: 1, cancellationToken) is { } answer)
            return answer;

        var locks = $"{parts["root"]}/v1/tenants/{(parts["tenant"].Success ? parts["tenant"].Value : "default")}/locks";
        // The digits make an escape sequence of a percent sign, which shows a proxy that decodes twice.
        if (await ProbeAsync(locks, FreeLock + string.Concat(risky.Select(c => $"{c}41")), cancellationToken) is not { } failure)
        {
            Probed[address] = true;
            request.RequestUri = inPath;
            return await base.SendAsync(request, cancellationToken);
        }

        if (failure.StatusCode is HttpStatusCode.TooManyRequests or >= HttpStatusCode.InternalServerError)
            return failure;
        failure.Dispose();
        // If a plain name fails too, the reason is another one: a wrong token, an unknown tenant, or a rule that allows only some paths.
        if (await ProbeAsync(locks, FreeLock, cancellationToken) is { } refusal)
        {
            if (risky.Any(UrlSyntax.Contains) || name.Any(char.IsControl))
                return refusal;
            refusal.Dispose();
            request.RequestUri = inPath;
            return await base.SendAsync(request, cancellationToken);
        }

        return await TrySendInQueryAsync(request, MaxRetries, cancellationToken)
            ?? throw new CommandLineException(ExitCode.Failed, $"a proxy at {inPath.Authority} would change this name, and the node behind it is "
                + "older than 0.5; nothing was changed. Upgrade the nodes, use a node's own address, or let the proxy pass paths unchanged");
    }

    /// <summary>Returns the characters of a name that a proxy may change in a path. One letter stands for all that are not printable ASCII.</summary>
    private static char[] FindRiskyCharacters(string name, bool isKey)
    {
        // A key is the whole rest of the path, so decoding its slashes does no harm unless the path can then be shortened.
        var hasSafeSlashes = isKey && !name.Split('/').Any(segment => segment is "" or "." or "..");
        return [.. name.Where(c => !(char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.' or ':' || (c == '/' && hasSafeSlashes)))
            .Select(c => char.IsBetween(c, ' ', '~') ? c : 'ä').Distinct()];
    }

    /// <summary>Returns the response; null if no node knew the path. Only administrators get 404 for an unknown path.</summary>
    private async Task<HttpResponseMessage?> TrySendInQueryAsync(HttpRequestMessage request, int attempts, CancellationToken cancellation)
    {
        for (; attempts > 0; attempts--)
        {
            var answer = await base.SendAsync(request, cancellation);
            if ((int)answer.StatusCode is not (401 or 403 or 404) || answer.Headers.Contains(NameInQuery.Header))
                return answer;
            answer.Dispose();
        }

        return null;
    }

    /// <summary>Reads a free lock, whose name all versions repeat in their answer. Returns null if they do, otherwise the refusal.</summary>
    private async Task<HttpResponseMessage?> ProbeAsync(string locks, string name, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, $"{locks}/{Uri.EscapeDataString(name)}");
        var answer = await base.SendAsync(request, cancellation);
        var isRepeated = answer is { StatusCode: HttpStatusCode.NotFound, Content.Headers.ContentType.MediaType: "text/plain" }
            && (await answer.Content.ReadAsStringAsync(cancellation)).Contains(name, StringComparison.Ordinal);
        if (!isRepeated && !answer.IsSuccessStatusCode)
            return answer;
        answer.Dispose();
        return isRepeated ? null : throw EndpointError.NotANode(request.RequestUri!.Authority);
    }

    [GeneratedRegex($"^(?<collection>(?<root>.*?){NameInQuery.Collections})/(?<name>[^/]+)(?<action>/[a-z]+)?$")]
    private static partial Regex Named();
}
