using System.Diagnostics;
using System.Runtime.InteropServices;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>A system that runs in an emulator on Linux for x86-64. The programs contain their runtime.</summary>
public abstract class EmulatedPlatform(Packages packages) : Platform(packages)
{
    /// <summary>Maximum lifetime of a process. It also holds if the tests are killed.</summary>
    protected const int MaxSeconds = 840;

    private const long MaxMemory = 3584L << 20, MaxHeap = 1536L << 20, HeapAddressSpace = 4096L << 20;

    public override bool IsInstalled =>
        OperatingSystem.IsLinux() && RuntimeInformation.OSArchitecture == Architecture.X64 && RequiredFiles.All(File.Exists);

    protected abstract IEnumerable<string> RequiredFiles { get; }

    protected override IEnumerable<string> BuildArguments => ["-r", Runtime, "--self-contained"];

    /// <summary>Returns a command with limits of time and memory.</summary>
    protected static ProcessStartInfo Limit(string[] command) =>
        new("timeout", ["--foreground", "--signal=KILL", $"{MaxSeconds}", "prlimit", "--core=0", $"--data={MaxMemory}", .. command])
        {
            Environment =
            {
                ["DOTNET_GCHeapHardLimit"] = $"{MaxHeap:X}",
                ["DOTNET_GCRegionRange"] = $"{HeapAddressSpace:X}",
                // With separate mappings for writing and running code, the runtime crashes under Wine 8.
                ["DOTNET_EnableWriteXorExecute"] = "0",
                // Compiling methods a second time and spinning cost an emulator more than they save.
                ["DOTNET_TC_CallCountingDelayMs"] = $"{MaxSeconds * 1000:X}",
                ["DOTNET_TieredPGO"] = "0",
                ["DOTNET_ThreadPool_UnfairSemaphoreSpinLimit"] = "0",
                ["DOTNET_gcServer"] = "0",
            },
        };
}
