using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Testing;

namespace RaftKv.Tests.Unit.Jobs;

/// <summary>A test cluster with the instances of an application, and the warnings that they log.</summary>
internal sealed class JobHosts(TestCluster cluster) : IAsyncDisposable, ILoggerProvider, ILogger
{
    private readonly TimeLimit _patience = new(TimeSpan.FromMinutes(3));
    private readonly Channel<(int Id, Exception? Exception)> _warnings = Ambient.CreateChannel<(int, Exception?)>();
    private readonly List<IHost> _hosts = [];

    public TestCluster Cluster => cluster;

    public CancellationToken Patience => _patience.Token;

    public bool HasWarnings => _warnings.Reader.Count > 0;

    public static async Task<JobHosts> CreateAsync(int nodes = 1) =>
        new(await TestCluster.StartAsync(nodes, o => o.RequestTimeout = TimeSpan.FromMinutes(1)));

    public async Task<IHost> StartAsync(Action<IServiceCollection> configure, int? node = 0)
    {
        var host = new HostBuilder().UseDefaultServiceProvider(o => (o.ValidateScopes, o.ValidateOnBuild) = (true, true))
            .ConfigureServices(services =>
            {
                configure(services.AddSingleton<ILoggerProvider>(this));
                if (node is { } index)
                    services.AddApi(cluster.Nodes[index]);
            }).Build();
        _hosts.Add(host);
        await host.StartAsync(Patience);
        return host;
    }

    /// <summary>Waits for a warning, and returns its exception. Skips other warnings.</summary>
    public async Task<Exception?> WarningAsync(int id) => (await _warnings.Reader.ReadAllAsync(Patience).FirstAsync(w => w.Id == id)).Exception;

    public async ValueTask DisposeAsync()
    {
        _hosts.ForEach(host => host.Dispose());
        await cluster.DisposeAsync();
        Dispose();
    }

    public void Dispose() => _patience.Dispose();

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
    {
        if (IsEnabled(logLevel))
            _warnings.Writer.TryWrite((eventId.Id, exception));
    }
}
