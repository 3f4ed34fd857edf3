using RaftKv.Tests.Harness;
using RaftKv.Tests.Properties.State.Hashes;

namespace RaftKv.Tests.Properties.State.Sets;

/// <summary>Runs the model of hashes with the commands of sets: a set is a hash with empty values there.</summary>
public sealed class SetProperties
{
    [SeededProperty(8)]
    public void Sets_equal_their_model_and_leave_no_garbage(Seed seed) => HashProperties.Run(seed, static random => new SetSteps(random));
}
