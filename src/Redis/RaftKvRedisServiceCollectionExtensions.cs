using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting;

namespace RaftKv.Redis;

/// <summary>Gives an embedded node the Redis port that <c>raftkv serve</c> has.</summary>
public static class RaftKvRedisServiceCollectionExtensions
{
    /// <summary>
    /// Accepts Redis clients at an address. See <see cref="AddRaftKvRedisPort(IServiceCollection, Action{RaftKvRedisOptions})"/>.
    /// </summary>
    /// <param name="services">Services of the application.</param>
    /// <param name="address">HOST:PORT, such as <c>127.0.0.1:6379</c>. With port 0 the system chooses a free one.</param>
    public static IServiceCollection AddRaftKvRedisPort(this IServiceCollection services, string address)
    {
        ArgumentNullException.ThrowIfNull(address);
        return services.AddRaftKvRedisPort(options => options.Address = address);
    }

    /// <summary>
    /// Accepts Redis clients for the node of <c>AddRaftKv</c>. The port opens after the node and before the application's hosted services start.
    /// It closes after they have stopped and before the node does, in any order of registration.
    /// </summary>
    /// <remarks>
    /// The port does not use or change the application's web server, and needs none. Its clients share the default tenant with the application,
    /// unless they name another one with AUTH.
    /// <para>The host constructs all hosted services before it starts the first. A client that connects in a constructor, or earlier, needs
    /// <see cref="RaftKvRedisPort.OpenAsync"/>.</para>
    /// <para>While a new node searches its cluster, the application starts without the port. The port opens when the node has a cluster. If it
    /// cannot, the application logs the reason and stops with an exit code other than 0.</para>
    /// <para>At a stop, the port waits until its clients have closed their connections: up to 5 s for subscribers, 1 s for others. SignalR may log
    /// the end of its connection as an error.</para>
    /// <para>A test changes the address with <c>services.Configure&lt;RaftKvRedisOptions&gt;(o =&gt; o.Address = "127.0.0.1:0")</c>, and reads it
    /// from <see cref="RaftKvRedisPort"/>.</para>
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="configure">Sets the options.</param>
    /// <exception cref="InvalidOperationException">The port was added before, or the packages RaftKv and RaftKv.Redis have different
    /// versions.</exception>
    /// <exception cref="ArgumentException">At the start of the application: an option is not allowed.</exception>
    /// <exception cref="RaftKvStartException">At the start of the application: an address or the certificate cannot be used.</exception>
    public static IServiceCollection AddRaftKvRedisPort(this IServiceCollection services, Action<RaftKvRedisOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(configure);
        RequireSameVersion(typeof(RaftKvRedisPort).Assembly.GetName().Version, typeof(RaftKvNode).Assembly.GetName().Version);
        if (services.Any(s => s.ServiceType == typeof(RaftKvRedisPort)))
        {
            throw new InvalidOperationException(
                "AddRaftKvRedisPort was called twice, but a node has one Redis port. Set TlsAddress for a second address with TLS, or change the "
                + "options with services.Configure<RaftKvRedisOptions>.");
        }

        return services.Configure(configure)
            .AddSingleton<RedisPortService>()
            .AddHostedService(provider => provider.GetRequiredService<RedisPortService>())
            .AddSingleton(provider => new RaftKvRedisPort(provider.GetRequiredService<RedisPortService>()));
    }

    /// <summary>Refuses another version of RaftKv. The port uses its internals, so the runtime could not load the port's code.</summary>
    internal static void RequireSameVersion(Version? own, Version? other)
    {
        if (own != other)
            throw new InvalidOperationException(
                $"RaftKv.Redis {own?.ToString(3)} needs the same version of the package RaftKv, which is {other?.ToString(3)} here.");
    }
}
