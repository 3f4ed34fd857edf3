using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Harness.State;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>The keys, elements, counts and garbage of large collections agree after each entry, and garbage does not stay.</summary>
internal static class CollectionSafety
{
    /// <summary>Checks a partition that an entry has changed.</summary>
    public static void Check(IGroupState state, uint partition)
    {
        if (state.Count(new Space(partition, Keyspace.Elements)) + state.Count(new Space(partition, Keyspace.Collections)) > 0
            && CollectionCheck.FindProblem(state, partition, IsServed(state, partition)) is { } problem)
            throw new SimulationViolationException($"collections: {problem}, in partition {partition} of group {state.Group} at {state.Applied}");
    }

    /// <summary>True if a partition that the group serves has garbage. Other partitions keep theirs until they arrive or are dropped.</summary>
    public static bool HasGarbage(IGroupState state) =>
        state.Partitions.Any(partition => state.Count(new Space(partition, Keyspace.Garbage)) > 0 && IsServed(state, partition));

    private static bool IsServed(IGroupState state, uint partition)
    {
        using var value = new PooledBuffer();
        return !state.Read(new Space(partition, Keyspace.Partition), Partition.KeyOf(partition), value, out _)
            || Partition.Read(partition, value.Span).IsServed;
    }
}
