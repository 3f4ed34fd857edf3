using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace RaftKv.Hosting;

/// <summary>Adds the node to the health checks of an application.</summary>
public static class RaftKvHealthChecksBuilderExtensions
{
    /// <summary>Adds the health check <c>raftkv</c> for the node of this process.</summary>
    /// <remarks>
    /// <list type="bullet">
    /// <item><see cref="HealthStatus.Unhealthy"/>: the node has failed and does not recover without a restart. A client has this
    /// status if its cluster was created again.</item>
    /// <item><see cref="HealthStatus.Degraded"/>: the node is not ready. A group has no leader, for example, or the disk is
    /// full, or the node was removed and a restart would make it join again. It is also the status until the application's
    /// settings from the cluster are loaded. The description has the reason.</item>
    /// </list>
    /// ASP.NET Core answers 200 for a degraded application, as a liveness probe needs it: a restart would not bring back a
    /// lost quorum. For a readiness probe, map <see cref="HealthStatus.Degraded"/> to 503.
    /// <para>Description and data also name the background services that wait, for example for a dropped or full tenant. These do not change
    /// the status, because the instance still serves other tenants.</para>
    /// </remarks>
    /// <param name="builder">Result of <c>services.AddHealthChecks()</c>.</param>
    /// <param name="tags">Tags by which the endpoints of the application choose their checks.</param>
    public static IHealthChecksBuilder AddRaftKv(this IHealthChecksBuilder builder, params IEnumerable<string> tags)
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder.Add(new HealthCheckRegistration("raftkv", s => CreateProbe(s, isForLoadBalancer: false), failureStatus: null, tags));
    }

    /// <summary>Adds the health check <c>raftkv-traffic</c>, for load balancers.</summary>
    /// <remarks>
    /// Unlike <see cref="AddRaftKv"/>, it stays healthy while the node serves at least the reads of one group. So a problem that all nodes
    /// share, such as full disks, does not take all instances out of the load balancer. In a client, the two checks are the same.
    /// </remarks>
    /// <param name="builder">Result of <c>services.AddHealthChecks()</c>.</param>
    /// <param name="tags">Tags by which the endpoints of the application choose their checks.</param>
    public static IHealthChecksBuilder AddRaftKvTraffic(this IHealthChecksBuilder builder, params IEnumerable<string> tags)
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder.Add(new HealthCheckRegistration("raftkv-traffic", s => CreateProbe(s, isForLoadBalancer: true), failureStatus: null, tags));
    }

    /// <summary>Adds the health check <c>raftkv-services</c>, which is degraded while a background service of this process waits.</summary>
    /// <remarks>Use it for alerts. Keep it out of readiness probes, because one tenant can degrade it in all instances.</remarks>
    /// <param name="builder">Result of <c>services.AddHealthChecks()</c>.</param>
    /// <param name="tags">Tags by which the endpoints of the application choose their checks.</param>
    public static IHealthChecksBuilder AddRaftKvServices(this IHealthChecksBuilder builder, params IEnumerable<string> tags)
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder.Add(new HealthCheckRegistration(
            "raftkv-services", provider => new ServicesHealthCheck(provider.GetRequiredService<Tenants.TenantDirectory>()),
            failureStatus: null, tags));
    }

    /// <summary>Adds the health check <c>raftkv-replicas</c>, which is degraded while a group lacks a replica. It needs a node.</summary>
    /// <remarks>Use it for alerts. Keep it out of readiness probes, because one dead instance degrades it in all others.</remarks>
    /// <param name="builder">Result of <c>services.AddHealthChecks()</c>.</param>
    /// <param name="tags">Tags by which the endpoints of the application choose their checks.</param>
    public static IHealthChecksBuilder AddRaftKvReplicas(this IHealthChecksBuilder builder, params IEnumerable<string> tags)
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder.Add(new HealthCheckRegistration(
            "raftkv-replicas",
            provider => provider.GetService<RaftKvNode>() is null && provider.GetService<RaftKvClient>() is { } client
                ? new ClientHealthCheck(client, []) : new ReplicasHealthCheck(provider.GetRequiredService<RaftKvNode>()),
            failureStatus: null,
            tags));
    }

    /// <summary>
    /// Adds the health check <c>raftkv-backups</c>, which is degraded while the cluster has no recent restore point, or its archive has a problem.
    /// It needs a node, with or without an archive of its own. It is always degraded in a client without data.
    /// </summary>
    /// <remarks>Use it for alerts. Keep it out of readiness probes, because it is degraded in all instances at once.</remarks>
    /// <param name="builder">Result of <c>services.AddHealthChecks()</c>.</param>
    /// <param name="maxAge">
    /// Maximum age of the newest restore point. Defaults to 26 h without an archive. An archive always counts as late after two intervals and 10 min.
    /// </param>
    /// <param name="tags">Tags by which the endpoints of the application choose their checks.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="maxAge"/> is not positive.</exception>
    public static IHealthChecksBuilder AddRaftKvBackups(this IHealthChecksBuilder builder, TimeSpan? maxAge = null, params IEnumerable<string> tags)
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (maxAge <= TimeSpan.Zero)
            throw new ArgumentOutOfRangeException(nameof(maxAge), maxAge, "The maximum age of a restore point must be positive.");
        return builder.Add(new HealthCheckRegistration(
            "raftkv-backups",
            provider => new BackupsHealthCheck(provider.GetService<RaftKvNode>(), maxAge),
            failureStatus: null,
            tags));
    }

    private static IHealthCheck CreateProbe(IServiceProvider services, bool isForLoadBalancer)
    {
        var settings = services.GetServices<IConfiguration>().SelectMany(SettingsSource.FindIn);
        return services.GetService<RaftKvNode>() is null && services.GetService<RaftKvClient>() is { } client
            ? new ClientHealthCheck(client, settings)
            : new RaftKvHealthCheck(services.GetRequiredService<RaftKvNode>(), settings) { IsForLoadBalancer = isForLoadBalancer };
    }
}
