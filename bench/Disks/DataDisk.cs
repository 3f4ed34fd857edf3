using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench.Peers;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Disks;

/// <summary>
/// Where the servers of a measurement keep their data: on the machine's disk, which they share, or in memory with syncs of a fixed duration
/// (<c>memory-disk.c</c>), as if each had a disk of its own.
/// </summary>
internal static class DataDisk
{
    private const string Memory = "/dev/shm";
    private const int LongestSync = 100_000;

    /// <summary>Creates the option that chooses memory, and the duration of a sync in microseconds.</summary>
    public static Option<int?> CreateOption()
    {
        var option = new Option<int?>("--sync-us") { Description = "keep the data in memory, where each sync takes so many microseconds" };
        option.Validators.Add(result =>
        {
            if (result.Tokens is [var token] && int.TryParse(token.Value, CultureInfo.InvariantCulture, out var time) && time is < 1 or > LongestSync)
                result.AddError($"--sync-us must be from 1 to {LongestSync}");
            else if (!Directory.Exists(Memory))
                result.AddError($"--sync-us needs Linux, with {Memory}");
            else if (AppContext.BaseDirectory.AsSpan().ContainsAny(' ', ':'))
                result.AddError($"--sync-us preloads a library, whose path must have no space or colon: {AppContext.BaseDirectory}");
        });
        return option;
    }

    /// <summary>Creates a directory for data, which the caller deletes. All processes that start later get the duration of a sync.</summary>
    /// <param name="prefix">Start of the directory's name.</param>
    /// <param name="syncMicroseconds">Duration of a sync; null for the machine's disk.</param>
    /// <param name="cancellation">Cancels the build of the library.</param>
    /// <exception cref="NotInstalledException">There is no C compiler.</exception>
    public static async Task<string> CreateDirectoryAsync(string prefix, int? syncMicroseconds, CancellationToken cancellation)
    {
        if (syncMicroseconds is not { } time)
            return Directory.CreateTempSubdirectory(prefix).FullName;

        // Not in the new directory: containers forbid programs there.
        var library = Path.Combine(AppContext.BaseDirectory, "Disks", "memory-disk.so");
        string[] arguments = ["-O2", "-shared", "-fPIC", "-o", library, Path.ChangeExtension(library, "c"), "-ldl"];
        await ProgramRun.OutputAsync(new ProcessStartInfo(NotInstalledException.Find("cc"), arguments), cancellation);
        Environment.SetEnvironmentVariable("LD_PRELOAD", library);
        Environment.SetEnvironmentVariable("RAFTKV_SYNC_MICROSECONDS", time.ToString(CultureInfo.InvariantCulture));
        return Directory.CreateDirectory(Path.Combine(Memory, prefix + Path.GetRandomFileName())).FullName;
    }
}
