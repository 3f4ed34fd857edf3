using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace RaftKv.Hosting;

/// <summary>Delays the hosted services that were registered before <c>AddRaftKv</c> until the <see cref="InitialRestore"/> has ended.</summary>
internal sealed class InitialRestoreService(RaftKvNode node, ILoggerFactory? loggers = null) : IHostedLifecycleService
{
    private static readonly ServiceDescriptor Descriptor = ServiceDescriptor.Singleton<IHostedService, InitialRestoreService>();

    public static void AddTo(IServiceCollection services)
    {
        if (!services.Contains(Descriptor))
            services.Insert(0, Descriptor);
    }

    public Task StartingAsync(CancellationToken cancellationToken) => StartAsync(cancellationToken);

    public Task StartAsync(CancellationToken cancellationToken) =>
        node.Options.RestoreFrom is null ? Task.CompletedTask : node.Lifecycle.OpenAsync(loggers ?? NullLoggerFactory.Instance, cancellationToken);

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
