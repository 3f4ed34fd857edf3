using RaftKv.Engine;

namespace RaftKv.Tests.Jepsenish.Mutants;

/// <summary>All mutants. Each is a patch, so the sources do not contain it. <c>PatchTests</c> checks that the patches fit.</summary>
internal static class Catalogue
{
    /// <summary>All mutants by number.</summary>
    /// <exception cref="InvalidDataException">A patch has the wrong format.</exception>
    public static IReadOnlyList<Mutant> All => [.. PatchFile.ReadAll(PatchFile.Folder).Select(p => new Mutant(p))];

    /// <summary>Returns the mutants that a seed draws, by number; all of them if there are at most <paramref name="count"/>.</summary>
    public static List<Mutant> Sample(IEnumerable<Mutant> mutants, int count, ulong seed) =>
        [.. mutants.OrderBy(m => new SeededRandom(SeededRandom.SeedOf(seed, (ulong)m.Number)).Next()).Take(count).OrderBy(m => m.Number)];
}
