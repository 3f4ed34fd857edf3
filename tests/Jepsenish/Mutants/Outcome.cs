using System.Globalization;
using System.Text.Json.Serialization;

namespace RaftKv.Tests.Jepsenish.Mutants;

/// <summary>Result for a mutant.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<Fate>))]
internal enum Fate
{
    /// <summary>A seed or test failed.</summary>
    Killed,

    /// <summary>All seeds passed: a test is missing.</summary>
    Survived,

    /// <summary>The time limit was reached before a seed failed.</summary>
    OutOfTime,

    /// <summary>The build or the program failed for another reason.</summary>
    Broken,
}

/// <summary>A mutant and its result.</summary>
/// <param name="Number">Number of the mutant; 0 is the unchanged program, which must survive.</param>
/// <param name="What">The mistake.</param>
/// <param name="Fate">The result.</param>
/// <param name="By">The failure that detected the mutant, or the reason for a missing result.</param>
/// <param name="Seed">The failed seed.</param>
/// <param name="Seeds">Number of seeds used.</param>
/// <param name="Seconds">Duration without the build.</param>
internal sealed record Outcome(int Number, string What, Fate Fate, string By, ulong? Seed, ulong? Seeds, double Seconds)
{
    /// <summary>True if the result is the expected one.</summary>
    public bool IsGood => Number == 0 ? Fate is Fate.Survived or Fate.OutOfTime : Fate is Fate.Killed;

    /// <summary>Formats the outcome as one line.</summary>
    public override string ToString() =>
        string.Create(CultureInfo.InvariantCulture,
            $"{Number} {What}: {Fate}{(Seeds is { } seeds ? $" after {seeds} seeds" : "")} in {Seconds:F0} "
            + $"s{(By.Length > 0 ? $", by {By.ReplaceLineEndings(" ")}" : "")}");
}
