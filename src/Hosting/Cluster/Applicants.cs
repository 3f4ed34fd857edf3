using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>The empty nodes that wait for the places of disconnected members, as far as they ask this node. Thread-safe.</summary>
/// <remarks>
/// Invariant: a wait goes on through restarts of the empty node, and begins anew after the member was back: <c>ReadmissionTests</c>.
/// </remarks>
internal sealed class Applicants(NodeLink link)
{
    /// <summary>Nanoseconds after its last round at which an empty node counts as stopped. A longer gap adds nothing to its wait.</summary>
    private const long MaxSilence = 15_000_000_000;

    /// <summary>Nanoseconds without a round after which a wait begins anew. Kubernetes pauses for up to 5 minutes between two starts.</summary>
    private const long MaxPause = 360_000_000_000;

    // By the number of the member.
    private readonly Dictionary<ulong, Applicant> _applicants = [];

    /// <summary>Notes a round of an empty node. Returns the seconds for which it has waited while this node had a leader.</summary>
    public int OnRound(Member member, string address)
    {
        var runtime = link.Node.Runtime;
        if (runtime.IsConnected(member.Number) || !HostPort.TryParse(address, AddressUse.Advertise, out var place, out _))
            return 0;
        var next = new Applicant(place.ToString(), runtime.DisconnectedAt(member.Number), runtime.Now, 0);
        lock (_applicants)
        {
            if (_applicants.GetValueOrDefault(member.Number) is { } last && (last.Address, last.Absence) == (next.Address, next.Absence)
                && next.Time - last.Time is <= MaxPause and var gap)
                next = next with { Waited = last.Waited + (gap <= MaxSilence && runtime.Meta.IsLeaderReachable ? gap : 0) };
            _applicants[member.Number] = next;
        }

        return (int)(next.Waited / 1_000_000_000);
    }

    /// <summary>Describes the empty node that waits for the place of a member; null if none has asked this node lately.</summary>
    public string? Describe(ulong member)
    {
        lock (_applicants)
        {
            var runtime = link.Node.Runtime;
            return _applicants.GetValueOrDefault(member) is { } last && !runtime.IsConnected(member) && runtime.Now - last.Time <= MaxSilence
                ? $"a node with an empty data directory at {last.Address} waits to take this member's place; unless the member's data is lost, "
                    + "check the path and the mounts there"
                : null;
        }
    }

    /// <param name="Address">Address of the empty node.</param>
    /// <param name="Absence">Identifies the member's present absence.</param>
    /// <param name="Time">Monotonic nanoseconds of the latest round.</param>
    /// <param name="Waited">Nanoseconds of the wait so far.</param>
    private sealed record Applicant(string Address, long? Absence, long Time, long Waited);
}
