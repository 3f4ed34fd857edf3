using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using RaftKv.Engine;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Jobs;

/// <summary>The stop of a host with a node or a client, within one <see cref="StopBudget"/>. Thread-safe.</summary>
/// <remarks>
/// 1. The workers take no more messages, and the running handlers share a grace time. The node drains meanwhile.
/// 2. The host stops its services, which cancels the remaining handlers.
/// 3. The node stays while other instances need it for a majority.
/// 4. The node stops.
/// <para>Invariant: a handler that returns within the grace time completes its message (<c>GracefulStopTests</c>, <c>ClusterStopTests</c>).</para>
/// <para>Invariant: no step throws because the host's token has fired (<c>HostLifetimeTests</c>).</para>
/// </remarks>
internal sealed class GracefulStop(ClientContext context, StopBudget budget) : IHostedLifecycleService, IDisposable
{
    private static readonly ServiceDescriptor Descriptor = ServiceDescriptor.Singleton<IHostedService, GracefulStop>(
        static services => services.GetRequiredService<GracefulStop>());

    private readonly Lock _gate = new();
    private readonly CancellationSignal _resume = new(context.Logger, context.Clock), _overtime = new(context.Logger, context.Clock);
    private Task? _grace, _drain;
    private long _beganAt;

    /// <summary>The node that the host has started; null with a client, or with a node that outlives the host.</summary>
    public NodeLifecycle? Node { get; set; }

    /// <summary>The host calls its first service last in each phase of a stop. So step 1 overlaps other waits, and step 4 comes last.</summary>
    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton(Create);
        if (!services.Contains(Descriptor))
            services.Insert(0, Descriptor);
    }

    /// <summary>The first call begins the stop. The task ends with the grace time, or when no handler is left, and never throws.</summary>
    public Task AwaitGraceAsync(CancellationToken stop)
    {
        lock (_gate)
            return _grace ??= RunGraceAsync(stop);
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Step 1. Can be called several times.</summary>
    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        var grace = AwaitGraceAsync(cancellationToken);
        lock (_gate)
            _drain ??= Node is { } node ? HostStop.IgnoreTimeoutAsync(node.DrainAsync(cancellationToken)) : Task.CompletedTask;
        await Task.WhenAll(grace, _drain).ConfigureAwait(false);
        _resume.CancelAfter(budget.Pause);
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Steps 3 and 4.</summary>
    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        await AwaitGraceAsync(cancellationToken).ConfigureAwait(false);
        // The deadline of a token is unknown, so any step can use it up.
        using var onTimeout = cancellationToken.Register(() => _overtime.CancelAfter(StopBudget.Overtime));
        if (cancellationToken.IsCancellationRequested)
        {
            // The host has not waited for the cancelled handlers, and the workers may have gone on since the grace time.
            var workers = NodeQueues.Of(context).Workers;
            await workers.CloseAsync().WaitAsync(_overtime.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            workers.Open();
        }

        if (Node is { } node)
        {
            var left = budget.Stay - context.Clock.GetElapsedTime(_beganAt);
            using var stay = new TimeLimit(left > TimeSpan.Zero ? left : TimeSpan.Zero, context.Clock, cancellationToken);
            await node.StayForPeersAsync(stay.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await HostStop.IgnoreTimeoutAsync(node.StopAsync(_overtime.Token)).ConfigureAwait(false);
        }

        Dispose();
    }

    /// <summary>Lets the remaining workers go on. A client, or the node of a test, can outlive the host.</summary>
    public void Dispose()
    {
        _resume.Cancel();
        _resume.CancelAfter(Timeout.InfiniteTimeSpan);
    }

    private static GracefulStop Create(IServiceProvider services) => new(
        services.GetService<TenantDirectory>()?.Context
            ?? throw new InvalidOperationException("Workers, singletons and schedules need a node or a client: call AddRaftKv or AddRaftKvClient."),
        StopBudget.Of(services));

    private async Task RunGraceAsync(CancellationToken stop)
    {
        _beganAt = context.Clock.GetTimestamp();
        Node?.AnnounceStop();
        if (stop.IsCancellationRequested)
            return;
        var workers = NodeQueues.Of(context).Workers;
        var idle = workers.CloseAsync();
        _resume.Token.Register(workers.Open);
        await idle.WaitAsync(budget.Grace, context.Clock, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
