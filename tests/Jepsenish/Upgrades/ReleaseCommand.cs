using System.CommandLine;
using RaftKv.Tests.Harness.DataDriven;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>Command <c>release</c>: records the surface and the data of a released commit for the tests of later versions.</summary>
internal static class ReleaseCommand
{
    /// <summary>Folder with one folder for each release, named by its short commit hash.</summary>
    public static string Folder { get; } = DataDrivenFile.FindInRepository("tests/Jepsenish/Upgrades/Releases");

    /// <summary>Name of the file with a release's surface.</summary>
    public const string Surface = "surface.txt";

    public static Command Create()
    {
        var commit = new Argument<string>("commit")
        {
            Description = "Short hash of the released commit.", DefaultValueFactory = _ => ReleasedHost.Latest,
        };
        var buildOnly = new Option<bool>("--build") { Description = "Builds the released program, and records nothing." };
        var surfaceOnly = new Option<bool>("--surface") { Description = "Records the surface alone, no data directories." };
        var command = new Command("release",
            "Builds a released commit and records its surface and data, for the tests of later versions.") { commit, buildOnly, surfaceOnly };
        command.SetAction(async (parsed, cancellation) =>
        {
            var release = parsed.GetValue(commit)!;
            if (await ReleasedHost.FindAsync(release) is not { } host)
            {
                Console.Error.WriteLine($"the history does not have commit {release}");
                return Commands.Unknown;
            }

            if (parsed.GetValue(buildOnly))
                return Commands.Good;
            var folder = Directory.CreateDirectory(Path.Combine(Folder, release)).FullName;
            string[] surface = [.. ProgramSurface.Of(Path.GetDirectoryName(host)!), .. await NodeSurface.OfAsync(host)];
            await File.WriteAllLinesAsync(Path.Combine(folder, Surface),
                surface.Order(StringComparer.Ordinal)
                    .Prepend($"# Surface of {release}. Made by: dotnet run -c Release --project tests/Jepsenish -- release {release}"), cancellation);
            if (!parsed.GetValue(surfaceOnly))
                await new DataRecorder(host, release, folder).RecordAsync();
            return Commands.Good;
        });
        return command;
    }
}
