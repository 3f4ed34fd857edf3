using System.Security.Cryptography;
using System.Text;
using System.Text.Encodings.Web;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /: the console, one page with a script, a style and an icon, from the files in <c>Console</c>. It begins with the summary of the
/// cluster, for browsers without JavaScript. At a node that requires tokens the summary is missing, because the page needs none.
/// </summary>
/// <remarks>
/// The files are not inline, because a proxy may add the policy <c>default-src 'self'</c>. The paths have no extensions, because many proxies
/// look for such files on their own disk.
/// </remarks>
internal sealed class ConsolePage(NodeView node)
{
    private const string Summary = "<!-- summary -->";
    private const string Html = "text/html; charset=utf-8", Script = "text/javascript; charset=utf-8", Style = "text/css; charset=utf-8",
        Icon = "image/svg+xml";

    /// <summary>Handler that requests a file again. A load balancer may have chosen a node before 0.5, which does not have it.</summary>
    private const string LoadAgain = "const failed = event.target, copy = document.createElement(failed.localName); "
        + "copy.failures = (failed.failures ?? 0) + 1; for (const { name, value } of failed.attributes) copy.setAttribute(name, value); "
        + "if (copy.failures !== 50) setTimeout(() => failed.replaceWith(copy), 200 * Math.random())";

    /// <summary>Keeps text that a key, tenant or owner contains from running as a script.</summary>
    private static readonly string Policy = "default-src 'none'; connect-src 'self'; img-src 'self'; style-src 'self'; "
        + $"script-src 'self' 'unsafe-hashes' 'sha256-{Convert.ToBase64String(SHA256.HashData(Encoding.UTF8.GetBytes(LoadAgain)))}'; "
        + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

    /// <summary>Parts of the script, in their order.</summary>
    private static readonly string[] Scripts =
    [
        "elements.js", "requests.js", "charts.js", "cluster.js", "failovers.js", "locks.js", "keys.js", "collections.js", "changes.js", "access.js",
        "json.js", "records.js", "prefixes.js", "indexes.js", "queues.js", "survey.js", "tenants.js", "navigation.js", "start.js",
    ];

    /// <summary>True for the page and the files that it loads.</summary>
    public static bool HasPath(PathString path) => path == "/" || path.StartsWithSegments("/console", StringComparison.Ordinal);

    public void Map(IEndpointRouteBuilder routes)
    {
        var files = routes.MapGroup("").WithMetadata(new RouteRights(RouteAccess.None));
        var (page, script) = (Read("console.html"), "'use strict'\n" + string.Join('\n', Scripts.Select(Read)));
        var (style, icon) = (Read("console.css"), Read("console.svg"));
        files.MapGet("/", (HttpContext context) => WriteAsync(context, Html, FillPage(page, context)))
            .WithMetadata(DescribeRoute("getConsole", "Returns the console, a page for browsers.", Html));
        files.MapGet("/console/script", (HttpContext context) => WriteAsync(context, Script, script))
            .WithMetadata(DescribeRoute("getConsoleScript", "Returns the script of the console.", Script));
        files.MapGet("/console/style", (HttpContext context) => WriteAsync(context, Style, style))
            .WithMetadata(DescribeRoute("getConsoleStyle", "Returns the style sheet of the console.", Style));
        files.MapGet("/console/icon", (HttpContext context) => WriteAsync(context, Icon, icon))
            .WithMetadata(DescribeRoute("getConsoleIcon", "Returns the icon of the console.", Icon));
    }

    private static RouteDescription DescribeRoute(string name, string summary, string type) =>
        new(name, summary) { Answers = [new(StatusCodes.Status200OK, MediaType: type)] };

    private static Task WriteAsync(HttpContext context, string type, string text)
    {
        var headers = context.Response.Headers;
        headers.ContentSecurityPolicy = Policy;
        headers.CacheControl = "no-store";
        headers.XContentTypeOptions = "nosniff";
        headers["Referrer-Policy"] = "no-referrer";
        return HttpBody.WriteAsync(context, StatusCodes.Status200OK, type, Encoding.UTF8.GetBytes(text));
    }

    /// <summary>Adds the summary, and during an upgrade <see cref="LoadAgain"/>, which the policy of a proxy may report as inline code.</summary>
    private string FillPage(string page, HttpContext context)
    {
        var hasMixedVersions = node.Describe().Nodes.DistinctBy(member => member.Version).Count() > 1;
        return page.Replace(" data-load-again", hasMixedVersions ? $" onerror=\"{LoadAgain}\"" : "", StringComparison.Ordinal)
            .Replace(Summary, DescribeCluster(context), StringComparison.Ordinal);
    }

    private string DescribeCluster(HttpContext context)
    {
        if (node.Administrators is not null && AccessGuard.GrantOf(context) is not { IsAdministrator: true })
            return "<h1>This node requires a token.</h1>";
        var summary = ClusterSummary.Of(node.Describe(), node.Readiness());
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
        return text.ReadToEnd();
    }
}
