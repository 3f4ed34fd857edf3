using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Status;

/// <summary>
/// Numbers of keys and elements in some groups. They include records that have expired or lost their key, until these are removed.
/// </summary>
internal sealed class KeyCounts
{
    // Without the kinds that are only reserved.
    private static readonly ValueKind[] Kinds = [.. Enum.GetValues<ValueKind>().Where(k => ValueKindTable.Find(ValueKindTable.NameOf(k)) == k)];

    private readonly long[] _keys = new long[Kinds.Length];

    /// <summary>Number of keys for each kind, with the name of the kind.</summary>
    public IEnumerable<(string Kind, long Count)> Keys =>
        Kinds.Select((kind, i) => (System.Text.Encoding.ASCII.GetString(ValueKindTable.NameOf(kind)), _keys[i]));

    /// <summary>Number of elements in large collections.</summary>
    public long Elements { get; private set; }

    /// <summary>Adds the partitions that a group serves, in constant time for each. Called by the thread of its shard.</summary>
    public void Add(StateMachine machine)
    {
        var state = machine.State;
        foreach (var partition in state.Partitions.Where(machine.IsServed))
        {
            for (var i = 0; i < Kinds.Length; i++)
                _keys[i] += state.CountOfKind(new Space(partition, Keyspace.User), Kinds[i]);
            Elements += state.CountElements(new Space(partition, Keyspace.Elements));
        }
    }
}
