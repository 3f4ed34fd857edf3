using System.Diagnostics;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Settings;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Listeners;

namespace RaftKv.AspNetCore.Mapping;

/// <summary>
/// Serves the requests of one call of <c>MapRaftKv</c>: it admits them, and passes them to the routes of <see cref="HttpApi"/>. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: those routes have a router and services of their own. So the application's options do not change them, and they are not among
/// the application's endpoints (MappedApplicationTests).
/// Invariant: a page of another origin cannot use an operator's login, and can only link to the console. Reads are refused too, because the
/// application's CORS policy may show their responses to the page (MappedAccessTests).
/// </remarks>
internal sealed class MappedNode
{
    private readonly RaftKvNode _node;
    private readonly IServiceProvider _application;
    private readonly IHostApplicationLifetime _lifetime;
    private readonly RequestDelegate _serve;
    private readonly BrowserGuard _names = new(new WebSettings(), requiresToken: false);
    private readonly Lock _gate = new();

    // Null until the first request to a node that has started. The application may start earlier than its node.
    private RequestDelegate? _routes;

    public MappedNode(RaftKvNode node, IServiceProvider application)
    {
        (_node, _application, _lifetime) = (node, application, application.GetRequiredService<IHostApplicationLifetime>());
        // Kestrel's buffers are in the heap, so a small heap needs the limit also where no container counts sockets.
        var aroundHeap = MemoryDefaults.Available / 3 * 4;
        MappedConnections.LimitReadAhead(application, Math.Min(aroundHeap, ClientSockets.OfProcess?.ContainerBytes ?? aroundHeap));
        var connections = new MappedConnections(static (socket, open, disconnect) => ClientSockets.OfProcess?.Add(socket, open, disconnect));
        var guards = new ApplicationBuilder(application).Use(connections.RunAsync).Use(ResponseGuard.RunAsync).Use(PathGuard.RunAsync);
        guards.Run(AdmitAsync);
        _serve = guards.Build();
    }

    public Task ServeAsync(HttpContext context) => _serve(context);

    private Task AdmitAsync(HttpContext context)
    {
        var endpoint = context.GetEndpoint()!;
        var rule = new AccessRule(endpoint);
        if (!IsLinkToConsole(context)
            && PageOrigin.FindRefusal(context.Request, requiresToken: !rule.IsOpen && !rule.HasPolicy, hasLogin: true) is { } reason)
            return new Problem(ProblemCode.PageRefused, reason).WriteAsync(context);
        if (rule.IsOpen && endpoint.Metadata.GetMetadata<IHostMetadata>() is null && _names.HasUnknownName(context))
        {
            return new Problem(ProblemCode.PageRefused,
                $"the host name '{context.Request.Host.Host}' is unknown; use an IP address or localhost, or add RequireHost(NAME) to MapRaftKv")
                .WriteAsync(context);
        }

        return rule.RunAsync(context, admitted => InnerPath.RunAsync(admitted, inner => RouteAsync(inner, rule)));
    }

    private static bool IsLinkToConsole(HttpContext context) =>
        InnerPath.IsPage(context) && HttpMethods.IsGet(context.Request.Method) && context.Request.Headers["Sec-Fetch-Mode"] == "navigate";

    private Task RouteAsync(HttpContext context, AccessRule rule)
    {
        if (!_node.Lifecycle.HasStarted || _node.Failure.IsCompleted)
            return RefuseAsync(context, rule);
        lock (_gate)
            _routes ??= BuildRoutes(rule);
        return _routes(context);
    }

    /// <summary>Answers while the node does not run. The cluster's tokens cannot be checked, and the reason can name its addresses.</summary>
    private Task RefuseAsync(HttpContext context, AccessRule rule)
    {
        const string NotRunning = "the node of this instance does not run";
        var readiness = _node.DescribeReadiness();
        var grant = AccessGuard.GrantOf(context) ?? AccessGuard.BeginSignIn(context, rule.Administrators, _node.Parts.Logins)?.Complete(null);
        var cause = _node.Lifecycle.HasStarted ? UnavailableCause.Stopping : UnavailableCause.NoLeader;
        return rule.IsOpen || grant is not null ? HttpApi.AnswerWithoutNode(context, readiness, readiness.Reason ?? NotRunning, cause)
            : HttpApi.AnswerWithoutNode(context, new("", false, NotRunning, []), NotRunning, cause);
    }

    private RequestDelegate BuildRoutes(AccessRule rule)
    {
        var loggers = new ForgivingLoggerFactory(_application.GetRequiredService<ILoggerFactory>());
        var services = DisposeAtStop(new ServiceCollection()
            .AddSingleton<ILoggerFactory>(loggers).AddSingleton(_lifetime).AddSingleton(_ => new DiagnosticListener("RaftKv.AspNetCore"))
            .AddLogging().AddMetrics().AddRoutingCore().BuildServiceProvider());
        var log = DisposeAtStop(
            new AdministrationLog(loggers.CreateLogger(LogCategories.Administration), GuardedTime.Instance) { Trail = _node.Audit });
        var view = NodeView.Of(_node, rule.Administrators);
        var app = new ApplicationBuilder(services);
        // Tests register a budget, because they cannot fill that of the process.
        var process = _application.GetService<DescriptorBudget>() ?? DescriptorBudget.OfProcess();
        var budget = process with { HttpConnections = _node.Options.HttpConnections };
        var admission = RequestAdmission.ForApplication(
            budget.MaxMappedRequests, new HeadMemory(budget.MemoryBytes), loggers.CreateLogger(LogCategories.Clients), GuardedTime.Instance);
        HttpApi.UseMiddleware(app, view, log, browsers: null, StartTokenGuard(rule, log, loggers), admission.RunAsync);
        return app.UseEndpoints(routes => HttpApi.MapRoutes(routes, view, log)).Build();
    }

    /// <summary>Returns the guard that checks tokens; null if the rule admits none.</summary>
    private AccessGuard? StartTokenGuard(AccessRule rule, AdministrationLog log, ForgivingLoggerFactory loggers)
    {
        if (rule.Administrators is not { } administrators)
            return null;
        var uses = DisposeAtStop(RespServerBuilder.CreateTokenUses(_node, administrators, loggers.CreateLogger(LogCategories.Clients)));
        // The check outlives this request, and must not keep its trace and its scopes.
        using (ExecutionContext.SuppressFlow())
            _ = Task.Run(() => uses.StartAsync(_lifetime.ApplicationStopped));
        return new AccessGuard(administrators, _node.Tenants, log, _node.Parts.Logins, uses) { GuardsAllRoutes = rule.HasPolicy };
    }

    private T DisposeAtStop<T>(T part)
        where T : IDisposable
    {
        _lifetime.ApplicationStopped.UnsafeRegister(_ => part.Dispose(), null);
        return part;
    }
}
