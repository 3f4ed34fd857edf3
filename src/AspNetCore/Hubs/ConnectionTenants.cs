using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Http.Features.Authentication;
using Microsoft.AspNetCore.SignalR;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Finds the tenant of a hub connection once, and gives it to each scope that SignalR creates for the connection. Thread-safe.</summary>
/// <remarks>
/// SignalR asks for the user's id in the handshake, when the user is fixed and no hub exists yet. So the resolver runs at that moment.
/// <para>Invariant: the tenant is that of the hub's user, even if a later poll has another login (<c>HubHostTests</c>).</para>
/// </remarks>
internal sealed class ConnectionTenants(IServiceProvider services, IUserIdProvider users, IHttpContextAccessor? accessor = null)
    : IUserIdProvider, IServiceScopeFactory
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private readonly AsyncLocal<StrongBox<CurrentTenant?>> _tenant = new();
    private readonly IServiceScopeFactory _scopes = services.GetRequiredService<IServiceScopeFactory>();
    private readonly bool _hasResolver = TenantScope.HasResolver(services);

    /// <summary>Call it in the asynchronous method that runs the connection.</summary>
    public void BeginConnection() => _tenant.Value = new();

    public string? GetUserId(HubConnectionContext connection)
    {
        if (_hasResolver)
            _ = ResolveAsync(connection, _tenant.Value!);
        return users.GetUserId(connection);
    }

    /// <summary>Without a tenant, the scope asks the resolver itself. So only a hub that needs a tenant gets the resolver's exception.</summary>
    public IServiceScope CreateScope() => _tenant.Value?.Value is { } tenant ? TenantScope.Create(services, tenant) : _scopes.CreateScope();

    /// <summary>The connection's groups have the tenant's name, so it would get the messages of a later customer with that name.</summary>
    private static async Task CloseAtDropAsync(HubConnectionContext connection, TenantClient tenant)
    {
        var closed = connection.ConnectionAborted;
        while (!await TryFindAsync())
            await tenant.Clock.DelayAsync(RetryPause, closed);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(closed, tenant.Dropped);
        await Task.Delay(Timeout.Infinite, ended.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!closed.IsCancellationRequested)
            connection.Abort();

        async Task<bool> TryFindAsync()
        {
            try
            {
                await tenant.FindPinnedIdAsync(closed);
                return true;
            }
            catch (UnavailableException)
            {
                return false;
            }
        }
    }

    /// <summary>Sets the tenant before it returns. Only the disposal of the resolver's services can come later.</summary>
    private async Task ResolveAsync(HubConnectionContext connection, StrongBox<CurrentTenant?> tenant)
    {
        // With long polling, the request that began the connection has ended. The accessor keeps the substitute only within this method.
        if (accessor is not null && connection.GetHttpContext() is { } http && (accessor.HttpContext != http || http.User != connection.User))
        {
            var features = new FeatureCollection(http.Features);
            features.Set<IHttpAuthenticationFeature>(new HttpAuthenticationFeature { User = connection.User });
            accessor.HttpContext = new DefaultHttpContext(features);
        }

        try
        {
            await using (var scope = _scopes.CreateAsyncScope())
                tenant.Value = scope.ServiceProvider.GetRequiredService<CurrentTenant>();
            await CloseAtDropAsync(connection, tenant.Value.Tenant.Client);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The connection may be anonymous or closed, and its hub may need no tenant. See CreateScope.
        }
    }
}
