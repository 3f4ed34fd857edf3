using RaftKv.Consensus.Groups;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Tenants;

/// <summary>The groups of a cluster, and the memory and disk space that its nodes have left until they are full.</summary>
/// <param name="Groups">The groups with their nodes.</param>
/// <param name="Members">All nodes.</param>
/// <param name="Connected">The members that this node reaches, with itself.</param>
/// <param name="Rooms">The nodes that have told their room; at least one.</param>
/// <param name="IsMoving">True if groups are about to change their nodes, as in the first seconds of a new cluster.</param>
internal sealed record ClusterRoom(
    GroupMap Groups, Membership Members, IReadOnlySet<ulong> Connected, IReadOnlyDictionary<ulong, StateSize> Rooms, bool IsMoving);
