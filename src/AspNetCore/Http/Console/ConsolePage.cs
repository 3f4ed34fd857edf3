using System.Security.Cryptography;
using System.Text;
using System.Text.Encodings.Web;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /: the console, one page that contains its script and style, from the files in <c>Console</c>. It begins with the summary of the
/// cluster, for browsers without JavaScript. At a node that requires tokens the summary is missing, because the page needs none.
/// </summary>
internal sealed class ConsolePage
{
    private const string Summary = "<!-- summary -->";
    private const string Html = "text/html; charset=utf-8";

    /// <summary>Parts of the script, in their order.</summary>
    private static readonly string[] Scripts =
    [
        "elements.js", "requests.js", "charts.js", "cluster.js", "failovers.js", "locks.js", "keys.js", "collections.js", "changes.js", "access.js",
        "queues.js", "survey.js", "tenants.js", "navigation.js", "start.js",
    ];

    private readonly NodeView _node;
    private readonly (string Before, string After) _page;
    private readonly string _policy;

    public ConsolePage(NodeView node)
    {
        _node = node;
        var (style, script) = (Read("console.css"), "'use strict'\n" + string.Join('\n', Scripts.Select(Read)));
        var parts = Read("console.html").Replace("<style></style>", $"<style>{style}</style>", StringComparison.Ordinal)
            .Replace("<script></script>", $"<script>{script}</script>", StringComparison.Ordinal).Split(Summary);
        _page = (parts[0], parts[1]);
        // Text that a key, tenant or owner contains can then never run as a script.
        _policy = $"default-src 'none'; connect-src 'self'; img-src data:; script-src {HashOf(script)}; style-src {HashOf(style)}; "
            + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    }

    public void Map(IEndpointRouteBuilder routes) => routes.MapGet("/", (HttpContext context) =>
    {
        var headers = context.Response.Headers;
        headers.ContentSecurityPolicy = _policy;
        headers.CacheControl = "no-store";
        headers.XContentTypeOptions = "nosniff";
        headers["Referrer-Policy"] = "no-referrer";
        return HttpBody.WriteAsync(context, StatusCodes.Status200OK, Html,
            Encoding.UTF8.GetBytes(_page.Before + DescribeCluster(context) + _page.After));
    }).WithMetadata(new RouteRights(RouteAccess.None), new RouteDescription("getConsole", "Returns the console, a page for browsers.")
    {
        Answers = [new(StatusCodes.Status200OK, MediaType: Html)],
    });

    private string DescribeCluster(HttpContext context)
    {
        if (_node.Administrators is not null && AccessGuard.GrantOf(context) is not { IsAdministrator: true })
            return "<h1>This node requires a token.</h1>";
        var summary = ClusterSummary.Of(_node.Describe(), _node.Readiness());
        var html = new StringBuilder($"<h1>{Encode(summary.Headline)}</h1><p>{Encode(summary.Nodes)}</p>");
        return html.AppendJoin("", summary.Problems.Select(Describe)).ToString();
    }

    private static string Describe(ClusterProblem problem) =>
        $"<p>{Encode(problem.Text)}</p>{(problem.Command is null ? "" : $"<pre>{Encode(problem.Command)}</pre>")}"
        + (problem is { Question: { } question, Answers: { } answers }
            ? $"<details><summary>{Encode(question)}</summary>{string.Concat(answers.Select(Describe))}</details>" : "");

    private static string Encode(string text) => HtmlEncoder.Default.Encode(text);

    private static string Read(string file)
    {
        using var text = new StreamReader(typeof(ConsolePage).Assembly.GetManifestResourceStream(file)!);
        // A browser turns CRLF into LF before it compares the hash of a script.
        return text.ReadToEnd().Replace("\r\n", "\n", StringComparison.Ordinal);
    }

    /// <summary>Returns the source of the Content-Security-Policy that allows a script or style.</summary>
    private static string HashOf(string content) => $"'sha256-{Convert.ToBase64String(SHA256.HashData(Encoding.UTF8.GetBytes(content)))}'";
}
