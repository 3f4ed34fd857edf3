using RaftKv.Tests.Harness.Scheduling;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>Permits of a lock that an owner certainly holds from <paramref name="Known"/> to <see cref="End"/>.</summary>
/// <param name="Group">Group of the lock.</param>
/// <param name="Lock">Name of the lock.</param>
/// <param name="Owner">The owner.</param>
/// <param name="Token">Fencing token.</param>
/// <param name="Asked">Time of the request.</param>
/// <param name="Known">Time of the reply.</param>
internal sealed record LockGrant(uint Group, string Lock, string Owner, long Token, long Asked, long Known)
{
    /// <summary>Number of permits.</summary>
    public required int Permits { get; init; }

    /// <summary>End of the claim. No other owner may have the permits before.</summary>
    public long End { get; set; }

    /// <summary>Time of the request from which <see cref="End"/> counts.</summary>
    public long RenewedAt { get; set; } = Asked;

    /// <inheritdoc/>
    public override string ToString() =>
        $"{Owner}'s {Permits} of {Lock} of group {Group}, token {Token}, asked for at {Show(Asked)}, known at {Show(Known)}, until {Show(End)}";
}

/// <summary>Checks locks: the permits held never exceed the lock's permits, and a request after a grant gets a greater token.</summary>
internal sealed class LockGrants
{
    private readonly List<LockGrant> _grants = [];

    /// <summary>Checks a new or renewed grant.</summary>
    /// <param name="grant">The grant.</param>
    /// <param name="of">Number of the lock's permits.</param>
    public void Check(LockGrant grant, int of)
    {
        if (!_grants.Contains(grant))
            _grants.Add(grant);
        var others = _grants.Where(g => g != grant && g.Group == grant.Group && g.Lock == grant.Lock).ToList();
        if (others.Find(g => g.Token >= grant.Token && g.Known < grant.Asked) is { } later)
            throw new SimulationViolationException($"{grant} came after {later}");
        // The number of held permits is highest right after a grant.
        foreach (var at in others.Append(grant).Select(g => Math.Max(g.Known, grant.Known)).Where(at => at < grant.End))
        {
            var holders = others.Where(g => g.Known <= at && at < g.End).Append(grant).ToList();
            if (holders.Sum(g => (long)g.Permits) > of)
                throw new SimulationViolationException($"more than {of} is held at {Show(at)}: {string.Join("; ", holders)}");
        }

        _grants.RemoveAll(g => g.Group == grant.Group && g.End + (10 * Second) < grant.Asked);
    }
}
