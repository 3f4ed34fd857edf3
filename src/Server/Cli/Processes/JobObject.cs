using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Server.Cli.Processes;

/// <summary>
/// A job object of Windows that contains this process and all processes that it starts later. Windows kills them if this process ends
/// before <see cref="Dispose"/>.
/// Invariant: a command never runs outside the job, because it inherits the job at its creation (WineTests).
/// </summary>
[SupportedOSPlatform("windows")]
internal sealed partial class JobObject : IDisposable
{
    private const int ExtendedLimitInformation = 9;
    private const uint KillOnJobClose = 0x2000, AllowBreakaway = 0x800;
    private const nint CurrentProcess = -1;

    private readonly SafeWaitHandle _job = Create(0, 0);

    private JobObject()
    {
    }

    /// <summary>Puts this process into a new job. Returns null if Windows refuses.</summary>
    public static JobObject? TryEnter()
    {
        var job = new JobObject();
        if (job.TrySetLimits(KillOnJobClose) && Assign(job._job, CurrentProcess))
            return job;
        job._job.Dispose();
        return null;
    }

    /// <summary>Lets the processes of the job outlive this process.</summary>
    public void Dispose()
    {
        // Closing a job that still has its limit would kill this process.
        if (TrySetLimits(AllowBreakaway))
            _job.Dispose();
        else
            _job.SetHandleAsInvalid();
    }

    private unsafe bool TrySetLimits(uint flags)
    {
        var limits = new Limits { Flags = flags };
        return SetInformation(_job, ExtendedLimitInformation, in limits, sizeof(Limits));
    }

    [LibraryImport("kernel32", EntryPoint = "CreateJobObjectW")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial SafeWaitHandle Create(nint attributes, nint name);

    [LibraryImport("kernel32", EntryPoint = "SetInformationJobObject")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    [return: MarshalAs(UnmanagedType.Bool)]
    private static partial bool SetInformation(SafeWaitHandle job, int kind, in Limits limits, int length);

    [LibraryImport("kernel32", EntryPoint = "AssignProcessToJobObject")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    [return: MarshalAs(UnmanagedType.Bool)]
    private static partial bool Assign(SafeWaitHandle job, nint process);

    /// <summary>JOBOBJECT_EXTENDED_LIMIT_INFORMATION of a 64-bit process.</summary>
    [StructLayout(LayoutKind.Explicit, Size = 144)]
    private struct Limits
    {
        [FieldOffset(16)]
        public uint Flags;
    }
}
