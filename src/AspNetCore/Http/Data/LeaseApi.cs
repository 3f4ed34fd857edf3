using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Leases: POST (create), PUT (keep alive, and write a key that ends with the lease) and DELETE (revoke, with ?token=T)
/// /v1/tenants/NAME/leases/LEASE. Errors: 409 if the name is in use, 410 if the lease has ended. GET
/// /v1/tenants/NAME/locks lists leases, too.
/// </summary>
internal static class LeaseApi
{
    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants)
    {
        routes.MapPost("/v1/tenants/{name}/leases/{lease}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var request = await ReadAsync(context);
            var options = new LockOptions { TimeToLive = LockRequest.ToTimeToLive(request.TtlMs), Wait = TimeSpan.Zero };
            // LockAcquisition asks for the outcome itself, and follows it with other writes.
            RequestNotes.SetWriteRole(context, WriteRole.None);
            var state = await tenants.Open(context, name)
                .AcquireLockAsync(LockApi.NameOf(context), $"lease-{Guid.NewGuid():N}", options, context.RequestAborted);
            return state.IsHeld ? ApiResponse.Created(state)
                : throw new ProblemException(ProblemCode.AlreadyExists, "A lease or lock with this name exists; nothing was changed.");
        })).WithMetadata(new RouteDescription("createLease", "Creates a lease.")
        {
            Body = typeof(LeaseRequest),
            Answers = [new(StatusCodes.Status201Created, typeof(LockState))],
        });
        routes.MapPut("/v1/tenants/{name}/leases/{lease}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var request = await ReadAsync(context);
            if (request.Token == 0)
                throw new ArgumentException("The body must contain the token of the lease: {\"token\":17}.");
            var (tenant, lease) = (tenants.Open(context, name), new LockToken(LockApi.NameOf(context), request.Token));
            RequestNotes.SetWriteRole(context, WriteRole.Attempt);
            if (!await tenant.KeepLeaseAsync(lease, LockRequest.ToTimeToLive(request.TtlMs), context.RequestAborted))
                throw HasEnded();
            RequestNotes.SetWriteRole(context, WriteRole.Last);
            try
            {
                if (request.Key is { } key)
                    await tenant.PutAsync(key, request.Value, new WriteOptions { Lease = lease }, context.RequestAborted);
            }
            catch (Exception e) when (e is RaftKvException or ArgumentException && Problem.Of(e) is { Outcome: ProblemOutcome.Refused } refusal)
            {
                throw new ProblemException(refusal with
                {
                    Outcome = ProblemOutcome.Unknown,
                    Detail = $"The lease was renewed, but the key was refused: {refusal.Detail}",
                });
            }

            return ApiResponse.NoContent;
        })).WithMetadata(new RouteDescription("keepLease", "Keeps a lease, and can write a key that ends with it.") { Body = typeof(LeaseRequest) });
        routes.MapDelete("/v1/tenants/{name}/leases/{lease}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            if (!ulong.TryParse(context.Request.Query["token"], out var token))
                throw new ArgumentException("The parameter 'token' must be the token of the lease.");
            return await tenants.Open(context, name).RevokeLeaseAsync(new LockToken(LockApi.NameOf(context), token), context.RequestAborted)
                ? ApiResponse.NoContent : throw HasEnded();
        })).WithMetadata(new RouteDescription("revokeLease", "Revokes a lease with its keys.")
        {
            Parameters = [new("token", typeof(ulong), "Token of the lease.") { IsRequired = true }],
        });
    }

    private static ProblemException HasEnded() => new(ProblemCode.LockLost, "The lease has ended.");

    private static async Task<LeaseRequest> ReadAsync(HttpContext context) =>
        await ApiResponse.ReadJsonAsync<LeaseRequest>(context) ?? new LeaseRequest();
}
