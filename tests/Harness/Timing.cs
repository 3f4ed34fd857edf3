namespace RaftKv.Tests.Harness;

/// <summary>The trait that chooses the clock of a test in <c>tests/Unit</c>: <c>[Trait(Timing.Name, Timing.Simulated)]</c>.</summary>
public static class Timing
{
    public const string Name = "Time";

    /// <summary>The test, its constructor and its nodes run in a <see cref="Scheduling.Simulator"/>.</summary>
    public const string Simulated = "Simulated";

    /// <summary>Overrides the trait of the class, for a method whose subject is a thread, socket, file or process.</summary>
    public const string Real = "Real";
}
