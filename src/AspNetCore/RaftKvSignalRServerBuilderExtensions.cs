using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.DependencyInjection.Extensions;
using RaftKv.AspNetCore.Hubs;

namespace RaftKv.AspNetCore;

/// <summary>Connects the hubs of SignalR with RaftKv.</summary>
public static class RaftKvSignalRServerBuilderExtensions
{
    /// <summary>
    /// Makes the cluster the backplane of all hubs, so that messages reach the connections of every instance. It opens no port and stores
    /// nothing. It includes <see cref="AddCurrentTenant"/>.
    /// </summary>
    /// <remarks>An instance that is out of reach for more than five seconds misses messages. A message can have up to 4 MiB.</remarks>
    /// <param name="signalR">The result of <c>AddSignalR</c>.</param>
    /// <exception cref="InvalidOperationException">At the start of the application: it has no node, for example because it is a client.</exception>
    public static ISignalRServerBuilder AddRaftKv(this ISignalRServerBuilder signalR)
    {
        ArgumentNullException.ThrowIfNull(signalR);
        signalR.Services.TryAddSingleton<Backplane>();
        signalR.Services.AddHostedService(static services => services.GetRequiredService<Backplane>());
        signalR.Services.Replace(ServiceDescriptor.Singleton(typeof(HubLifetimeManager<>), typeof(BackplaneLifetimeManager<>)));
        return signalR.AddCurrentTenant();
    }

    /// <summary>Lets hubs and their scoped services inject <c>CurrentTenant</c> over all transports, with any backplane or with none.</summary>
    /// <remarks>
    /// The function of <c>AddTenantResolver</c> runs when a connection begins. It finds the connection's request and user in
    /// <see cref="IHttpContextAccessor"/>. The name that it returns holds until the connection ends.
    /// </remarks>
    /// <param name="signalR">The result of <c>AddSignalR</c>.</param>
    public static ISignalRServerBuilder AddCurrentTenant(this ISignalRServerBuilder signalR)
    {
        ArgumentNullException.ThrowIfNull(signalR);
        if (!signalR.Services.Any(static service => service.ServiceType == typeof(ConnectionTenants)))
            signalR.Services.AddSingleton<ConnectionTenants>().Configure<HubOptions>(static options => options.AddFilter<ConnectionLogins>());
        signalR.Services.TryAddSingleton<ConnectionLogins>();
        signalR.Services.Replace(ServiceDescriptor.Singleton(typeof(HubConnectionHandler<>), typeof(TenantConnectionHandler<>)));
        return signalR;
    }
}
