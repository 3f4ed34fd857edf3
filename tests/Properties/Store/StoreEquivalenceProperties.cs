using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Properties.Store;

/// <summary>Compares both stores with a store in memory that never crashes. See <see cref="StoreSimulation"/>.</summary>
public class StoreEquivalenceProperties
{
    [SeededProperty(12)]
    public void The_FASTER_store_equals_the_memory_store_across_crashes(Seed seed) => StoreSimulation.RunFaster(seed);

    [SeededProperty(12)]
    [Trait(Tier.Name, Tier.Gate)]
    public void The_memory_store_recovers_its_checkpoints_across_crashes(Seed seed) => StoreSimulation.RunMemory(seed);
}
