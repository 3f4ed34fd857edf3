using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Testing;

/// <summary>Sends the warnings about stored types to the log of the host, because a test cluster has no log of its own.</summary>
internal sealed class TypeWarningService(TenantDirectory tenants, ILoggerFactory? loggers = null) : IHostedService
{
    public Task StartAsync(CancellationToken cancellationToken)
    {
        if (loggers is not null)
            tenants.Context.TypeWarnings.SetLogger(new ForgivingLoggerFactory(loggers).CreateLogger<RaftKvNode>());
        return Task.CompletedTask;
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
