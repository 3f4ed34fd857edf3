using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Jobs;

/// <summary>
/// Gives the running handlers of all queues one grace time before the host stops its services, and so before their tokens fire. The workers take
/// no messages meanwhile. Thread-safe.
/// </summary>
/// <remarks>Invariant: a handler that returns within the grace time completes its message (<c>GracefulStopTests</c>).</remarks>
internal sealed class WorkerGrace : IHostedLifecycleService, IDisposable
{
    /// <summary>Half of the time after which Docker kills a container.</summary>
    private static readonly TimeSpan LongestGrace = TimeSpan.FromSeconds(5);

    /// <summary>Workers that are not cancelled by then go on, because the stop of a service may wait for a message to be handled.</summary>
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(15);

    /// <summary>Time for the rest of a stop whose own token has fired within the grace time.</summary>
    private static readonly TimeSpan Overtime = TimeSpan.FromSeconds(2);

    /// <summary>Time from the beginning of a stop in which another instance ends its grace time and returns its messages.</summary>
    private static readonly TimeSpan LongestStay = TimeSpan.FromSeconds(8);

    private static readonly ServiceDescriptor Descriptor = ServiceDescriptor.Singleton<IHostedService, WorkerGrace>(
        static services => services.GetRequiredService<WorkerGrace>());

    private readonly Lock _gate = new();
    private readonly ClientContext _context;
    private readonly TimeSpan _shutdownTimeout;
    private readonly CancellationSignal _resume, _overtime;
    private Task _idle = Task.CompletedTask;
    private long _beganAt;

    // The result is true if the token of the stop has ended the grace time.
    private Task<bool>? _grace;

    public WorkerGrace(ClientContext context, TimeSpan shutdownTimeout)
    {
        (_context, _shutdownTimeout) = (context, shutdownTimeout < TimeSpan.Zero ? TimeSpan.MaxValue : shutdownTimeout);
        (_resume, _overtime) = (new(context.Logger, context.Clock), new(context.Logger, context.Clock));
    }

    public bool HasWorkers => NodeQueues.Of(_context).Workers.HasWorkers;

    /// <summary>The first service is called last at a stop, so its wait overlaps those of the others.</summary>
    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton(Create);
        if (!services.Contains(Descriptor))
            services.Insert(0, Descriptor);
    }

    /// <summary>The first call begins the grace time. The task ends with it, or when no handler is left, and never throws.</summary>
    public Task WaitAsync(CancellationToken stop)
    {
        lock (_gate)
            return _grace ??= RunAsync(stop);
    }

    /// <summary>
    /// Returns the token for the rest of the stop. The deadline of a token is unknown, so the grace time can use it up. The cancelled handlers
    /// then still get a moment to return their messages.
    /// </summary>
    public async Task<CancellationToken> FinishAsync(CancellationToken stop)
    {
        if (Volatile.Read(ref _grace) is not { } grace || !await grace.ConfigureAwait(false))
            return stop;
        await _idle.WaitAsync(_overtime.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return _overtime.Token;
    }

    /// <summary>Waits for the jobs of other instances, within the time of this stop. Returns the token for the rest of it.</summary>
    public async Task<CancellationToken> StayAsync(Func<CancellationToken, Task> awaitOthers, CancellationToken stop)
    {
        var left = TimeSpan.FromTicks(Math.Min(LongestStay.Ticks, _shutdownTimeout.Ticks / 3 * 2)) - _context.Clock.GetElapsedTime(_beganAt);
        if (left <= TimeSpan.Zero || stop.IsCancellationRequested || stop == _overtime.Token)
            return stop;
        using var timer = new CancellationTokenSource(left, _context.Clock);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(timer.Token, stop);
        await awaitOthers(either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!stop.IsCancellationRequested)
            return stop;
        _overtime.CancelAfter(Overtime);
        return _overtime.Token;
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        await WaitAsync(cancellationToken).ConfigureAwait(false);
        _resume.CancelAfter(WithinHalfTimeout(LongestPause));
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        await FinishAsync(cancellationToken).ConfigureAwait(false);
        Dispose();
    }

    /// <summary>Lets the remaining workers go on. A client, or the node of a test, can outlive the host.</summary>
    public void Dispose()
    {
        _resume.Cancel();
        _resume.CancelAfter(Timeout.InfiniteTimeSpan);
    }

    private static WorkerGrace Create(IServiceProvider services) => new(
        services.GetService<TenantDirectory>()?.Context
            ?? throw new InvalidOperationException("Workers, singletons and schedules need a node or a client: call AddRaftKv or AddRaftKvClient."),
        ReadShutdownTimeout(services));

    /// <summary>The library references only the abstractions of hosting, which lack HostOptions. The trimmer follows these constant names.</summary>
    private static TimeSpan ReadShutdownTimeout(IServiceProvider services)
    {
        const string HostOptions = "Microsoft.Extensions.Hosting.HostOptions, Microsoft.Extensions.Hosting";
        return Type.GetType($"Microsoft.Extensions.Options.IOptions`1[[{HostOptions}]], Microsoft.Extensions.Options") is { } service
            && services.GetService(service) is IOptions<object> options
            && Type.GetType(HostOptions)?.GetProperty("ShutdownTimeout")?.GetValue(options.Value) is TimeSpan timeout
                ? timeout : Timeout.InfiniteTimeSpan;
    }

    private async Task<bool> RunAsync(CancellationToken stop)
    {
        _beganAt = _context.Clock.GetTimestamp();
        if (stop.IsCancellationRequested)
            return false;
        var workers = NodeQueues.Of(_context).Workers;
        _idle = workers.CloseAsync();
        _resume.Token.Register(workers.Open);
        await _idle.WaitAsync(WithinHalfTimeout(LongestGrace), _context.Clock, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!stop.IsCancellationRequested)
            return false;
        _overtime.CancelAfter(Overtime);
        return true;
    }

    private TimeSpan WithinHalfTimeout(TimeSpan time) => TimeSpan.FromTicks(Math.Min(time.Ticks, _shutdownTimeout.Ticks / 2));
}
