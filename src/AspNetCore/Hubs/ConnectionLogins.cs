using Microsoft.AspNetCore.SignalR;
using RaftKv.Engine;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Closes a connection whose tenant has lost its user, by a deletion or a restore. SignalR authorizes a WebSocket only once.</summary>
/// <remarks>Invariant: no call of a hub begins after its user is gone, and a silent connection is closed too (<c>HubLoginTests</c>).</remarks>
/// <param name="tenants">Knows the tenant of the running connection.</param>
/// <param name="users">Null if the tenants store no users.</param>
internal sealed class ConnectionLogins(ConnectionTenants tenants, ILoginCheck? users = null) : IHubFilter
{
    /// <summary>Time between the checks of a connection that only listens.</summary>
    public TimeSpan Interval { get; init; } = TimeSpan.FromSeconds(10);

    public async Task OnConnectedAsync(HubLifetimeContext context, Func<HubLifetimeContext, Task> next)
    {
        await RequireUserAsync(context.Context);
        await next(context);
        if (users is not null && tenants.Current is not null)
            _ = WatchAsync(context.Context);
    }

    public async ValueTask<object?> InvokeMethodAsync(HubInvocationContext invocationContext, Func<HubInvocationContext, ValueTask<object?>> next)
    {
        await RequireUserAsync(invocationContext.Context);
        return await next(invocationContext);
    }

    private async Task RequireUserAsync(HubCallerContext caller)
    {
        if (users is null || tenants.Current is not { } tenant || caller.User is not { } login)
            return;
        await using var scope = new AsyncServiceScope(tenants.CreateScope());
        if (await users.HasUserAsync(scope.ServiceProvider, tenant.Name, login, caller.ConnectionAborted))
            return;
        caller.Abort();
        throw new HubException("The tenant does not have the user of the login.");
    }

    private async Task WatchAsync(HubCallerContext caller)
    {
        while (!caller.ConnectionAborted.IsCancellationRequested)
        {
            // After an outage or a refusal by the quota, the next round asks again.
            await CheckLaterAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        async Task CheckLaterAsync()
        {
            await Task.Delay(Interval, Ambient.Time, caller.ConnectionAborted);
            await RequireUserAsync(caller);
        }
    }
}
