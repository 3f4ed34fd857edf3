using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.Options;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>SignalR's own handler, with the scopes of <see cref="ConnectionTenants"/>. A hub filter would run after the hub's constructor.</summary>
internal sealed class TenantConnectionHandler<
    [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors | DynamicallyAccessedMemberTypes.PublicMethods)] THub>(
    HubLifetimeManager<THub> manager,
    IHubProtocolResolver protocols,
    IOptions<HubOptions> globalOptions,
    IOptions<HubOptions<THub>> hubOptions,
    ILoggerFactory loggers,
    ConnectionTenants tenants)
    : HubConnectionHandler<THub>(manager, protocols, globalOptions, hubOptions, loggers, userIdProvider: tenants, serviceScopeFactory: tenants)
    where THub : Hub
{
    public override async Task OnConnectedAsync(ConnectionContext connection)
    {
        // SignalR does not abort a connection whose hub throws at its start.
        using var ended = new CancellationTokenSource();
        tenants.BeginConnection(ended.Token);
        try
        {
            await base.OnConnectedAsync(connection);
        }
        finally
        {
            await ended.CancelAsync();
        }
    }
}
