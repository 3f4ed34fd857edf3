using System.Globalization;
using RaftKv.Tests.Guests.Machines;
using RaftKv.Tests.Jepsenish.Loads;

namespace RaftKv.Tests.Guests.Containers;

/// <summary>This assembly as a program in a guest. It runs beside the server's libraries, which are precompiled.</summary>
internal static class GuestPrograms
{
    public const string Path = "/srv/programs/RaftKv.Tests.Guests.dll";

    /// <summary>A web project with the guide's settings for the garbage collector.</summary>
    private const string RuntimeSettings = """
        { "runtimeOptions": { "framework": { "name": "Microsoft.AspNetCore.App", "version": "11.0.0" },
          "configProperties": { "System.GC.Server": true, "System.GC.HeapCount": 1, "System.GC.Gen0MaxBudget": 16777216 } } }
        """;

    public static Task Main(string[] arguments) => arguments is ["load", var mebibytes, var values, var ofValues, var copies, var ofCopies]
        ? HeavyLoad.RunAsync(int.Parse(mebibytes, CultureInfo.InvariantCulture), new(values, ofValues), new(copies, ofCopies))
        : EmbeddingService.RunAsync(arguments);

    public static async Task InstallAsync(Guest guest)
    {
        var folder = Directory.CreateTempSubdirectory("raftkv-programs-");
        foreach (var assembly in new[] { typeof(GuestPrograms), typeof(Burst) }.Select(type => new FileInfo(type.Assembly.Location)))
            assembly.CopyTo($"{folder}/{assembly.Name}");
        await guest.CopyInAsync(folder.FullName, "/srv/programs");
        folder.Delete(recursive: true);
        await guest.WriteAsync(Path.Replace(".dll", ".runtimeconfig.json", StringComparison.Ordinal), RuntimeSettings);
        await guest.RunAsync("chmod 755 /srv/programs; cp -lf /srv/server/*.dll /srv/programs");
    }
}
