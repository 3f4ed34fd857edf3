using System.Collections.Concurrent;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using RaftKv.AspNetCore;
using RaftKv.Hosting;
using RaftKv.Testing;

namespace RaftKv.Tests.Unit.Web;

/// <summary>A web application with RaftKv's problem details. It gets its requests without a socket, so it runs in a simulation.</summary>
internal sealed class MemoryService : IAsyncDisposable
{
    private readonly Server _server = new();
    private readonly WebApplication _app;
    private readonly List<AsyncServiceScope> _scopes = [];

    private MemoryService(Action<IServiceCollection> addStore, Action<IServiceCollection> configure)
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.Logging.SetMinimumLevel(LogLevel.Debug).AddProvider(new Recorder(Log));
        configure(builder.Services.AddSingleton<IServer>(_server).AddRouting());
        addStore(builder.Services.AddRaftKvProblemDetails());
        _app = builder.Build();
        _app.UseExceptionHandler();
    }

    /// <summary>Level and text of each event, with the message of its exception.</summary>
    public ConcurrentQueue<string> Log { get; } = [];

    public static Task<MemoryService> StartAsync(TestNode node, Action<IServiceCollection> configure, Action<WebApplication>? map = null) =>
        new MemoryService(services => services.AddApi(node), configure).StartAsync(map);

    public static Task<MemoryService> StartAsync(RaftKvClient client, Action<IServiceCollection> configure, Action<WebApplication> map) =>
        new MemoryService(services => services.AddRaftKvClient(client), configure).StartAsync(map);

    /// <summary>Returns a service of a new scope.</summary>
    public T Get<T>()
        where T : notnull
    {
        _scopes.Add(_app.Services.CreateAsyncScope());
        return _scopes[^1].ServiceProvider.GetRequiredService<T>();
    }

    /// <summary>Returns a service of a new scope of a tenant.</summary>
    public T Get<T>(string tenant)
        where T : notnull
    {
        _scopes.Add(_app.Services.CreateTenantScope(tenant));
        return _scopes[^1].ServiceProvider.GetRequiredService<T>();
    }

    /// <summary>Sends a POST, or a GET if there is no body.</summary>
    public async Task<Answer> SendAsync(string target, object? body = null, params (string Name, string Value)[] headers)
    {
        using var input = new MemoryStream(body is null ? [] : JsonSerializer.SerializeToUtf8Bytes(body));
        using var output = new MemoryStream();
        var http = new DefaultHttpContext();
        var (request, url) = (http.Request, new Uri($"http://localhost{target}"));
        (request.Method, request.Scheme, request.Host) = (body is null ? "GET" : "POST", url.Scheme, new(url.Host));
        (request.Path, request.QueryString, request.Body, request.ContentType) = (url.AbsolutePath, new(url.Query), input, "application/json");
        foreach (var (name, value) in headers)
            request.Headers[name] = value;
        http.Features.Set<IHttpRequestBodyDetectionFeature>(new BodyDetection(body is not null));
        http.Features.Set<IHttpResponseBodyFeature>(new StreamResponseBodyFeature(output));
        await _server.Process(http.Features);
        await http.Response.CompleteAsync();
        return new(http.Response.StatusCode, http.Response.Headers, Encoding.UTF8.GetString(output.ToArray()));
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var scope in _scopes)
            await scope.DisposeAsync();
        await _app.StopAsync();
        await _app.DisposeAsync();
    }

    internal sealed record Answer(int Status, IHeaderDictionary Headers, string Body)
    {
        public string? this[string member] => JsonNode.Parse(Body)![member]?.ToString();
    }

    private async Task<MemoryService> StartAsync(Action<WebApplication>? map)
    {
        map?.Invoke(_app);
        await _app.StartAsync();
        return this;
    }

    private sealed record BodyDetection(bool CanHaveBody) : IHttpRequestBodyDetectionFeature;

    private sealed class Server : IServer
    {
        public IFeatureCollection Features { get; } = new FeatureCollection();

        public Func<IFeatureCollection, Task> Process { get; private set; } = null!;

        public Task StartAsync<TContext>(IHttpApplication<TContext> application, CancellationToken cancellationToken)
            where TContext : notnull
        {
            Process = features => application.ProcessRequestAsync(application.CreateContext(features));
            return Task.CompletedTask;
        }

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public void Dispose()
        {
            // It has no resources.
        }
    }

    private sealed class Recorder(ConcurrentQueue<string> lines) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            lines.Enqueue($"{logLevel}: {formatter(state, exception)} {exception?.Message}");

        public void Dispose()
        {
            // The lines outlive the application.
        }
    }
}
