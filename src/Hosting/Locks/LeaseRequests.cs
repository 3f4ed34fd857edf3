using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Locks;

/// <summary>Creates, renews and ends leases. A lease is a lock with a random name.</summary>
internal static class LeaseRequests
{
    public static Task<HeldLock> CreateLeaseAsync(
        this TenantClient client, TimeSpan timeToLive, string? near = null, CancellationToken cancellationToken = default)
    {
        var tag = System.Text.Encoding.UTF8.GetString(KeyPartitioner.TagOf(StrictText.Encode(near ?? "", nameof(near))));
        if (tag.Contains('}', StringComparison.Ordinal))
            throw new ArgumentException(
                $"'{near}' has a closing brace and no {{tag}}: give it one, so that other keys can share its partition.", nameof(near));
        // For a lock, zero stands for the default.
        if (timeToLive == TimeSpan.Zero)
            throw new ArgumentOutOfRangeException(nameof(timeToLive), timeToLive, "The time to live of a lock is 100 ms to 1 day.");
        return client.LockAsync(
            $"{(tag.Length == 0 ? "" : $"{{{tag}}}")}lease-{Ambient.NewGuid():N}", new LockOptions { TimeToLive = timeToLive }, cancellationToken);
    }

    public static async Task<bool> KeepLeaseAsync(
        this TenantClient client, LockToken lease, TimeSpan timeToLive, CancellationToken cancellationToken = default)
    {
        var (key, _, milliseconds) = client.EncodeClaim(LockToken.Checked(lease).Lock, "lease", timeToLive);
        var operation = client.Rent<LockState>(key, OperationKind.Write, null);
        operation.QuotaRefusal = null;
        RenewLockCommand.Encode(operation.Command, key, lease.FencingToken, milliseconds);
        return (await client.RunAsync(operation, LockRequests.ReadLock, cancellationToken).ConfigureAwait(false)).IsHeld;
    }

    public static ValueTask<bool> RevokeLeaseAsync(this TenantClient client, LockToken lease, CancellationToken cancellationToken = default)
    {
        var (key, _, _) = client.EncodeClaim(LockToken.Checked(lease).Lock, "lease", LockRequests.LongestTimeToLive);
        var operation = client.Rent<bool>(key, OperationKind.Write, null);
        operation.QuotaRefusal = null;
        ReleaseLockCommand.Encode(operation.Command, key, lease.FencingToken);
        return client.RunAsync(operation, LockRequests.ReadReleased, cancellationToken);
    }
}
