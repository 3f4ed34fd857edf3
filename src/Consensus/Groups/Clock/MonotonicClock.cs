using System.Diagnostics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine;

namespace RaftKv.Consensus.Groups.Clock;

/// <summary>
/// The clock of the machine. Thread-safe.
/// On Linux <see cref="Now"/> is CLOCK_BOOTTIME. CLOCK_MONOTONIC stops while the machine is suspended, so after a
/// resume a leader could trust a lease that has ended. On other systems it is <see cref="Stopwatch"/>; its behaviour
/// across a suspend depends on the platform.
/// </summary>
public sealed partial class MonotonicClock : IClock
{
    private const int ClockBootTime = 7;

    // The layout of TimeSpec is that of 64-bit systems.
    private static readonly bool HasBootTime = OperatingSystem.IsLinux() && nint.Size == 8 && BootTime() >= 0;

    private MonotonicClock()
    {
    }

    public static MonotonicClock Instance { get; } = new();

    /// <summary>The clock of the machine, or of the simulation on this thread.</summary>
    public static IClock Current => Ambient.Time as IClock ?? Instance;

    public long Now => HasBootTime ? BootTime() : Stopwatch.GetElapsedTime(0).Ticks * TimeSpan.NanosecondsPerTick;

    public ulong BootId { get; } = HasBootTime ? ReadBootId() : 0;

    public long UnixMilliseconds => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    private static ulong ReadBootId()
    {
        try
        {
            // A UUID that the kernel creates when it boots.
            var text = File.ReadAllText("/proc/sys/kernel/random/boot_id");
            return Guid.TryParse(text.Trim(), out var id) ? BitConverter.ToUInt64(id.ToByteArray()) : 0;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return 0;
        }
    }

    /// <summary>
    /// Returns CLOCK_BOOTTIME, or -1 if the kernel lacks it. Linux only, and never inlined: the runtime loads the library of an import with
    /// <see cref="SuppressGCTransitionAttribute"/> when it compiles the caller, before any check in that caller runs.
    /// </summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static unsafe long BootTime()
    {
        TimeSpec time;
        return GetTime(ClockBootTime, &time) == 0 ? (time.Seconds * 1_000_000_000L) + time.Nanoseconds : -1;
    }

    // The call never blocks and takes some tens of nanoseconds (vDSO). A transition to preemptive mode would double that.
    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    [SuppressGCTransition]
    private static unsafe partial int GetTime(int clock, TimeSpec* time);

    private struct TimeSpec
    {
        public long Seconds;
        public long Nanoseconds;
    }
}
