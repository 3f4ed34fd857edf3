using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Programs, scripts and configuration files written for a release continue to work: the current program offers everything that released
/// ones offered.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Gate)]
[SupportedOSPlatform("linux")]
public class ReleasedSurfaceTests
{
    [SkippableFact]
    public async Task Nothing_that_was_released_is_removed()
    {
        HashSet<string> today = [.. ProgramSurface.OfToday(), .. await NodeSurface.OfAsync(RealCluster.BuiltServer())];
        foreach (var file in Directory.GetFiles(ReleaseCommand.Folder, ReleaseCommand.Surface, SearchOption.AllDirectories))
        {
            var missing = Missing(await File.ReadAllLinesAsync(file), today);
            Assert.True(missing.Count == 0,
                $"{missing.Count} parts of the surface of release {Path.GetFileName(Path.GetDirectoryName(file))} were removed or "
                + $"changed:\n{string.Join('\n', missing)}");
        }
    }

    [SkippableFact]
    public void A_command_may_take_more_arguments_than_before_and_not_fewer()
    {
        Assert.Empty(Missing(["Redis get: 2", "Redis del: -2"], ["Redis get: -2", "Redis del: -2", "Redis new: 1"]));
        Assert.Equal(["Redis get: 2", "Redis del: -2", "Redis ping: -1"],
            Missing(["Redis get: 2", "Redis del: -2", "Redis ping: -1"], ["Redis get: 3", "Redis del: 2"]));
    }

    /// <summary>Returns the released lines that the current program lacks.</summary>
    private static List<string> Missing(IEnumerable<string> released, HashSet<string> today) =>
        [.. released.Where(l => l.Length > 0 && !l.StartsWith('#') && !today.Contains(l) && !IsWidened(l, today))];

    /// <summary>True if a Redis command accepts all argument counts of the released one, and more.</summary>
    private static bool IsWidened(string line, HashSet<string> today) =>
        line.StartsWith("Redis ", StringComparison.Ordinal) && line.Split(": ") is [var command, var arity] && int.TryParse(arity, out var before)
        && Enumerable.Range(1, Math.Abs(before)).Any(least => today.Contains($"{command}: {-least}"));
}
