using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Runs work on one instance of a service. The calls can come before or after <c>AddRaftKv</c>.</summary>
public static class RaftKvJobServiceCollectionExtensions
{
    private const int MaxNameLength = 300;

    /// <summary>Runs a hosted service on the one instance that leads an <see cref="Election"/>, and stops it when the lock is lost.</summary>
    /// <remarks>
    /// <para>Each leadership gets a new object in a new scope, which also provides the <see cref="Leadership"/>. A paused process can go on
    /// after another instance has taken over, so let writes require <see cref="Leadership.Lock"/>.</para>
    /// <para>An instance resigns only after its service has stopped. If the service throws or disposes its leadership, the instance stops it,
    /// resigns, and campaigns again after 1 s, doubling up to a minute. A <see cref="BackgroundService"/> that returns keeps the lock, and runs
    /// again with the next leadership.</para>
    /// <para>The token of the start fires at a loss or a stop. The token of the stop fires after the host's shutdown timeout, or, if the host
    /// goes on, after the lock time. A start or stop that hangs is logged, and the instance waits for it.</para>
    /// <para>A second call with the same type, name and tenant does nothing.</para>
    /// </remarks>
    /// <typeparam name="T">The service.</typeparam>
    /// <param name="services">Services of the application.</param>
    /// <param name="name">Name of the election, 1 to 300 characters without braces. Its leader publishes the name of its node. Defaults to the
    /// type's name with its namespace: versions that differ in it both run.</param>
    /// <param name="options">Lock time and tenant.</param>
    /// <exception cref="ArgumentException">The name is not allowed, or belongs to another service.</exception>
    /// <exception cref="InvalidOperationException">At the start of the application: the node or the tenant is not registered, or the type is
    /// also an ordinary hosted service.</exception>
    public static IServiceCollection AddRaftKvSingleton<[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] T>(
        this IServiceCollection services, string? name = null, SingletonOptions? options = null)
        where T : class, IHostedService
    {
        ArgumentNullException.ThrowIfNull(services);
        // FullName would have the assembly versions of type arguments.
        var key = new Registration(CheckName(name ?? typeof(T).ToString()), TenantOf(options));
        if (services.Any(s => key.Equals(s.ServiceKey) && s.ServiceType == typeof(T)))
            return services;
        AddCandidate(services, key, options, _ =>
        {
            if (services.Any(s => !s.IsKeyedService && s.ServiceType == typeof(IHostedService)
                && (s.ImplementationType == typeof(T) || s.ImplementationFactory is Func<IServiceProvider, T> || s.ImplementationInstance is T)))
                throw new InvalidOperationException($"{typeof(T)} is a singleton, but AddHostedService would run it on every instance. Remove that.");
            return scope => scope.GetRequiredKeyedService<T>(key);
        });
        // The key keeps the service apart from a registration of the application with another lifetime.
        return services.AddKeyedScoped<T>(key);
    }

    /// <summary>Calls a handler on one instance at the times of a cron expression.</summary>
    /// <remarks>
    /// <para>The schedule is a singleton that puts each occurrence into the queue <c>schedule:name</c>, and handles it as
    /// <see cref="TenantQueue{T}.ProcessAsync"/> does. Runs do not overlap, unless a handler outlasts its lock. The retry of a run can follow a
    /// later run. Occurrences that are missed, in an outage or behind a long run, are made up by one run.</para>
    /// <para>A new schedule counts from the start of its instance, and so does one whose keys were removed. While instances differ, the
    /// expression of the leader counts, from at most five minutes before its leadership, unless the former one has missed a run. After a
    /// restore, the runs since the backup count as missed.</para>
    /// <para>Times are those of the wall clocks of a majority of the nodes. If these go back by more than an hour, the schedule follows them
    /// after ten minutes, and can repeat occurrences.</para>
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="name">Name of the schedule, 1 to 300 characters without braces.</param>
    /// <param name="cron">Minute, hour, day of month, month and day of week. A field is a list of <c>*</c>, values and ranges, each with an
    /// optional step: <c>*/15 8-18 * * MON-FRI</c>. Sunday is 0 or 7. If neither day field begins with <c>*</c>, a day needs to match only one.
    /// </param>
    /// <param name="timeZone">Id of a time zone, such as <c>Europe/Berlin</c> or <c>UTC</c>. A time that daylight saving skips runs right after
    /// the gap, and a time that it repeats runs the first time. An expression for all 24 hours keeps its intervals through both.</param>
    /// <param name="handler">Does a run, with the services of a new scope. Its token fires at a loss, and after the grace time of a stop. The
    /// run is then repeated, unless the handler has called <see cref="ScheduledRun.Complete"/>.</param>
    /// <param name="options">Lock time and tenant.</param>
    /// <param name="queueOptions">Attempts of a run, and the pauses between them.</param>
    /// <exception cref="ArgumentException">The name is not allowed or taken, the zone is unknown, or the expression is wrong or never occurs.
    /// </exception>
    /// <exception cref="InvalidOperationException">At the start of the application: the node or the tenant is not registered.</exception>
    public static IServiceCollection AddRaftKvSchedule(
        this IServiceCollection services,
        string name,
        string cron,
        string timeZone,
        Func<ScheduledRun, IServiceProvider, CancellationToken, Task> handler,
        SingletonOptions? options = null,
        QueueOptions? queueOptions = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(handler);
        var (key, schedule) = (new Registration($"schedule:{CheckName(name)}", TenantOf(options)), ParseSchedule(cron, timeZone));
        AddCandidate(services, key, options, singleton =>
        {
            var queue = singleton.Tenant.Queue(singleton.Name, queueOptions);
            var planner = CreatePlanner(singleton, schedule, queue);
            return scope => new ScheduleWorker(stop =>
                [planner.RunAsync(scope.GetRequiredService<Leadership>(), stop), queue.ProcessAsync(HandleAsync, concurrency: 1, stop)]);

            async Task HandleAsync(QueueMessage<string> message, CancellationToken stop)
            {
                var scope = singleton.Scopes.CreateAsyncScope();
                await using (scope.ConfigureAwait(false))
                    await handler(new ScheduledRun(message, planner.ReadMessage(message.Value)), scope.ServiceProvider, stop).ConfigureAwait(false);
            }
        });
        return services;
    }

    /// <summary>Calls a handler for each present and future tenant at the times of a cron expression, on one instance.</summary>
    /// <remarks>
    /// <para>The times are those of <see cref="AddRaftKvSchedule"/>. Each run is a message in the queue <c>schedule:name</c> of its tenant, with
    /// its own attempts and dead letters. Runs of one tenant do not overlap, unless a handler outlasts its lock.</para>
    /// <para>The default tenant and the tenant of the lock get no runs. A rollback of one tenant does not repeat the runs that it has undone.</para>
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="name">Name of the schedule, 1 to 300 characters without braces.</param>
    /// <param name="cron">See <see cref="AddRaftKvSchedule"/>.</param>
    /// <param name="timeZone">Id of a time zone, such as <c>Europe/Berlin</c> or <c>UTC</c>. It applies to all tenants.</param>
    /// <param name="handler">Does a run, with the services of a new scope whose <see cref="CurrentTenant"/> is the tenant of the run.
    /// <see cref="ScheduledRun.Complete"/> takes a transaction of that tenant.</param>
    /// <param name="options">Lock time, and the tenant of the lock.</param>
    /// <param name="workerOptions">Number of tenants that run at a time, attempts of a run, and the tenants to leave out.
    /// <see cref="WorkerPoolOptions.ConcurrencyPerTenant"/> has no effect.</param>
    /// <exception cref="ArgumentException">The name is not allowed or taken, the zone is unknown, or the expression is wrong or never occurs.
    /// </exception>
    /// <exception cref="InvalidOperationException">At the start of the application: the node or the tenant is not registered.</exception>
    public static IServiceCollection AddRaftKvTenantSchedule(
        this IServiceCollection services,
        string name,
        string cron,
        string timeZone,
        Func<ScheduledRun, IServiceProvider, CancellationToken, Task> handler,
        SingletonOptions? options = null,
        WorkerPoolOptions? workerOptions = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(handler);
        var key = new Registration($"schedule:{CheckName(name)}", TenantOf(options), IsInAllTenants: true);
        var schedule = ParseSchedule(cron, timeZone);
        AddCandidate(services, key, options, singleton =>
        {
            // Only crashes use the attempts of an occurrence. The application's limit of attempts must not cost all tenants their run.
            var occurrences = singleton.Tenant.Queue(singleton.Name, new QueueOptions { LeaseTime = singleton.LockTime });
            var planner = CreatePlanner(singleton, schedule, occurrences);
            return term =>
            {
                var runs = new TenantSchedule(singleton, planner, term.GetRequiredService<TenantDirectory>(), workerOptions ?? new());
                var leadership = term.GetRequiredService<Leadership>();
                return new ScheduleWorker(stop =>
                    [planner.RunAsync(leadership, stop), runs.DistributeAsync(occurrences, stop), runs.ProcessAsync(HandleAsync, stop)]);

                async Task HandleAsync(ScheduledRun run, CurrentTenant tenant, CancellationToken stop)
                {
                    var scope = TenantScope.Create(term, tenant);
                    await using (scope.ConfigureAwait(false))
                        await handler(run, scope.ServiceProvider, stop).ConfigureAwait(false);
                }
            };
        });
        TenantScope.Register(services, resolve: null);
        return services;
    }

    private static SchedulePlanner CreatePlanner(Singleton singleton, CronSchedule schedule, TenantQueue<string> queue) =>
        new(singleton, schedule, queue, DateTimeOffset.FromUnixTimeMilliseconds(singleton.Tenant.Client.WallNow));

    /// <summary>Registers the election. <paramref name="prepare"/> runs once in each host, and returns the factory of the service.</summary>
    private static void AddCandidate(
        IServiceCollection services,
        Registration key,
        SingletonOptions? options,
        Func<Singleton, Func<IServiceProvider, IHostedService>> prepare)
    {
        if (services.Any(s => s.ServiceKey is Registration other && key.Overlaps(other)))
            throw new ArgumentException($"The name '{key.Name}' belongs to another singleton or schedule of this tenant.");
        services.AddKeyedSingleton(key, key);
        ScopedLeadership.Register(services);
        GracefulStop.AddTo(services);
        services.AddSingleton<IHostedService>(provider =>
        {
            var tenant = key.Tenant is null ? provider.GetRequiredService<Tenant>() : provider.GetKeyedService<Tenant>(key.Tenant)
                ?? throw new InvalidOperationException($"'{key.Name}' needs its tenant: call AddTenant(\"{key.Tenant}\").");
            var singleton = new Singleton(
                key.Name, tenant, (options ?? new()).LockTime, provider.GetRequiredService<IServiceScopeFactory>(),
                new ForgivingLoggerFactory(provider.GetRequiredService<ILoggerFactory>()).CreateLogger<RaftKvNode>());
            return new SingletonCandidate(
                singleton, tenant.Client.Context.InstanceName, prepare(singleton), provider.GetRequiredService<GracefulStop>());
        });
    }

    private static string? TenantOf(SingletonOptions? options) => options?.Tenant is TenantRecord.Default ? null : options?.Tenant;

    private static string CheckName(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        return name.Length <= MaxNameLength && !name.AsSpan().ContainsAny('{', '}')
            ? name : throw new ArgumentException($"The name is '{name}'; allowed: 1 to {MaxNameLength} characters without braces.", nameof(name));
    }

    private static CronSchedule ParseSchedule(string cron, string timeZone)
    {
        ArgumentNullException.ThrowIfNull(cron);
        ArgumentNullException.ThrowIfNull(timeZone);
        if (!TimeZoneInfo.TryFindSystemTimeZoneById(timeZone, out var zone))
            throw new ArgumentException(
                $"This machine has no time zone '{timeZone}'. Use an id such as Europe/Berlin or UTC; a container may need the package tzdata."
                + (OperatingSystem.IsWindows() ? " With InvariantGlobalization, use an id of Windows, such as W. Europe Standard Time." : ""),
                nameof(timeZone));
        try
        {
            return new CronSchedule(cron, zone);
        }
        catch (FormatException e)
        {
            throw new ArgumentException($"The cron expression '{cron}' is wrong. {e.Message}", nameof(cron), e);
        }
    }

    /// <summary>Key of the services of one election. The tenant is null for the default one.</summary>
    private sealed record Registration(string Name, string? Tenant, bool IsInAllTenants = false)
    {
        /// <summary>True if both would use the same keys in some tenant.</summary>
        public bool Overlaps(Registration other) => Name == other.Name && (Tenant == other.Tenant || IsInAllTenants || other.IsInAllTenants);
    }
}
