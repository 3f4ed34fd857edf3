namespace RaftKv.Tests.Jepsenish.Mutants;

/// <summary>A mutant: one mistake in the sources.</summary>
/// <param name="Number">Number of the mutant; 0 for the unchanged program.</param>
/// <param name="What">The mistake in a few words.</param>
internal sealed record Mutant(int Number, string What)
{
    private const string Sources = "src/";

    /// <summary>Creates a mutant from a patch.</summary>
    public Mutant(Patch patch)
        : this(patch.Number, patch.Mistake) => Patch = patch;

    /// <summary>The patch; null for the unchanged program.</summary>
    public Patch? Patch { get; }

    /// <summary>Projects to build, by folder below <c>src</c>.</summary>
    public IEnumerable<string> Projects => Patch is null ? [] : Patch.Files.Select(f => f[Sources.Length..f.IndexOf('/', Sources.Length)]).Distinct();
}
