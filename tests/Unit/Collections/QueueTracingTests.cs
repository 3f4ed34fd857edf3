using System.Diagnostics;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Jobs;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>The listener samples every span of this test's simulation, which has one thread, and none of other tests.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueTracingTests : IAsyncLifetime, IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Activity> _spans = [];
    private readonly ActivityListener _listener;
    private ActivitySamplingResult _sampling = ActivitySamplingResult.AllDataAndRecorded;
    private string? _ignoredSource;
    private JobHosts _hosts = null!;

    public QueueTracingTests()
    {
        var thread = Thread.CurrentThread;
        _listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name is "RaftKv" or "RaftKv.Queues",
            Sample = (ref options) =>
                Thread.CurrentThread == thread && options.Source.Name != _ignoredSource ? _sampling : ActivitySamplingResult.None,
            ActivityStarted = span =>
            {
                if (Thread.CurrentThread == thread)
                    _spans.Add(span);
            },
        };
        ActivitySource.AddActivityListener(_listener);
    }

    private Tenant Tenant => _hosts.Cluster.Api().Tenant;

    private TenantQueue<string> Queue => Tenant.Queue("orders", new QueueOptions { MaxAttempts = 2 });

    public async Task InitializeAsync() => _hosts = await JobHosts.CreateAsync();

    public async Task DisposeAsync() => await _hosts.DisposeAsync();

    public void Dispose()
    {
        _listener.Dispose();
        _stop.Dispose();
    }

    [ApiTheory]
    [InlineData("send", false)]
    [InlineData("create", false)]
    [InlineData("send", true)]
    public async Task The_trace_of_a_request_continues_in_the_handler(string operation, bool isPool)
    {
        var workers = isPool
            ? _hosts.Cluster.Api().Tenants.ProcessAsync("orders", (_, _, stop) => HandleAsync(stop), null, _stop.Token)
            : Queue.ProcessAsync((_, stop) => HandleAsync(stop), 1, _stop.Token);
        await Tenant.GetAsync("ready");
        _spans.Clear();
        var request = await InRequestAsync(() => operation == "send"
            ? Queue.EnqueueAsync("m").AsTask() : Tenant.TransactAsync(tx => Queue.In(tx).EnqueueAsync("m").AsTask()));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(3), default);
        await _stop.CancelAsync();
        await workers;

        var (send, process) = (Find($"{operation} orders"), Find("process orders"));
        Assert.Equal((ActivityKind.Producer, request.SpanId), (send.Kind, send.ParentSpanId));
        Assert.Equal((ActivityKind.Consumer, send.SpanId, "shop=7"), (process.Kind, process.ParentSpanId, process.TraceStateString));
        Assert.Equal(send.SpanId, Assert.Single(process.Links).Context.SpanId);
        Assert.Equal(
            ("raftkv", "process", "process", "orders"),
            (Tag("system"), Tag("operation.name"), Tag("operation.type"), Tag("destination.name")));
        Assert.Equal((process.SpanId, process.SpanId), (Find("Put").ParentSpanId, Find("complete orders").ParentSpanId));
        Assert.All(_spans, span => Assert.Equal(request.TraceId, span.TraceId));

        Task HandleAsync(CancellationToken stop) => Tenant.PutAsync("shipped", "1", cancellationToken: stop).AsTask();

        string? Tag(string name) => process.GetTagItem($"messaging.{name}") as string;
    }

    [ApiFact]
    public async Task Each_attempt_is_a_span_of_the_trace_also_after_the_dead_letters()
    {
        await Tenant.GetAsync("ready");
        var request = await InRequestAsync(() => Queue.EnqueueAsync("m", new() { Delay = TimeSpan.FromSeconds(1) }).AsTask());
        var attempts = 0;
        var workers = Queue.ProcessAsync((_, _) => ++attempts < 3 ? throw new TimeoutException("secret") : Task.CompletedTask, 1, _stop.Token);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);
        Assert.Equal(1, await Queue.RetryDeadLettersAsync());
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(1), default);
        await _stop.CancelAsync();
        await workers;
        Assert.Equal(
            ["send ", "process System.TimeoutException", "retry ", "process System.TimeoutException", "dead_letter ", "process ", "complete "],
            _spans.Where(span => span.TraceId == request.TraceId && span.GetTagItem("messaging.system") is not null)
                .Select(span => $"{span.GetTagItem("messaging.operation.name")} {span.GetTagItem("error.type")}{span.StatusDescription}"));
    }

    [Fact]
    public async Task A_message_without_a_context_does_not_join_the_request_that_has_started_the_workers()
    {
        var workers = Task.CompletedTask;
        var request = await InRequestAsync(() => Task.FromResult(workers = Queue.ProcessAsync((_, _) => Task.CompletedTask, 1, _stop.Token)));
        await Queue.EnqueueAsync("m", new() { Id = "own" });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(1), default);
        await _stop.CancelAsync();
        await workers;
        Assert.NotEqual(request.TraceId, Find("process orders").TraceId);
    }

    [Fact]
    public async Task An_attempt_that_cannot_read_its_value_is_a_failed_span_of_the_trace()
    {
        await Tenant.GetAsync("ready");
        var request = await InRequestAsync(() => Queue.EnqueueAsync("no number").AsTask());
        var numbers = JsonSerializerOptions.Web.GetTypeInfo<int>();
        Assert.Null(await Tenant.Queue("orders", numbers, new QueueOptions { MaxAttempts = 1 }).TryDequeueAsync());
        var process = Find("process orders");
        Assert.Equal((request.TraceId, ActivityStatusCode.Error), (process.TraceId, process.Status));
        Assert.Equal(process.SpanId, Find("dead_letter orders").ParentSpanId);
    }

    [ApiFact]
    public async Task The_context_changes_neither_the_stored_value_nor_the_id_of_the_application()
    {
        await Tenant.GetAsync("ready");
        await InRequestAsync(async () =>
        {
            await Queue.EnqueueAsync("plain");
            Assert.True(await Queue.EnqueueAsync("named", new() { Id = "own" }));
            Assert.False(await Queue.EnqueueAsync("named again", new() { Id = "own" }));
        });
        var (stored, _) = await Queue.Stored.BrowseAsync(null, 10, 100, default);
        Assert.Equal(["plain", "named"], stored.Select(message => Encoding.UTF8.GetString(message.Value)));
        Assert.Equal([null, "own"], await Queue.PeekAsync().Select(message => message.EnqueueId).ToListAsync());

        var (plain, named) = (await Queue.DequeueAsync(), (await Queue.TryDequeueAsync())!);
        var send = _spans.First(span => span.OperationName == "send orders");
        Assert.Equal((null, send.SpanId, "own", default), (plain.EnqueueId, plain.TraceContext.SpanId, named.EnqueueId, named.TraceContext));
        Assert.Equal([1, 0], _spans.Where(span => span.OperationName == "receive orders").Select(span => span.Links.Count()));
    }

    [ApiFact]
    public async Task An_application_that_traces_only_its_calls_stores_no_context_and_gets_no_spans_of_messages()
    {
        _ignoredSource = "RaftKv.Queues";
        var tenant = await _hosts.Cluster.Api().Tenants.CreateAsync("full", new TenantSettings { MaxKeys = 1 });
        var queue = tenant.Queue("q");
        await InRequestAsync(async () =>
        {
            await queue.EnqueueAsync("a");
            await tenant.TransactAsync(tx => queue.In(tx).EnqueueAsync("b").AsTask());
        });
        Assert.Equal([0, 0], (await queue.Stored.BrowseAsync(null, 10, 0, default)).Messages.Select(message => message.State.Id.Length));
        await InRequestAsync(async () => await (await queue.DequeueAsync()).CompleteAsync());
        Assert.NotEmpty(_spans);
        Assert.All(_spans, span => Assert.Null(span.GetTagItem("messaging.system")));
    }

    [Fact]
    public async Task A_message_outside_a_sampled_trace_stores_no_context()
    {
        _sampling = ActivitySamplingResult.PropagationData;
        await Queue.EnqueueAsync("m");
        Assert.Empty(Assert.Single((await Queue.Stored.BrowseAsync(null, 10, 0, default)).Messages).State.Id.ToArray());
    }

    [Theory]
    [InlineData(5, false)]
    [InlineData(6, true)]
    public async Task A_cluster_that_can_have_nodes_of_the_last_release_stores_no_context(int level, bool hasContext)
    {
        using var group = new MemoryExecutor { FeatureLevel = level, Time = 1_700_000_000_000 };
        var queue = new Tenant(group, new FixedRoute(PartitionRoute.Default), CommandLimits.Default, Wait.Patience).Queue("q");
        await queue.EnqueueAsync("m");
        Assert.Equal(hasContext, !Assert.Single((await queue.Stored.BrowseAsync(null, 10, 0, default)).Messages).State.Id.IsEmpty);
    }

    [ApiFact]
    public async Task Idle_workers_schedules_and_held_messages_make_no_spans()
    {
        await Tenant.Queue("paused").PauseAsync();
        foreach (var name in new[] { "paused", "held" })
            await Tenant.Queue(name).EnqueueAsync("m");
        await using var held = await Tenant.Queue("held").DequeueAsync();
        _spans.Clear();

        for (var instance = 0; instance < 2; instance++)
            await _hosts.StartAsync(services => services.AddRaftKvSchedule("leap", "0 0 29 2 *", "UTC", (_, _, _) => Task.CompletedTask));
        Task[] workers =
        [
            Queue.ProcessAsync((_, _) => Task.CompletedTask, 2, _stop.Token),
            Tenant.Queue("paused").ProcessAsync((_, _) => Task.CompletedTask, 1, _stop.Token),
            _hosts.Cluster.Api().Tenants.ProcessAsync("paused", (_, _, _) => Task.CompletedTask, null, _stop.Token),
        ];
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(65), default);
        Assert.Null(await Queue.TryDequeueAsync());
        Assert.Empty(_spans.Select(span => span.OperationName));
        await _stop.CancelAsync();
        await Task.WhenAll(workers);
    }

    /// <summary>A client with the token of one tenant reads the definitions at intervals, also those of Identity's users and roles.</summary>
    [Fact]
    public async Task An_idle_client_with_a_declared_record_set_makes_no_spans()
    {
        var tenants = _hosts.Cluster.Api().Tenants;
        await tenants.CreateAsync("own");
        var token = await tenants.CreateTokenAsync("own");
        var client = _hosts.Cluster.CreateClient(o => (o.Tenant, o.Token) = ("own", token));
        using var declared = client.Tenants.DeclareRecords("user/", Web.TestUser.Json, set => set.Index("email", user => user.Email));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        _spans.Clear();
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(20), default);
        Assert.Empty(_spans.Select(span => span.OperationName));
    }

    private static async Task<Activity> InRequestAsync(Func<Task> work)
    {
        using var request = new Activity("request") { ActivityTraceFlags = ActivityTraceFlags.Recorded, TraceStateString = "shop=7" }.Start();
        await work();
        return request;
    }

    private Activity Find(string name) => Assert.Single(_spans, span => span.OperationName == name);
}
