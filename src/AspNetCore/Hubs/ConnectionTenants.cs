using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Http.Features.Authentication;
using Microsoft.AspNetCore.SignalR;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Finds the tenant of a hub connection once, and gives it to each scope that SignalR creates for the connection. Thread-safe.</summary>
/// <remarks>
/// SignalR asks for the user's id in the handshake, when the user is fixed and no hub exists yet. So the resolver runs at that moment.
/// <para>Invariant: the tenant is that of the hub's user, even if a later poll has another login (<c>HubHostTests</c>).</para>
/// </remarks>
internal sealed class ConnectionTenants(IServiceProvider services, IUserIdProvider users, IHttpContextAccessor? accessor = null)
    : IUserIdProvider, IServiceScopeFactory
{
    private readonly AsyncLocal<StrongBox<string?>> _name = new();
    private readonly IServiceScopeFactory _scopes = services.GetRequiredService<IServiceScopeFactory>();
    private readonly bool _hasResolver = TenantScope.HasResolver(services);

    /// <summary>Call it in the asynchronous method that runs the connection.</summary>
    public void BeginConnection() => _name.Value = new();

    public string? GetUserId(HubConnectionContext connection)
    {
        if (_hasResolver)
            _ = ResolveAsync(connection, _name.Value!);
        return users.GetUserId(connection);
    }

    /// <summary>Without a name, the scope asks the resolver itself. So only a hub that needs a tenant gets the resolver's exception.</summary>
    public IServiceScope CreateScope() => _name.Value?.Value is { } name ? services.CreateTenantScope(name) : _scopes.CreateScope();

    /// <summary>Sets the name before it returns. Only the disposal of the resolver's services can come later.</summary>
    private async Task ResolveAsync(HubConnectionContext connection, StrongBox<string?> name)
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
            await using var scope = _scopes.CreateAsyncScope();
            name.Value = scope.ServiceProvider.GetRequiredService<CurrentTenant>().Name;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The connection may be anonymous, and its hub may need no tenant. See CreateScope.
        }
    }
}
