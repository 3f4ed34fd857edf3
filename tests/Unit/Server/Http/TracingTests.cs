using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Routing.Patterns;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Spans of calls and requests, from the client to the leader.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class TracingTests
{
    [Fact]
    public async Task A_write_has_a_span_at_its_caller_and_one_at_the_leader()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Runtime.Views.All(v => v.FeatureLevel == FeatureLevel.Current)));
        var group = cluster[0].DefaultTenant.Client.RouteOf("secret"u8).Group;
        var follower = cluster.Nodes.First(n => n!.Runtime.Views[(int)group] is { HasReplica: true, Leader: not 0 } view
            && view.Leader != (ulong)n.Options.Members.ToList().FindIndex(m => m.Name == n.Name) + 1)!;

        using var trace = new SpanRecorder();
        var put = follower.DefaultTenant.PutAsync("secret", "value");
        Assert.Same(trace.Root, Activity.Current);
        await put;
        Assert.Same(trace.Root, Activity.Current);
        var spans = trace.Ended.OrderBy(s => s.Kind).ToList();
        Assert.Equal(["replicate", "Put"], spans.Select(s => s.OperationName));
        Assert.Equal((trace.Root.SpanId, ActivityKind.Client), (spans[1].ParentSpanId, spans[1].Kind));
        Assert.Equal((spans[1].SpanId, true), (spans[0].ParentSpanId, spans[0].HasRemoteParent));
        Assert.Equal([new("db.system.name", "raftkv"), new("db.operation.name", "Put"), new("db.namespace", "default")], spans[1].TagObjects);
        Assert.Contains("acknowledged", spans[0].Events.Select(e => e.Name));

        // A read has no second span, and a failure its kind.
        await follower.DefaultTenant.GetAsync("secret");
        await Assert.ThrowsAsync<WrongValueException>(() => follower.DefaultTenant.IncrementAsync("secret").AsTask());
        Assert.Equal(["Get", "Increment", "replicate"], trace.Ended.Skip(2).Select(s => s.OperationName).Order(StringComparer.Ordinal));
        var failed = trace.Ended.Single(s => s.OperationName == "Increment");
        Assert.Equal((ActivityStatusCode.Error, "RaftKv.Hosting.WrongValueException"), (failed.Status, failed.GetTagItem("error.type")));
        Assert.Equal("Increment default", failed.DisplayName);
    }

    /// <summary>The semantic conventions of OpenTelemetry for HTTP: at a server, 4xx is no error. Status 0 stands for an exception.</summary>
    [Theory]
    [InlineData(404, 404, null)]
    [InlineData(409, 409, null)]
    [InlineData(429, 429, null)]
    [InlineData(503, 503, "503")]
    [InlineData(0, 500, "500")]
    public async Task Only_a_failure_of_the_node_is_an_error_of_an_HTTP_span(int answer, int status, string? error)
    {
        using var meter = new Meter("test");
        using var trace = new SpanRecorder();
        var context = new DefaultHttpContext { Request = { Path = "/v1/cluster", Headers = { TraceParent = trace.Root.Id } } };
        var failure = await Record.ExceptionAsync(() => new RequestTimer(new RequestMetrics(meter)).RunAsync(context, request =>
        {
            request.Response.StatusCode = answer != 0 ? answer : throw new InvalidOperationException("planted by the test");
            return Task.CompletedTask;
        }));
        Assert.Equal(answer == 0, failure is InvalidOperationException);
        var span = Assert.Single(trace.Ended);
        Assert.Equal((error is null ? ActivityStatusCode.Unset : ActivityStatusCode.Error, error), (span.Status, span.GetTagItem("error.type")));
        Assert.Equal(status, span.GetTagItem("http.response.status_code"));
    }

    [Fact]
    public async Task A_request_whose_client_leaves_before_the_answer_is_no_success_and_names_no_invented_tenant()
    {
        using var meter = new Meter("test");
        using var trace = new SpanRecorder();
        var (metrics, context) = (new RequestMetrics(meter), RequestOfTenant("GET", "invented", trace));
        context.RequestAborted = new CancellationToken(canceled: true);
        await new RequestTimer(metrics).RunAsync(
            context, request => ApiResponse.WriteAsync(request, () => throw new OperationCanceledException(request.RequestAborted)));
        Assert.Equal(StatusCodes.Status499ClientClosedRequest, Assert.Single(trace.Ended).GetTagItem("http.response.status_code"));
        Assert.False(metrics.Tenants.Contains("invented"));
    }

    [Fact]
    public async Task All_spellings_of_an_HTTP_method_are_one_operation()
    {
        using var meter = new Meter("test");
        using var trace = new SpanRecorder();
        await new RequestTimer(new RequestMetrics(meter)).RunAsync(RequestOfTenant("dElEtE", "carts", trace), _ => Task.CompletedTask);
        Assert.Equal("DELETE /v1/tenants/{name}", Assert.Single(trace.Ended).OperationName);
    }

    [Fact]
    public async Task Requests_of_clients_have_spans_and_HTTP_continues_the_trace_of_the_client()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        await node.Tenants.CreateAsync("traced");
        var token = await node.Tenants.CreateTokenAsync("traced");
        var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
        {
            Metrics = node.Metrics.Requests, RoutesOf = node.RoutesOf,
        };
        var view = new NodeView(node.Describe, node.DescribeReadiness, node.SkipEntryAsync, node.Tenants) { Metrics = node.Metrics };
        await using var app = ServerHost.Build(new RespServer(context), view, new(IPAddress.Loopback, 0), new(IPAddress.Loopback, 0));
        await app.StartAsync();

        using var trace = new SpanRecorder(alsoNamed: "append");
        // The client sends the current activity as traceparent.
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Last()) };
        using var value = new StringContent("value");
        using var answer = await http.PutAsync(new Uri("/v1/tenants/traced/keys/secret", UriKind.Relative), value);
        Assert.Equal(HttpStatusCode.NoContent, answer.StatusCode);
        await Wait.UntilAsync(() => trace.Ended.Count == 3);
        var spans = trace.Ended.OrderBy(s => s.OperationName != "replicate").ToList();
        var (leader, call, request) = (spans[0], spans[1], spans[2]);
        Assert.Equal("PUT /v1/tenants/{name}/keys/{**key}", request.OperationName);
        Assert.Equal((ActivityKind.Server, true), (request.Kind, request.HasRemoteParent));
        Assert.Equal((request.SpanId, call.SpanId), (call.ParentSpanId, leader.ParentSpanId));

        using var redis = new TcpClient();
        await redis.ConnectAsync(IPAddress.Loopback, new Uri(app.Urls.First()).Port);
        await redis.GetStream().WriteAsync(System.Text.Encoding.UTF8.GetBytes($"AUTH traced {token}\r\nAPPEND secret more\r\nAPPEND secret\r\n"));
        using var replies = new StreamReader(redis.GetStream());
        for (var i = 0; i < 3; i++)
            await replies.ReadLineAsync();
        await Wait.UntilAsync(() => Appends().Count == 2);
        Assert.Equal([null, "ERR"], Appends().Select(s => s.GetTagItem("error.type")));
        Assert.Equal(default, Appends()[0].ParentSpanId);
        await app.StopAsync();

        List<Activity> Appends() =>
            [.. trace.Ended.Where(s => s.OperationName == "append" && s.GetTagItem("db.namespace") is "traced")];
    }

    private static DefaultHttpContext RequestOfTenant(string method, string tenant, SpanRecorder trace)
    {
        var context = new DefaultHttpContext
        {
            Request = { Method = method, Path = $"/v1/tenants/{tenant}", Headers = { TraceParent = trace.Root.Id } },
        };
        context.Request.RouteValues["name"] = tenant;
        context.SetEndpoint(new RouteEndpoint(_ => Task.CompletedTask, RoutePatternFactory.Parse("/v1/tenants/{name}"), 0, null, null));
        return context;
    }
}
