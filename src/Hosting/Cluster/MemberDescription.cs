using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Cluster;

/// <summary>A member of the cluster and its groups.</summary>
/// <param name="Name">Name of the member.</param>
/// <param name="Address">Address at which its peers reach it.</param>
/// <param name="Alive">True if the answering node is connected to it.</param>
/// <param name="Draining">True if its votes move to other nodes. It still serves clients, and can be removed once
/// <paramref name="Votes"/> is 0.</param>
/// <param name="Votes">Number of groups in which it votes, with the meta group.</param>
/// <param name="Leads">Number of groups that it leads.</param>
public sealed record MemberDescription(string Name, string Address, bool Alive, bool Draining, int Votes, int Leads)
{
    /// <summary>Version of its program; null if it has not connected since the answering node started.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Version { get; init; }

    /// <summary>Reason why the votes of a draining member cannot move now; null if none is known.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? DrainObstacle { get; init; }
}

/// <summary>The change of the members is not possible. The message has the reason. Nothing was changed.</summary>
public sealed class MembershipException(string message) : RaftKvException(message);

/// <summary>The member does not exist.</summary>
public sealed class UnknownMemberException(string name) : RaftKvException($"There is no node {name} in the cluster.");
