using System.Collections.Immutable;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Tenants;

/// <summary>Writes hashes of a partition that moves, and remembers their fields. Most have few fields and are large by their bytes.</summary>
internal sealed class MovedHashes(MemoryGroups groups, SeededRandom random)
{
    private static readonly ImmutableSortedDictionary<string, string> Empty = ImmutableSortedDictionary<string, string>.Empty;

    private readonly Dictionary<string, ImmutableSortedDictionary<string, string>> _hashes = [];

    public IEnumerable<string> Keys => _hashes.Where(hash => !hash.Value.IsEmpty).Select(hash => hash.Key);

    public void Clear() => _hashes.Clear();

    /// <summary>Sends a command to the first of the routes that serves the partition.</summary>
    public void Write(IEnumerable<PartitionRoute> routes)
    {
        var (key, other, name) = ($"h{random.Below(5)}", $"h{random.Below(5)}", $"{random.Below(4)}");
        var (fields, value) = (_hashes.GetValueOrDefault(key, Empty), new string('x', random.Chance(400) ? 1_024 : 1) + random.Below(1_000));
        var (kind, isCopy, fails) = (random.Below(10), random.Chance(300), random.Chance(100));
        foreach (var route in routes)
        {
            var status = new CommandResult(groups.Apply(route, fails ? into => FailingTransaction.Encode(into, Encode) : Encode)).Status;
            if (status == ResultStatus.Moved)
                continue;
            Assert.Equal(kind >= 8 && fields.IsEmpty ? ResultStatus.NotFound : fails ? ResultStatus.NotAnInteger : ResultStatus.Ok, status);
            if (status != ResultStatus.Ok)
                return;
            _hashes[key] = kind < 5 ? fields.SetItem(name, value) : kind < 7 ? fields.Remove(name) : kind >= 8 && isCopy ? fields : Empty;
            if (kind >= 8)
                _hashes[other] = fields;
            return;
        }

        void Encode(PooledBuffer into)
        {
            if (kind < 5)
                ElementPutCommand.Encode(into, ValueKind.Hash, Bytes(key), Bytes(name), Bytes(value));
            else if (kind < 7)
                ElementRemoveCommand.Encode(into, ValueKind.Hash, Bytes(key), Bytes(name));
            else if (kind == 7)
                DeleteCommand.Encode(into, Bytes(key));
            else
                RenameCommand.Encode(into, Bytes(key), Bytes(other), copy: isCopy);
        }
    }

    /// <summary>Applies the entry with which a leader removes garbage.</summary>
    public void Collect(uint group) => groups.Apply(new PartitionRoute(group, 0), into => ExpireDueCommand.Encode(into, 1_000));

    /// <summary>Checks the hashes of a partition that has arrived. Its garbage is removed first, which must take no live element.</summary>
    public void Check(PartitionRoute route, Func<string, bool> holds)
    {
        var state = groups.MachineOf(route.Group).State;
        Assert.Null(CollectionCheck.FindProblem(state, route.Partition));
        // Garbage is due in the millisecond after its entry.
        groups.SetAhead(route.Group, 1);
        Collect(route.Group);
        Assert.Equal(0, state.Count(new Space(route.Partition, Keyspace.Garbage)));
        foreach (var key in Keys.Where(holds))
        {
            var result = new CommandResult(groups.Apply(route, into => ElementScanCommand.Encode(into, ValueKind.Hash, Bytes(key), ElementPage.All)));
            var found = new List<KeyValuePair<string, string>>();
            for (var list = new ElementList(new CollectionResult(result).Items); list.MoveNext();)
                found.Add(new(Encoding.UTF8.GetString(list.Name), Encoding.UTF8.GetString(list.Value)));
            Assert.True(found.SequenceEqual(_hashes[key]), $"hash {key} has other fields in {route} than were written");
        }
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
