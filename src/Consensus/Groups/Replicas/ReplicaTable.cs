using System.Collections;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// The replicas of a shard. <see cref="Scheduled"/> lists the ones with something to do in this turn. Used by the
/// shard's thread.
/// </summary>
internal sealed class ReplicaTable : IReadOnlyList<Replica>
{
    private readonly Dictionary<uint, Replica> _byGroup = [];
    private readonly List<Replica> _all = [];

    public int Count => _all.Count;

    /// <summary>Replicas that the shard processes in this turn. <see cref="Replica.Schedule"/> adds to it.</summary>
    public List<Replica> Scheduled { get; } = [];

    /// <summary>Replicas for whose entries this turn had no time. They go first in the next turn, in this order, so that none starves.</summary>
    public Queue<Replica> Skipped { get; } = [];

    public Replica this[int index] => _all[index];

    /// <summary>Returns the replica of a group; null if this node has none.</summary>
    public Replica? Find(uint group) => _byGroup.GetValueOrDefault(group);

    public void Add(Replica replica)
    {
        _byGroup.Add(replica.Group, replica);
        _all.Add(replica);
    }

    public void Remove(Replica replica)
    {
        _byGroup.Remove(replica.Group);
        _all.Remove(replica);
        Scheduled.Remove(replica);
    }

    /// <summary>Calls <see cref="Replica.Schedule"/> for all replicas.</summary>
    public void ScheduleAll()
    {
        foreach (var replica in _all)
            replica.Schedule();
    }

    public List<Replica>.Enumerator GetEnumerator() => _all.GetEnumerator();

    IEnumerator<Replica> IEnumerable<Replica>.GetEnumerator() => _all.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => _all.GetEnumerator();
}
