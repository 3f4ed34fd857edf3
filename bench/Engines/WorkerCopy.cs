using System.IO.Compression;
using System.Runtime.InteropServices;

namespace RaftKv.Bench.Engines;

/// <summary>Copies the worker program, with the assemblies of another build of RaftKv.</summary>
internal static class WorkerCopy
{
    private const string Framework = "net11.0", MainAssembly = "RaftKv.Hosting.dll";

    /// <summary>Returns the path of the copy, which lacks the peers' native libraries.</summary>
    /// <param name="worker">The published worker.</param>
    /// <param name="build">A directory with assemblies, or the package RaftKv.</param>
    /// <param name="target">Directory of the copy.</param>
    public static string Create(FileInfo worker, FileSystemInfo build, string target)
    {
        Directory.CreateDirectory(target);
        string[] folders = File.Exists(build.FullName) ? Unpack(build.FullName, Path.Combine(target, "package")) : [build.FullName];
        var assemblies = folders.FirstOrDefault(folder => File.Exists(Path.Combine(folder, MainAssembly)))
            ?? throw new InvalidOperationException($"{build} has no {MainAssembly}");
        Console.Error.WriteLine($"{Path.GetFileName(target)} runs the assemblies of {assemblies}");
        foreach (var file in worker.Directory!.GetFiles())
        {
            var replacement = new FileInfo(Path.Combine(assemblies, file.Name));
            // Otherwise the node's first sync would wait for the copy.
            using var copy = (replacement.Exists ? replacement : file).CopyTo(Path.Combine(target, file.Name)).OpenWrite();
            copy.Flush(flushToDisk: true);
        }

        return Path.Combine(target, worker.Name);
    }

    /// <summary>Returns the folders in which a package can have its assemblies, in the order in which an application prefers them.</summary>
    private static string[] Unpack(string package, string target)
    {
        ZipFile.ExtractToDirectory(package, target);
        // A distribution's build of .NET has an identifier of its own, which packages do not use.
        var system = OperatingSystem.IsWindows() ? "win" : OperatingSystem.IsMacOS() ? "osx" : "linux";
        var runtime = $"{system}-{RuntimeInformation.ProcessArchitecture}".ToLowerInvariant();
        return [Path.Combine(target, "runtimes", runtime, "precompiled"), Path.Combine(target, "lib", Framework)];
    }
}
