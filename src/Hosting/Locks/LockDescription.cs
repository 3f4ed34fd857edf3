using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Hosting.Locks;

/// <summary>A holder of a lock.</summary>
/// <param name="Owner">Name of the owner.</param>
/// <param name="FencingToken">Fencing token of the owner.</param>
/// <param name="Since">Time at which the lock was granted, by the wall clocks of the nodes.</param>
public sealed record LockHolder(string Owner, ulong FencingToken, DateTimeOffset Since)
{
    /// <summary>
    /// Time at which the owner loses the lock unless it renews it or the cluster has an outage; null if it is not known at the moment.
    /// </summary>
    public DateTimeOffset? ExpiresAt { get; init; }
}

/// <summary>A lock with holders or waiting owners.</summary>
/// <param name="Name">Name of the lock.</param>
/// <param name="Holders">Holders, the oldest first. Shared locks and semaphores can have several.</param>
/// <param name="Waiting">Waiting owners, the next one first.</param>
public sealed record LockDescription(string Name, IReadOnlyList<LockHolder> Holders, IReadOnlyList<string> Waiting)
{
    internal static LockDescription Of(KeyEntry entry, GroupTime time)
    {
        var value = LockValue.Read(entry.Entry.Value.Span);
        // The record expires with the first claim. While it removes the keys of an ended lease, it is due earlier.
        var first = value.EndedLeases.Count == 0 ? entry.Entry.ExpiresAt : null;
        return new LockDescription(
            entry.Name,
            [
                .. value.Holders.Select(h =>
                    new LockHolder(Encoding.UTF8.GetString(h.Owner), h.Token, DateTimeOffset.FromUnixTimeMilliseconds(time.ToWall(h.Since)))
                    {
                        ExpiresAt = first?.AddMilliseconds(h.Deadline - value.Earliest),
                    }),
            ],
            [.. value.Waiters.Select(w => Encoding.UTF8.GetString(w.Owner))]);
    }
}
