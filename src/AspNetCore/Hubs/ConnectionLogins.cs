using Microsoft.AspNetCore.SignalR;
using RaftKv.Engine;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Closes a connection whose tenant does not have its user, as after a restore. SignalR authorizes a WebSocket only once.</summary>
/// <remarks>Invariant: no call of a hub begins after its user is gone, and a silent connection is closed too (<c>HubLoginTests</c>).</remarks>
/// <param name="tenants">Knows the tenant of the running connection.</param>
/// <param name="users">Null if the tenants store no users.</param>
internal sealed class ConnectionLogins(ConnectionTenants tenants, ILoginCheck? users = null) : IHubFilter
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);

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
        if (await HasUserAsync(caller))
            return;
        caller.Abort();
        throw new HubException("The tenant does not have the user of the login.");
    }

    /// <summary>Waits for an answer. After an exception, SignalR would drop a call without a result, and tell a new client not to return.</summary>
    private async Task<bool> HasUserAsync(HubCallerContext caller)
    {
        if (users is null || tenants.Current is not { } tenant || caller.User is not { } login)
            return true;
        await using var scope = new AsyncServiceScope(tenants.CreateScope());
        while (true)
        {
            try
            {
                return await users.HasUserAsync(scope.ServiceProvider, tenant.Name, login, caller.ConnectionAborted);
            }
            catch (RaftKvException e) when (e is UnavailableException or QuotaExceededException)
            {
                await Task.Delay(RetryPause, Ambient.Time, caller.ConnectionAborted);
            }
        }
    }

    private async Task WatchAsync(HubCallerContext caller)
    {
        try
        {
            do
            {
                await Task.Delay(Interval, Ambient.Time, caller.ConnectionAborted);
            }
            while (await HasUserAsync(caller));
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The connection has ended, or its user cannot be read.
        }

        caller.Abort();
    }
}
