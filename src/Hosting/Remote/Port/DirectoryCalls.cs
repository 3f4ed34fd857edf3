using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Remote;

/// <summary>Runs the administrative calls of clients, and records them in the audit log under the name of their token.</summary>
internal sealed class DirectoryCalls(LocalTenantOperations tenants, AuditTrail? audit)
{
    public async Task<DirectoryReply> RunAsync(DirectoryCall call, TokenGrant grant, string address, CancellationToken cancellationToken)
    {
        if (!grant.IsAdministrator && !(call.Action == DirectoryCall.Describe && grant.AdmitsTo(call.Tenant)))
            return new() { Error = nameof(ClientAccessException), Text = "This method needs the token of an administrator." };
        AuditTrail.SetRecorded();
        var record = call.IsReadOnly ? null : audit?.Begin(grant.Name, address, call.Action, call.Tenant);
        try
        {
            var reply = await ExecuteAsync(call, cancellationToken).ConfigureAwait(false);
            record?.End(call.Action == DirectoryCall.Change && !reply.IsDone ? "the settings had changed meanwhile" : "done");
            return reply;
        }
        catch (Exception e) when (e is RaftKvException or ArgumentException)
        {
            record?.End(e.Message);
            return new()
            {
                Error = e is ArgumentException ? nameof(ArgumentException) : e.GetType().Name,
                Cause = (e as UnavailableException)?.Cause ?? UnavailableCause.Other,
                IsPartial = PartialEffect.IsMarked(e),
                Text = e.Message,
            };
        }
    }

    private async Task<DirectoryReply> ExecuteAsync(DirectoryCall call, CancellationToken cancellation)
    {
        switch (call.Action)
        {
            case DirectoryCall.Create:
                await tenants.CreateAsync(call.Tenant, call.Settings, cancellation).ConfigureAwait(false);
                return new();
            case DirectoryCall.Change:
                var isDone = false;
                await tenants.AlterAsync(call.Tenant, Change, cancellation).ConfigureAwait(false);
                return new() { IsDone = isDone };

                TenantSettings Change(TenantSettings now)
                {
                    // A client of version 0.5 does not know the maximum of partitions, and must not reset it.
                    var unknown = call is { Expected.MaxPartitions: 0, Settings.MaxPartitions: 0 } ? now.MaxPartitions : 0;
                    isDone = (unknown == 0 ? now : now with { MaxPartitions = 0 }) == call.Expected;
                    return !isDone ? now : unknown == 0 ? call.Settings! : call.Settings! with { MaxPartitions = unknown };
                }

            case DirectoryCall.Drop:
                return new() { IsDone = await tenants.DropAsync(call.Tenant, cancellation).ConfigureAwait(false) };
            case DirectoryCall.CreateToken:
                return new() { Text = await tenants.CreateTokenAsync(call.Tenant, cancellation).ConfigureAwait(false) };
            case DirectoryCall.RevokeTokens:
                await tenants.RevokeTokensAsync(call.Tenant, cancellation).ConfigureAwait(false);
                return new();
            case DirectoryCall.Move when call.ShouldWait:
                await tenants.MoveAsync(call.Tenant, call.Partition, call.Group, cancellation).ConfigureAwait(false);
                return new();
            case DirectoryCall.Move:
                var move = await tenants.BeginMoveAsync(call.Tenant, call.Partition, call.Group, call.IsDryRun, cancellation).ConfigureAwait(false);
                return new() { Moves = [move] };
            case DirectoryCall.List:
                return new() { Tenants = await tenants.ListAsync(cancellation).ToListAsync(cancellation).ConfigureAwait(false) };
            case DirectoryCall.Describe:
                return new() { Tenants = [await tenants.DescribeAsync(call.Tenant, cancellation).ConfigureAwait(false)] };
            case DirectoryCall.ListMoves:
                return new() { Moves = await tenants.ListMovesAsync(cancellation).ToListAsync(cancellation).ConfigureAwait(false) };
            default:
                throw new RaftKvException("The node does not know this method. Upgrade the nodes before their clients.");
        }
    }
}
