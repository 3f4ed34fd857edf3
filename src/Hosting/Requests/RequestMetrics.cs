using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Engine.Callbacks;
using RaftKv.Engine.State;
using UnknownTenantException = RaftKv.Hosting.Tenants.UnknownTenantException;

namespace RaftKv.Hosting.Requests;

/// <summary>
/// Measures and traces the calls of embedded tenants and the requests of clients: each has a duration and, if it is sampled, a span, with
/// the same attributes. Callers ask <see cref="MeasuresCalls"/> or <see cref="MeasuresRequests"/> first, and read no clock if the answer is
/// false. Thread-safe.
/// </summary>
internal sealed class RequestMetrics(Meter meter)
{
    private static readonly KeyValuePair<string, object?> SystemTag = new("db.system.name", "raftkv");
    private static readonly string[] Names = NamesOf(Enum.GetValues<CommandKind>());
    private static readonly AsyncLocal<bool> IsInRequest = new(), IsUntraced = new();

    private readonly Histogram<double> _calls = meter.CreateHistogram(
        "db.client.operation.duration", "s", "Duration of a call of an embedded tenant.", advice: NodeInstruments.Durations);

    private readonly Histogram<double> _requests = meter.CreateHistogram(
        "raftkv.request.duration", "s", "Duration of a request of a client, at the server.", advice: NodeInstruments.Durations);

    private readonly Counter<long> _refused = meter.CreateCounter<long>(
        "raftkv.tenant.refused", "{request}", "Calls and requests that were refused because of a quota of their tenant.");

    private readonly Counter<long> _fallbacks = meter.CreateCounter<long>(
        "raftkv.ratelimit.fallbacks", "{decision}", "Decisions that rate limiters made without an answer of the cluster.");

    private readonly ConcurrentDictionary<string, Func<long>> _connections = new();
    private bool _hasConnectionGauge;
    private long _webRequests;

    /// <inheritdoc cref="Tracing.HasListeners"/>
    public static bool IsTracing => Tracing.HasListeners;

    /// <summary>True within a method that has called <see cref="SuppressSpans"/>.</summary>
    public static bool AreSpansSuppressed => IsUntraced.Value;

    /// <summary>The name and the lag of each running subscriber.</summary>
    public ConcurrentDictionary<object, (string Name, Func<TimeSpan> Lag)> SubscriptionLags { get; } = ObserveLags(meter);

    /// <summary>Names of the tenants in the metrics.</summary>
    public BusyTenants Tenants { get; } = new();

    /// <summary>Gets the tenant and the seconds of each request and call, while a console is open; otherwise null. It does not block.</summary>
    public Action<string?, double>? LoadObserver { get; set; }

    /// <summary>True if a call that begins now goes to <see cref="LoadObserver"/>.</summary>
    public bool IsCallLoad => LoadObserver is not null && !IsInRequest.Value;

    /// <summary>Number of HTTP requests, without event streams and probes.</summary>
    public long WebRequests => Interlocked.Read(ref _webRequests);

    /// <summary>True if a listener wants the durations or spans of embedded calls.</summary>
    public bool MeasuresCalls => LoadObserver is not null || _calls.Enabled || _refused.Enabled || Tracing.HasListeners;

    /// <summary>True if a listener wants the durations or spans of clients' requests.</summary>
    public bool MeasuresRequests => LoadObserver is not null || _requests.Enabled || _refused.Enabled || Tracing.HasListeners;

    /// <summary>
    /// Number of requests of which one begins a trace, if their clients send none. 1 leaves the choice to the listener, for which each
    /// request needs an activity.
    /// </summary>
    public int RequestsPerTrace { get; set; } = 1;

    /// <summary>
    /// True if spans go to the exporter of <c>raftkv serve</c>, which never blocks. A shard's thread may call <see cref="StartRequest"/> only then.
    /// </summary>
    public bool HasOwnExporter { get; set; }

    /// <summary>Keeps the calls of the calling async method out of the load, because they serve a request that counts by itself.</summary>
    public static void EnterRequest() => IsInRequest.Value = true;

    /// <summary>Gives the calls of the calling async method no spans, because the library repeats them while the application is idle.</summary>
    public static void SuppressSpans() => IsUntraced.Value = true;

    /// <summary>Undoes <see cref="SuppressSpans"/> for the calling async method, which runs the application's code.</summary>
    public static void ResumeSpans() => IsUntraced.Value = false;

    /// <summary>Starts the span of an embedded call, below the caller's current one; null if it is not sampled.</summary>
    public Activity? StartCall(CommandKind operation, long startedAt) =>
        IsTracing && !AreSpansSuppressed && (RequestsPerTrace == 1 || Activity.Current is not null)
            ? Start(Names[(int)operation], ActivityKind.Client, startedAt, default)
            : null;

    /// <summary>
    /// Starts the span of a client's request that began at a timestamp of <see cref="Stopwatch"/>; null if it is not sampled. It is below
    /// the client's span, if the client has sent one.
    /// </summary>
    public Activity? StartRequest(string operation, long startedAt, in ActivityContext caller = default) =>
        RequestsPerTrace == 1 || caller != default || Random.Shared.Next(RequestsPerTrace) == 0
            ? Start(operation, ActivityKind.Server, startedAt, caller)
            : null;

    public void CountWebRequest() => Interlocked.Increment(ref _webRequests);

    /// <summary>Reports the open connections of a protocol. The instrument exists only in a node with a port for clients.</summary>
    public void ObserveConnections(string protocol, Func<long> count)
    {
        _connections[protocol] = count;
        if (Interlocked.Exchange(ref _hasConnectionGauge, true))
            return;
        _requests.Meter.CreateObservableGauge(
            "raftkv.connections",
            () => _connections.Select(p => new Measurement<long>(p.Value(), new KeyValuePair<string, object?>("network.protocol.name", p.Key))),
            "{connection}", "Open connections of clients.");
    }

    public void CountFallback(string? tenant)
    {
        if (_fallbacks.Enabled)
            _fallbacks.Add(1, TagOfTenant(tenant));
    }

    /// <summary>Records a call of an embedded tenant, with the exception for its caller; null for a success.</summary>
    public void RecordCall(string tenant, CommandKind operation, TimeSpan duration, Exception? failure, Activity? span)
    {
        var name = TagOfTenant(failure is UnknownTenantException ? null : tenant);
        if (span is not null)
        {
            // OpenTelemetry names the call of a database by operation and target, if there are few targets.
            if (span.IsAllDataRequested && name.Value is not BusyTenants.Other)
                span.DisplayName = $"{span.OperationName} {tenant}";
            // The caller may read the result long after the end of the call.
            span.SetEndTime(span.StartTimeUtc + duration);
            End(span, failure is UnknownTenantException ? null : tenant, Names[(int)operation], failure?.GetType().FullName);
        }

        var kind = new KeyValuePair<string, object?>("db.operation.name", Names[(int)operation]);
        if (failure is null)
            _calls.Record(duration.TotalSeconds, SystemTag, name, kind);
        else
            // Released alert rules match the name without its namespace.
            _calls.Record(duration.TotalSeconds, new TagList { SystemTag, name, kind, { "error.type", failure.GetType().Name } });
        if (failure is QuotaExceededException)
            _refused.Add(1, name);
    }

    /// <summary>
    /// Records a request of a client that began at a timestamp of <see cref="Stopwatch"/>. The tenant is null or exists, and the error is
    /// null or one of a few words.
    /// </summary>
    /// <remarks>With <paramref name="isClientError"/>, the metric has the error and the span does not.</remarks>
    public void RecordRequest(string? tenant, string operation, long startedAt, string? error, Activity? span = null, bool isClientError = false)
    {
        if (span is not null)
            End(span, tenant, operation, isClientError ? null : error);
        var seconds = Stopwatch.GetElapsedTime(startedAt).TotalSeconds;
        LoadObserver?.Invoke(tenant, seconds);
        var name = TagOfTenant(tenant);
        var kind = new KeyValuePair<string, object?>("db.operation.name", operation);
        if (error is null)
            _requests.Record(seconds, name, kind);
        else
            _requests.Record(seconds, name, kind, new("error.type", error));
    }

    /// <summary>Like <see cref="RecordRequest"/>, for a shard's thread: another thread calls the listeners.</summary>
    public void PostRequest(string? tenant, string operation, long startedAt, string? error, bool isRefused, Activity? span)
    {
        if (span is not null)
            PostEnd(span.SetEndTime(DateTime.UtcNow), tenant, operation, error);
        var seconds = Stopwatch.GetElapsedTime(startedAt).TotalSeconds;
        LoadObserver?.Invoke(tenant, seconds);
        var name = TagOfTenant(tenant);
        ListenerQueue.Record(_requests, seconds, name, new("db.operation.name", operation), error is null ? default : new("error.type", error));
        if (isRefused)
            ListenerQueue.Increment(_refused, name);
    }

    private static ConcurrentDictionary<object, (string Name, Func<TimeSpan> Lag)> ObserveLags(Meter meter)
    {
        var lags = new ConcurrentDictionary<object, (string Name, Func<TimeSpan> Lag)>();
        meter.CreateObservableGauge(
            "raftkv.subscription.lag",
            () => lags.Values.GroupBy(each => each.Name, each => (long)each.Lag().TotalSeconds)
                .Select(same => new Measurement<long>(same.Max(), new KeyValuePair<string, object?>("raftkv.subscription", same.Key))),
            "s", "Age of the oldest change that this instance has yet to deliver to the subscription's receiver, in any tenant.");
        return lags;
    }

    private static void PostEnd(Activity span, string? tenant, string operation, string? error) =>
        ListenerQueue.Post(() => End(span, tenant, operation, error));

    private static Activity? Start(string operation, ActivityKind kind, long startedAt, in ActivityContext parent)
    {
        var span = Tracing.HasListeners ? Tracing.Start(operation, kind, parent) : null;
        return span is { IsAllDataRequested: true } ? span.SetStartTime(span.StartTimeUtc - Stopwatch.GetElapsedTime(startedAt)) : span;
    }

    private static void End(Activity span, string? tenant, string operation, string? error)
    {
        if (span.IsAllDataRequested)
            span.SetTag(SystemTag.Key, SystemTag.Value).SetTag("db.operation.name", operation).SetTag("db.namespace", tenant);
        Tracing.End(span, error);
    }

    private KeyValuePair<string, object?> TagOfTenant(string? tenant) =>
        new("db.namespace", tenant is null ? BusyTenants.Other : Tenants.NameOf(tenant));

    private static string[] NamesOf(CommandKind[] kinds)
    {
        var names = new string[byte.MaxValue + 1];
        foreach (var kind in kinds)
            names[(int)kind] = kind.ToString();
        return names;
    }
}
