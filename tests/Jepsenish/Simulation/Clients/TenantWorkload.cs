using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Clients change between tenants on one connection with AUTH and RESET, leaving transactions, watched keys and subscriptions behind. The
/// tenants' keys have equal names. <see cref="TenantOffice"/> changes tokens and tenants meanwhile, and <see cref="TenantVisitor"/> checks
/// the replies.
/// </summary>
internal sealed class TenantWorkload(Cluster cluster) : IWorkload
{
    private readonly TenantOffice _office = new(cluster);
    private readonly Dictionary<int, TenantVisitor> _visitors = [];
    private long _values;

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        if (_visitors.Count == 0)
            Open();
        if (!_visitors.TryGetValue(client.Number, out var visitor))
            _visitors.Add(client.Number, visitor = new TenantVisitor(client, _office));
        for (var visits = client.Random.Between(1, 2); visits > 0; visits--)
        {
            // RESP3, so that subscribed clients can send any command.
            if (visitor.IsInTransaction || client.Random.Chance(400))
            {
                if (!await visitor.ResetAsync())
                    return;
            }

            if (await AuthenticateAsync(client, visitor) is not { } isAdmitted)
                return;
            for (var steps = client.Random.Between(1, 4); steps > 0; steps--)
            {
                if (!await (isAdmitted ? UseAsync(client, visitor) : visitor.TryWithoutAdmissionAsync()))
                    return;
            }
        }
    }

    /// <inheritdoc/>
    public Task FinishAsync(Client client) => Task.CompletedTask;

    /// <inheritdoc/>
    public void Check()
    {
        // Each reply was checked when it arrived.
    }

    private void Open()
    {
        foreach (var name in TenantOffice.Names)
            cluster.Scheduler.After(Microsecond, () => _ = GuardAsync(name));
    }

    private async Task GuardAsync(string name)
    {
        try
        {
            await _office.KeepAsync(name);
        }
#pragma warning disable CA1031 // whatever it is, it is a finding
        catch (Exception e)
#pragma warning restore CA1031
        {
            cluster.Problem ??= e;
        }
    }

    /// <summary>
    /// Authenticates with any token, usually a recent one, and sometimes for the wrong tenant. Returns null without a reply.
    /// </summary>
    private async Task<bool?> AuthenticateAsync(Client client, TenantVisitor visitor)
    {
        if (_office.Tokens.Count == 0)
        {
            await client.Sleep(10 * Millisecond);
            return null;
        }

        var latest = client.Random.Chance(800) ? Math.Max(0, _office.Tokens.Count - 6) : 0;
        var token = _office.Tokens[client.Random.Between(latest, _office.Tokens.Count - 1)];
        return await visitor.AuthenticateAsync(token, client.Random.Chance(100) ? client.Random.Pick(TenantOffice.Names) : token.Life.Name);
    }

    private async Task<bool> UseAsync(Client client, TenantVisitor visitor)
    {
        var key = $"k{client.Random.Below(cluster.Options.Keys)}";
        var value = string.Create(CultureInfo.InvariantCulture, $"{visitor.Life!.Mark}{++_values}");
        switch (client.Random.Below(visitor.IsInTransaction ? 5 : 10))
        {
            case 0:
                return await visitor.AskAsync("SET", key, value) is not null;
            case 1:
                return await visitor.AskAsync("GET", key) is not null;
            case 2:
                return await visitor.AskAsync("SET", $"of {visitor.Life.Mark}", value) is not null;
            case 3:
                return visitor.IsInTransaction ? await visitor.ExecuteAsync() : await visitor.AskAsync("PUBLISH", "news", value) is not null;
            case 4 when visitor.IsInTransaction:
                return await visitor.TryToLeaveTransactionAsync(client.Random.Pick(_office.Tokens));
            case 4:
                return await visitor.AskAsync("KEYS", "*") is not null;
            case 5:
                return await visitor.SubscribeAsync("PSUBSCRIBE", "__keyspace@0__:*");
            case 6:
                return await visitor.SubscribeAsync("SUBSCRIBE", "news");
            case 7:
                // Makes the next EXEC fail in this tenant, but not in another.
                return await visitor.WatchAsync(key) && await visitor.AskAsync("SET", key, value) is not null;
            case 8:
                return await visitor.AcquireAsync("lock", string.Create(CultureInfo.InvariantCulture, $"{client.Name}-{_values}"));
            default:
                return await visitor.BeginAsync();
        }
    }
}
