using System.Runtime.ExceptionServices;
using System.Security.Claims;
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
    private readonly AsyncLocal<Running> _running = new();
    private readonly IServiceScopeFactory _scopes = services.GetRequiredService<IServiceScopeFactory>();
    private readonly bool _hasResolver = TenantScope.HasResolver(services);

    /// <summary>Tenant of the connection whose code is running; null if it has none.</summary>
    public CurrentTenant? Current => _running.Value?.Tenant;

    /// <summary>Call it in the asynchronous method that runs the connection, with a token that fires at the end of that method.</summary>
    public void BeginConnection(CancellationToken ended) => _running.Value = new(ended);

    public string? GetUserId(HubConnectionContext connection)
    {
        if (connection.Features.Get<Running>() is { } running)
            CheckRefresh(_running.Value = running, connection.User);
        else if (_hasResolver)
            _ = ResolveAsync(connection, _running.Value!);
        return users.GetUserId(connection);
    }

    /// <summary>Only a hub that needs a tenant gets the resolver's exception. A tenant that it found later would have no checks.</summary>
    public IServiceScope CreateScope() => _running.Value switch
    {
        { Tenant: { } tenant } => TenantScope.Create(services, tenant),
        { Failure: { } failure } => TenantScope.CreateFailed(services, failure),
        _ => _scopes.CreateScope(),
    };

    /// <summary>SignalR asks for the id again in the request that refreshes a login, and refuses the refresh after an exception.</summary>
    private void CheckRefresh(Running running, ClaimsPrincipal user)
    {
        if (user != running.RefreshedUser && TenantScope.Probe(services) != running.Tenant?.Name)
            throw new InvalidOperationException("The new login of the connection belongs to another tenant.");
        running.RefreshedUser = user;
    }

    /// <summary>Sets the tenant before it returns. Only the disposal of the resolver's services can come later.</summary>
    private async Task ResolveAsync(HubConnectionContext connection, Running running)
    {
        connection.Features.Set(running);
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
                running.Tenant = scope.ServiceProvider.GetRequiredService<CurrentTenant>();
            // The connection's groups have the tenant's name, so it would get the messages of a later customer with that name.
            // For an anonymous user, the resolver can name a tenant that has never existed.
            if (await TenantEnd.WaitAsync(running.Tenant, running.Ended) || connection.User.Identities.Any(static each => each.IsAuthenticated))
                connection.Abort();
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The connection may be anonymous or closed, and its hub may need no tenant. See CreateScope.
            running.Failure = ExceptionDispatchInfo.Capture(e);
        }
    }

    private sealed class Running(CancellationToken ended)
    {
        public CancellationToken Ended => ended;

        public CurrentTenant? Tenant { get; set; }

        public ExceptionDispatchInfo? Failure { get; set; }

        public ClaimsPrincipal? RefreshedUser { get; set; }
    }
}
