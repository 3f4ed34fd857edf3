using System.Globalization;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Checks elections by locks. Leaders publish their token in a key that lives as long as their leadership. Observers never see an earlier
/// leader after a later one, and see the current leader as soon as it has published its token.
/// </summary>
internal sealed class ElectionWrites(Cluster cluster)
{
    /// <summary>Lock of the election.</summary>
    public const string Lock = "{election}";

    private const string Key = "{election}/leader";

    // For each group: the greatest token seen or published, and the last leader that has published its token.
    private readonly Dictionary<uint, (long Seen, LockGrant? Leader)> _groups = [];

    /// <summary>Publishes a leader's token, possibly after the end of its leadership.</summary>
    public async Task ProclaimAsync(Client client, LockGrant grant)
    {
        var before = _groups.GetValueOrDefault(client.Group).Seen;
        var token = grant.Token.ToString(CultureInfo.InvariantCulture);
        var reply = await client.AskAsync("LEASE.SET", Lock, token, Key, token);
        cluster.History.Count("proclaimed", reply is { ErrorCode: "STALETOKEN" } ? EventType.Fail : Client.Judge(reply));
        if (reply is not { IsError: false })
            return;
        if (grant.Token < before)
            throw new SimulationViolationException($"{grant} was proclaimed after token {before}");
        var known = _groups.GetValueOrDefault(client.Group);
        _groups[client.Group] = (Math.Max(known.Seen, grant.Token), known.Leader is { } other && other.Token > grant.Token ? other : grant);
    }

    /// <summary>Reads the current leader.</summary>
    public async Task ObserveAsync(Client client)
    {
        var (seen, leader) = _groups.GetValueOrDefault(client.Group);
        var reply = await client.AskAsync("GET", Key);
        cluster.History.Count("observed", Client.Judge(reply));
        if (reply is not { IsError: false })
            return;
        var token = reply.IsNil ? 0 : long.Parse(reply.Text!, CultureInfo.InvariantCulture);
        if (token != 0 && token < seen)
            throw new SimulationViolationException($"{client.Name} saw leader {token} of group {client.Group} after leader {seen}");
        if (token == 0 && leader is not null && cluster.Scheduler.Now + (cluster.Options.MovesPartitions ? 60 * Millisecond : 0) < leader.End)
            throw new SimulationViolationException($"{client.Name} saw no leader of group {client.Group}, and it was {leader}");
        var known = _groups.GetValueOrDefault(client.Group);
        _groups[client.Group] = known with { Seen = Math.Max(known.Seen, token) };
    }
}
