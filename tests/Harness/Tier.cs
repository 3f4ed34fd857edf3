namespace RaftKv.Tests.Harness;

/// <summary>
/// The trait that says when a test runs: <c>[Trait(Tier.Name, Tier.Gate)]</c> on a class or a method. A test without it is in the quick tier,
/// which is what <c>dotnet test</c> runs. Such a test needs only the SDK, and passes however slow the machine is.
/// </summary>
public static class Tier
{
    public const string Name = "Tier";

    /// <summary>Run by <c>.ci/run</c>: the test depends on real time, needs another program, or takes long.</summary>
    public const string Gate = "Gate";

    /// <summary>Run by <c>.ci/soak</c> only. On a method, it overrides the tier of the class.</summary>
    public const string Soak = "Soak";
}
