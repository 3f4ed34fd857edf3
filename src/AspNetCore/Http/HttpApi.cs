using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Audit;

namespace RaftKv.AspNetCore.Http;

/// <summary>All HTTP routes. Handlers do not block.</summary>
internal static class HttpApi
{
    /// <summary>Routes for GET also answer HEAD; Kestrel omits the body.</summary>
    private static readonly string[] Methods = [HttpMethods.Get, HttpMethods.Head];

    /// <summary>Serves the routes in a host that has no others.</summary>
    public static void Map(WebApplication app, NodeView node, AdministrationLog log, LoginLimiter logins, TokenUses uses)
    {
        UseMiddleware(app, node, log, new BrowserGuard(node.Web, node.Administrators is not null),
            node.Administrators is { } administrators ? new AccessGuard(administrators, node.Tenants, log, logins, uses) : null,
            RequestAdmission.RunOnConnectionAsync);
        MapRoutes(app, node, log);
    }

    /// <summary>Adds routing and the steps before the handlers. A guard is null if the caller makes its check, or needs none.</summary>
    public static void UseMiddleware(IApplicationBuilder app, NodeView node, AdministrationLog log, BrowserGuard? browsers, AccessGuard? tokens,
        Func<HttpContext, RequestDelegate, Task> admission)
    {
        app.Use(PathGuard.RunAsync);
        app.Use(NameInQuery.RunAsync);
        app.UseRouting();
        app.Use(static async (context, next) =>
        {
            ConnectionWait.SetWaitsForNode(context);
            await next(context);
            ConnectionWait.SetWaitsForClient(context);
        });
        if (node.Metrics is { } metrics)
            app.Use(new RequestTimer(metrics.Requests).RunAsync);
        app.UseWhen(context => Problem.IsRequested(context.Request), failing => failing.UseExceptionHandler(new ExceptionHandlerOptions
        {
            ExceptionHandler = static context =>
                new Problem(ProblemCode.InternalError, "the node failed to answer; its log has the reason").WriteAsync(context),
        }));
        if (browsers is not null)
            app.Use(browsers.RunAsync);
        if (tokens is not null)
            app.Use(tokens.RunAsync);
        app.Use(admission);
        app.Use(new ActionLog(log, node.Tenants, node.Describe).RunAsync);
        app.Use(IgnoredInput.RunAsync);
        if (node.Tenants is { } tenants)
            app.Use((context, next) => OutcomeApi.AddReceiptAsync(context, next, tenants.Parts.Receipts));
        // Answers requests without a handler for the path or the method.
        app.UseStatusCodePages(answered => DescribeStatus(answered.HttpContext).WriteAsync(answered.HttpContext));
    }

    public static void MapRoutes(IEndpointRouteBuilder app, NodeView node, AdministrationLog log)
    {
        if (node.Metrics is { } metrics)
            MetricsApi.Map(app, metrics);
        app.MapMethods("/v1/cluster", Methods,
            (HttpContext context) => HttpBody.WriteAsync(context, StatusCodes.Status200OK, HttpBody.Json, ClusterJson.Serialize(node.Describe())))
            .WithMetadata(new RouteRights(RouteAccess.Administrator) { IsForDiagnosis = true })
            .WithMetadata(new RouteDescription("getCluster", "Returns nodes, groups and leaders, as this node sees them.",
                typeof(ClusterDescription)));
        app.MapPost("/v1/groups/{id}/skip", (HttpContext context, string id) => SkipAsync(context, node, id))
            .WithMetadata(new RouteDescription("skipEntry", "Skips an entry that a defect keeps from being applied.")
            {
                Answers = [new(StatusCodes.Status200OK, MediaType: HttpBody.Text)],
                Parameters = [new("index", typeof(ulong), "Index of the entry.") { IsRequired = true }],
            });
        if (node.Tenants is { } tenants)
        {
            TenantApi.Map(app, tenants);
            TokenApi.Map(app, tenants);
            MoveApi.Map(app, tenants);
            ImportApi.Map(app, tenants);
            QueueApi.MapForAllTenants(app, tenants);
            ConsoleApi.Map(app, tenants.Parts, GuardedTime.Instance);
            var keys = app.MapGroup("").WithMetadata(new RouteRights(RouteAccess.WriteTenant));
            var (data, locks) = (OutcomeApi.WithReceipts(keys), OutcomeApi.WithReceipts(keys, shouldAwaitKey: false));
            KeyApi.Map(data, tenants);
            RangeApi.Map(data, tenants);
            PrefixApi.Map(keys, tenants);
            IndexApi.Map(keys, tenants);
            ElementApi.Map(keys, tenants);
            QueueApi.Map(data, tenants);
            LockApi.Map(locks, tenants);
            GuardApi.Map(data, tenants);
            LeaseApi.Map(locks, tenants);
            TransactionApi.Map(data, tenants);
            OutcomeApi.Map(keys, tenants);
            WatchApi.Map(keys, tenants);
            TenantCookie.Map(keys, tenants);
        }

        OpenApiDocument.Map(app);
        new ConsolePage(node).Map(app);
        new LiveFeed(node, GuardedTime.Instance).Map(app);
        if (node.Members is { } members)
            NodeApi.Map(app, members);
        if (node.Groups is { } groups)
            GroupApi.Map(app, groups);
        if (node.Transactions is { } transactions)
            TransactionsApi.Map(app, transactions);
        if (node.Failovers is { } failovers)
            FailoverApi.Map(app, failovers);
        if (node.Restore is { } restore)
            new RestoreApi(restore).Map(app);
        if (node.Encryption is { } encryption)
            EncryptionApi.Map(app, encryption);
        if (node.Backups is { } backups)
            BackupApi.Map(app, backups);
        if (log.Trail is { } trail)
            AuditApi.Map(app, trail, GuardedTime.Instance);
        app.MapMethods("/healthz", Methods,
            (HttpContext context) => HttpBody.WriteAsync(context, StatusCodes.Status200OK, HttpBody.Text, "ok\n"u8.ToArray()))
            .WithMetadata(new RouteDescription("getHealth", "Answers while the process runs.")
            {
                Answers = [new(StatusCodes.Status200OK, MediaType: HttpBody.Text)],
            });
        app.MapMethods("/readyz", Methods, (HttpContext context) => AnswerProbe(context, node.Readiness(), static r => r.Ready))
            .WithMetadata(DescribeProbe("getReadiness", "Returns whether the node is ready."));
        app.MapMethods("/servingz", Methods, (HttpContext context) => AnswerProbe(context, node.Readiness(), static r => r.IsServing))
            .WithMetadata(DescribeProbe("getServing", "Returns whether a load balancer should send requests to the node."));
    }

    private static RouteDescription DescribeProbe(string name, string summary) => new(name, summary)
    {
        Answers =
        [
            new(StatusCodes.Status200OK, typeof(ReadinessDescription)),
            new(StatusCodes.Status503ServiceUnavailable, typeof(ReadinessDescription)),
        ],
    };

    private static Task AnswerProbe(HttpContext context, ReadinessDescription readiness, Func<ReadinessDescription, bool> passes) =>
        HttpBody.WriteAsync(context, passes(readiness) ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable, HttpBody.Json,
            ClusterJson.Serialize(readiness));

    /// <summary>
    /// POST /v1/groups/{id}/skip?index=I: 200 if the entry was skipped, 409 if the group is not halted at this entry,
    /// 400 for an invalid number, 503 if no leader answers.
    /// </summary>
    private static async Task SkipAsync(HttpContext context, NodeView node, string id)
    {
        if (!uint.TryParse(id, out var group) || !ulong.TryParse(context.Request.Query["index"], out var index) || index == 0)
        {
            await new Problem(ProblemCode.InvalidRequest,
                "the path must contain the number of a group, and the parameter 'index' must be 1 or more").WriteAsync(context);
            return;
        }

        try
        {
            if (await node.SkipEntry(group, index, context.RequestAborted))
                await HttpBody.WriteText(context, StatusCodes.Status200OK, $"group {group} skipped entry {index}");
            else
                await new Problem(ProblemCode.ChangeNotPossible,
                    $"a replica of group {group} is not halted at entry {index}; nothing was changed").WriteAsync(context);
        }
        catch (RaftKvException e)
        {
            await (Problem.Of(e) with { Status = StatusCodes.Status503ServiceUnavailable }).WriteAsync(context);
        }
    }

    private static Problem DescribeStatus(HttpContext context) => context.Response.StatusCode switch
    {
        StatusCodes.Status404NotFound => new(ProblemCode.UnknownPath, "the path is unknown"),
        StatusCodes.Status405MethodNotAllowed => new(ProblemCode.MethodNotAllowed,
            $"the path does not support {context.Request.Method}; allowed methods: {context.Response.Headers.Allow}"),
        var status => new(ProblemCode.InvalidRequest, $"the request failed with status {status}") { Status = status },
    };

    /// <summary>Answers a request to a removed node, and ends the connection, so that the client's next one goes to another node.</summary>
    public static Task AnswerAsRemoved(HttpContext context, ReadinessDescription readiness)
    {
        context.Response.Headers.Connection = "close";
        return AnswerWithoutNode(context, readiness, "this node was removed from the cluster: use another one", UnavailableCause.Stopping);
    }

    /// <summary>Answers a request to a node whose start waits. Another server takes over the port, so the connection ends.</summary>
    public static Task AnswerAsStarting(HttpContext context, ReadinessDescription readiness)
    {
        context.Response.Headers.Connection = "close";
        var reason = readiness.Reason ?? "this node opens its ports";
        return AnswerWithoutNode(context, readiness with { Ready = false, Reason = reason }, reason, UnavailableCause.Maintenance);
    }

    /// <summary>Answers the probes of a node that does not run, and refuses other requests with a reason.</summary>
    public static Task AnswerWithoutNode(HttpContext context, ReadinessDescription readiness, string reason, UnavailableCause cause) =>
        context.Request.Path == "/healthz" ? HttpBody.WriteText(context, StatusCodes.Status200OK, "ok")
            : RouteRights.IsPublic(context.Request.Path) ? AnswerProbe(context, readiness, static _ => false)
            : new Problem(ProblemCode.Unavailable, reason) { Cause = cause }.WriteAsync(context);
}
