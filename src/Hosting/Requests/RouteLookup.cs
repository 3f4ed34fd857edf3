using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Strings;

namespace RaftKv.Hosting.Requests;

/// <summary>Waits for the routes of a tenant.</summary>
internal static class RouteLookup
{
    /// <summary>Returns the tenant's partitions. Asks the cluster if the router does not know them yet.</summary>
    public static async ValueTask<KeyLayout> FindLayoutAsync(this TenantClient client, ReadOptions options, CancellationToken cancellationToken)
    {
        KeyLayout? layout;
        for (RetryDeadline? deadline = null; (layout = client.Keys.Layout) is null;)
        {
            deadline?.Check("the partitions of the tenant could not be read from the catalogue", UnavailableCause.NoLeader);
            deadline ??= new RetryDeadline(client.Executor, options.Timeout ?? client.Timeout);
            // Unlike a mere look-up, a read waits for a tenant that is being created, and fails as any other request would.
            await ReachAsync(client, options, cancellationToken).ConfigureAwait(false);
            await client.WaitForRoutesAsync(null, cancellationToken).ConfigureAwait(false);
        }

        return layout;
    }

    /// <summary>
    /// Looks up the routes, unless the router has another layout than <paramref name="outdated"/> already. Returns the failure of the look-up,
    /// which the caller's next request would also throw.
    /// </summary>
    public static async ValueTask<Refusal?> WaitForRoutesAsync(
        this TenantClient client, KeyLayout? outdated, CancellationToken cancellationToken)
    {
        if (client.Keys.Layout != outdated)
            return null;
        var refresh = BeginRefresh(client);
        // The routes may have been published meanwhile. Then this look-up is a second one, which can wait for a leader.
        return client.Keys.Layout != outdated ? null : await refresh.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns a client for the tenant that has the name now, even if its first request comes much later. Does not wait.</summary>
    public static TenantClient PinNow(this TenantClient client)
    {
        var pinned = client.Pin();
        (pinned.Keys as PinnedRouter)?.BeginLookup(client.Executor.Now + TenantChecks.Nanoseconds(null, client.Timeout));
        return pinned;
    }

    /// <summary>Returns the id of a pinned client's tenant; 0 for the default tenant. Sends a read if the tenant is not decided yet.</summary>
    public static async ValueTask<uint> FindPinnedIdAsync(this TenantClient client, CancellationToken cancellationToken)
    {
        if (client.Keys is not PinnedRouter pinned)
            return 0;
        if (pinned.Id == 0)
            await ReachAsync(client, default, cancellationToken).ConfigureAwait(false);
        Invariant.That(pinned.Id != 0, "the first answer decides the tenant");
        return pinned.Id;
    }

    /// <summary>Returns a client for a tenant whose id the caller has read from the catalogue.</summary>
    /// <exception cref="UnavailableException">The catalogue did not answer.</exception>
    public static async ValueTask<TenantClient> PinAsync(this TenantClient client, uint id, CancellationToken cancellationToken)
    {
        // A router that still has an earlier tenant would take this one for dropped.
        if (client.Keys.Layout?.Tenant != id
            && await BeginRefresh(client).WaitAsync(cancellationToken).ConfigureAwait(false) is { Kind: not RefusalKind.NoTenant } failure)
            throw failure.ToException();
        return client.Pin(id);
    }

    /// <summary>Waits until a tenant that was just opened knows its groups, and so their log times.</summary>
    public static async Task AwaitLogTimesAsync(this TenantClient client, CancellationToken cancellationToken)
    {
        if (await client.WaitForRoutesAsync(null, cancellationToken).ConfigureAwait(false) is { Kind: not RefusalKind.NoTenant } failure)
            throw failure.ToException();
    }

    private static Task<Refusal?> BeginRefresh(TenantClient client)
    {
        var refresh = new Refresh(client.Clock);
        if (client.Executor.OpenCalls?.Add(refresh.Open) is { } failure)
            refresh.End(failure);
        else
            client.Keys.Refresh(client.Executor.Now + TenantChecks.Nanoseconds(null, client.Timeout), refresh.End);
        return refresh.Task;
    }

    /// <summary>Sends a read that only has to be answered.</summary>
    private static ValueTask<bool> ReachAsync(TenantClient client, ReadOptions options, CancellationToken cancellationToken)
    {
        var operation = client.RentWithoutQuota<bool>(TenantChecks.Kind(options.Consistency), options.Timeout);
        operation.Address(client.Keys, client.Keys.HashOf([]));
        GetCommand.Encode(operation.Command, [], headerOnly: true);
        return client.RunAsync(operation, ReadAnyAnswer, cancellationToken);
    }

    private static bool ReadAnyAnswer(Operation operation)
    {
        TenantChecks.ThrowUnlessCompleted(operation);
        return true;
    }

    /// <summary>A look-up ends on a shard's thread, where its caller must not continue.</summary>
    private sealed class Refresh(ClientClock clock) : TaskCompletionSource<Refusal?>, IPoolWork, IOpenCall
    {
        private Refusal? _failure;

        public LinkedListNode<IOpenCall> Open => field ??= new(this);

        public void End(Refusal? failure)
        {
            _failure = failure;
            clock.Continue(this);
        }

        void IOpenCall.EndWithoutAnswer(Refusal reason) => End(reason);

        void IPoolWork.Run()
        {
            OpenCalls.Remove(Open);
            TrySetResult(_failure);
        }
    }
}
