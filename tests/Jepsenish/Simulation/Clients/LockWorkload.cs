using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Clients wait for locks of their group, renew and release them, or abandon them: an exclusive lock, a reader-writer lock, a semaphore,
/// and the lock of an election. <see cref="LockGrants"/> checks the grants.
/// </summary>
internal sealed class LockWorkload(Cluster cluster) : IWorkload
{
    private const int All = int.MaxValue, Seats = 3;

    private readonly LockGrants _grants = new();
    private readonly FencedWrites _writes = new(cluster);
    private readonly ElectionWrites _election = new(cluster);
    private int _owners;

    /// <inheritdoc/>
    public Task StepAsync(Client client) => client.Random.Below(10) switch
    {
        0 => HoldAsync(client, "{semaphore}", Seats, 1, "PERMITS", "3"),
        1 => HoldAsync(client, "{shared}", All, 1, "SHARED"),
        2 => HoldAsync(client, "{shared}", All, All),
        3 => _election.ObserveAsync(client),
        4 => CampaignAsync(client),
        _ => WriteAsync(client),
    };

    /// <inheritdoc/>
    public Task FinishAsync(Client client) => Task.CompletedTask;

    /// <inheritdoc/>
    public void Check()
    {
        // Each grant was checked when it arrived.
    }

    /// <summary>Holds the lock that guards a key and writes the key.</summary>
    private async Task WriteAsync(Client client)
    {
        var life = LifeOf(client);
        if (await AcquireAsync(client, "{lock}", life, 1, 1) is not { } grant)
            return;
        _writes.OnGranted(client.Group, grant.Token);
        if (client.Random.Chance(200))
            await _writes.TryWithoutTokenAsync(client);
        if (client.Random.Chance(200))
            await _writes.LeaseAsync(client, grant.Token, grant.End);
        for (var renewals = client.Random.Below(4); renewals > 0; renewals--)
        {
            await client.Sleep(client.Random.Time(0, life / 2));
            // The node does not answer. The lock will expire.
            if (!await RenewAsync(client, grant, life, 1))
                return;
            await _writes.WriteAsync(client, grant.Token);
        }

        if (await ForgetsAsync(client, life))
            await _writes.WriteAsync(client, grant.Token);
        else
            await ReleaseAsync(client, grant);
    }

    /// <summary>Holds permits of a lock for a while.</summary>
    private async Task HoldAsync(Client client, string name, int of, int permits, params string[] kind)
    {
        var life = LifeOf(client);
        if (await AcquireAsync(client, name, life, of, permits, kind) is not { } grant)
            return;
        await client.Sleep(client.Random.Time(0, life / 2));
        if (await RenewAsync(client, grant, life, of) && !await ForgetsAsync(client, life))
            await ReleaseAsync(client, grant);
    }

    /// <summary>Campaigns for the leadership and publishes the token when elected.</summary>
    private async Task CampaignAsync(Client client)
    {
        var life = LifeOf(client);
        if (await AcquireAsync(client, ElectionWrites.Lock, life, 1, 1) is not { } grant)
            return;
        await _election.ProclaimAsync(client, grant);
        await client.Sleep(client.Random.Time(0, life / 2));
        await _election.ObserveAsync(client);
        if (await ForgetsAsync(client, life))
            await _election.ProclaimAsync(client, grant);
        else
            await ReleaseAsync(client, grant);
    }

    private async Task<LockGrant?> AcquireAsync(Client client, string name, long life, int of, int permits, params string[] kind)
    {
        var owner = string.Create(CultureInfo.InvariantCulture, $"{client.Name}-{++_owners}");
        var asked = cluster.Scheduler.Now;
        string[] wait = client.Random.Chance(600) ? ["WAIT", Milliseconds(client.Random.Time(1, 1_500) * Millisecond)] : [];
        var reply = await client.AskAsync(["LOCK.ACQUIRE", name, owner, Milliseconds(life), .. wait, .. kind]);
        cluster.History.Count("lock", Client.Judge(reply));
        if (reply is not { IsError: false, IsNil: false })
            return null;
        // After a wait the time to live starts with the grant, which was later than this.
        var token = long.Parse(reply.Text!, CultureInfo.InvariantCulture);
        var grant = new LockGrant(client.Group, name, owner, token, asked, cluster.Scheduler.Now)
        {
            Permits = permits,
            End = cluster.WallTime.EarliestEnd(asked, life)
        };
        _grants.Check(grant, of);
        return grant;
    }

    private async Task<bool> RenewAsync(Client client, LockGrant grant, long life, int of)
    {
        var asked = cluster.Scheduler.Now;
        var reply = await client.AskAsync("LOCK.RENEW", grant.Lock, grant.Owner, Milliseconds(life));
        cluster.History.Count("renewal", Client.Judge(reply));
        if (reply is not { IsError: false })
            return false;
        if (!reply.IsNil && reply.Text != grant.Token.ToString(CultureInfo.InvariantCulture))
            throw new SimulationViolationException($"{grant} was renewed with token {reply.Text}");
        // Less the drift of the clocks that measure a standstill.
        var standstill = cluster.Options.MovesPartitions ? -60 * Millisecond : cluster.Standstill.Since(grant.RenewedAt) / 100 * 95;
        if (reply.IsNil && cluster.Scheduler.Now < grant.End + standstill)
            throw new SimulationViolationException($"{grant} was lost before its time");
        if (reply.IsNil)
            return true;
        if (cluster.WallTime.EarliestEnd(asked, life) is var end && end > grant.End)
            (grant.End, grant.RenewedAt) = (end, asked);
        _grants.Check(grant, of);
        return true;
    }

    /// <summary>Stops some clients, so that their lock expires. They continue later without noticing.</summary>
    private static async Task<bool> ForgetsAsync(Client client, long life)
    {
        if (!client.Random.Chance(300))
            return false;
        await client.Sleep(client.Random.Time(0, 2 * life));
        return true;
    }

    private async Task ReleaseAsync(Client client, LockGrant grant)
    {
        grant.End = Math.Min(grant.End, cluster.Scheduler.Now);
        cluster.History.Count("unlock", Client.Judge(await client.AskAsync("LOCK.RELEASE", grant.Lock, grant.Owner)));
    }

    private static long LifeOf(Client client) => client.Random.Time(100, 2_000) * Millisecond;

    private static string Milliseconds(long life) => (life / Millisecond).ToString(CultureInfo.InvariantCulture);
}
