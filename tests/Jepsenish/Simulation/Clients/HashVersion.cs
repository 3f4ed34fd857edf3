using System.Globalization;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>The content of a hash after one write. Each field names the write, so a missing, old or additional field shows.</summary>
/// <param name="Number">Number of the write.</param>
/// <param name="Count">Number of fields.</param>
/// <param name="IsPadded">True if the first field is so long that the hash is a large one.</param>
internal sealed record HashVersion(int Number, int Count, bool IsPadded)
{
    /// <summary>The fields in byte order.</summary>
    public IEnumerable<(string Name, string Value)> Fields =>
        Enumerable.Range(0, Count).Select(i => ($"f{i:d2}", $"{Number} {Count}".PadRight(i == 0 && IsPadded ? 1_024 : 0)));

    /// <summary>Returns the version that has these fields; null if there are none.</summary>
    /// <exception cref="SimulationViolationException">No write has left these fields.</exception>
    public static HashVersion? Read(string what, List<(string Name, string Value)> fields)
    {
        if (fields.Count == 0)
            return null;
        var numbers = fields[0].Value.TrimEnd().Split(' ').Select(word => int.Parse(word, CultureInfo.InvariantCulture)).ToList();
        var version = new HashVersion(numbers[0], numbers[1], fields[0].Value.EndsWith(' '));
        return fields.SequenceEqual(version.Fields) ? version : throw new SimulationViolationException(
            $"{what} is not the hash of one write: {string.Join(", ", fields.Select(f => $"{f.Name}={f.Value.TrimEnd()}"))}");
    }

    public override string ToString() => $"write {Number} with {Count} fields";
}
