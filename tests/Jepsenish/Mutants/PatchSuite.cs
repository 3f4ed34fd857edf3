namespace RaftKv.Tests.Jepsenish.Mutants;

/// <summary>The suites of seeds, or the tests of one project, that must detect a mutant.</summary>
/// <param name="Name"><c>sim</c>, <c>core</c>, <c>store</c>, or several of them separated by spaces; or <c>unit</c>.</param>
/// <param name="Project">For <c>unit</c>: folder below <c>tests</c>.</param>
/// <param name="Filter">For <c>unit</c>: filter for <c>dotnet test</c>.</param>
internal sealed record PatchSuite(string Name, string Project = "", string Filter = "")
{
    /// <summary>Name for tests instead of seeds.</summary>
    public const string Tests = "unit";

    private static readonly string[] SeedSuites = ["sim", "core", "store"], Projects = ["Unit", "Properties", "Jepsenish"];

    /// <summary>True for tests instead of seeds.</summary>
    public bool IsTests => Name == Tests;

    /// <summary>The project that runs the seeds or tests, by its folder below <c>tests</c>.</summary>
    public string Program => IsTests ? Project : "Jepsenish";

    /// <summary>True if the name includes a suite.</summary>
    public bool Includes(string suite) => Name.Split(' ').Contains(suite);

    /// <summary>Parses <c>sim</c>, <c>core</c>, <c>store</c>, several of them, or <c>unit [Unit|Properties|Jepsenish] FILTER</c>.</summary>
    /// <exception cref="InvalidDataException">The text has another format.</exception>
    public static PatchSuite Parse(string text)
    {
        if (text.Split(' ').All(SeedSuites.Contains))
            return new PatchSuite(text);
        var words = text.Split(' ', 2, StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        if (words is not [Tests, var rest])
            throw new InvalidDataException(
                $"suite: {text}: allowed are {string.Join(", ", SeedSuites)}, several of them, and {Tests} [{string.Join("|", Projects)}] FILTER");
        var parts = rest.Split(' ', 2, StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        if (!Projects.Contains(parts[0]))
            return new PatchSuite(Tests, "Unit", rest);
        return parts is [var project, var filter]
            ? new PatchSuite(Tests, project, filter)
            : throw new InvalidDataException($"suite: {text}: the filter is missing, for example FullyQualifiedName~Some_test");
    }
}
