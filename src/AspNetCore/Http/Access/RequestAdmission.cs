using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Counts the requests that have passed <see cref="AccessGuard"/> for their owner in a <see cref="ClientAdmission"/>, and their long heads
/// in a <see cref="HeadMemory"/>. Probes need no place, and administrators are served without one. Thread-safe.
/// </summary>
/// <param name="shared">The places for requests at an application's web server, whose connections and HTTP/2 streams are not the node's.</param>
/// <param name="heads">The memory for the heads of these requests.</param>
internal sealed class RequestAdmission(ClientAdmission shared, HeadMemory heads)
{
    private const string NoPlace = "the node has reached its limit of HTTP connections, and this tenant has its share of them; nothing was done";
    private const string NoMemory = "this tenant has too many open requests with long URLs or headers; nothing was done";

    private int _uncounted;

    /// <summary>Returns the admission for an application's web server, with a limit for the open requests of all tenants.</summary>
    public static RequestAdmission ForApplication(int limit, HeadMemory heads, ILogger logger, TimeProvider clock) =>
        new(new ClientAdmission("HTTP", limit - (limit / 4), int.MaxValue, logger, clock), heads) { MaxUncounted = limit / 4 };

    /// <summary>Open requests that need no place, so that a node without a crowd takes no lock. They are never closed for another tenant.</summary>
    private int MaxUncounted { get; init; }

    /// <summary>Admits a request at the node's own port. Its connection counts for the owner of its latest request.</summary>
    public static Task RunOnConnectionAsync(HttpContext context, RequestDelegate next)
    {
        ConnectionWait.SetAdmitted(context);
        if (OwnerOf(context) is not { } owner)
            return next(context);
        var reader = context.Features.Get<HeadReader>();
        reader?.ReleaseHead();
        var hasPlace = context.Features.Get<ClientAdmission.Place>()?.TryEnter(owner) is not false;
        if (!hasPlace)
            context.Response.Headers.Connection = "close";
        if (owner == ClientAdmission.Administrators)
            return next(context);
        if (!hasPlace)
            return RefuseAsync(context, NoPlace);
        MemoryAccount.Allotment? head = null;
        if (reader?.Memory.TryReserve(context, owner, out head) is false)
            return RefuseAsync(context, NoMemory);
        return head is null ? next(context) : RunWithHeadAsync(context, next, head);
    }

    /// <summary>Admits a request at an application's web server. It counts while it is open.</summary>
    public async Task RunAsync(HttpContext context, RequestDelegate next)
    {
        if (OwnerOf(context) is not { } owner || owner == ClientAdmission.Administrators)
        {
            await next(context);
            return;
        }

        if (!heads.TryReserve(context, owner, out var reserved))
        {
            await RefuseAsync(context, NoMemory);
            return;
        }

        using var head = reserved;
        if (Interlocked.Increment(ref _uncounted) > MaxUncounted)
        {
            Interlocked.Decrement(ref _uncounted);
            await RunInPlaceAsync(context, next, owner);
            return;
        }

        try
        {
            await next(context);
        }
        finally
        {
            Interlocked.Decrement(ref _uncounted);
        }
    }

    /// <summary>Returns the owner of a request; null if its route needs no rights. Without tokens, the route decides.</summary>
    private static string? OwnerOf(HttpContext context)
    {
        if (RouteRights.IsPublic(context.Request.Path))
            return null;
        if (AccessGuard.GrantOf(context) is { } grant)
            return ClientAdmission.OwnerOf(grant);
        return RouteRights.Of(context.GetEndpoint(), context.Request.Method) switch
        {
            RouteAccess.None => null,
            RouteAccess.ReadTenant or RouteAccess.WriteTenant =>
                context.Request.RouteValues["name"] is string tenant && RaftKvOptions.IsName(tenant) ? tenant : null,
            _ => ClientAdmission.Administrators,
        };
    }

    private static Task RefuseAsync(HttpContext context, string reason)
    {
        context.Response.Headers.RetryAfter = "1";
        return EventStream.IsRequested(context) ? EventStream.SendRetryAsync(context, reason)
            : new Problem(ProblemCode.Unavailable, reason) { Cause = UnavailableCause.Overloaded }.WriteAsync(context);
    }

    private static async Task RunWithHeadAsync(HttpContext context, RequestDelegate next, MemoryAccount.Allotment head)
    {
        using (head)
            await next(context);
    }

    private async Task RunInPlaceAsync(HttpContext context, RequestDelegate next, string owner)
    {
        using var request = new OpenRequest(context);
        using var place = shared.Accept(request.Abort);
        await (place.TryEnter(owner) ? next(context) : RefuseAsync(context, NoPlace));
    }

    /// <summary>Aborts a request only before its end, because the web server uses the context again.</summary>
    private sealed class OpenRequest(HttpContext context) : IDisposable
    {
        private readonly Lock _gate = new();
        private bool _hasEnded;

        public void Abort()
        {
            lock (_gate)
            {
                if (!_hasEnded)
                    context.Abort();
            }
        }

        public void Dispose()
        {
            lock (_gate)
                _hasEnded = true;
        }
    }
}
