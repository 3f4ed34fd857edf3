using System.Runtime.InteropServices;

namespace RaftKv.Engine.Buffers;

/// <summary>
/// A range of addresses, usually outside the managed heap. Its bytes are zero at first, and a part takes memory only from its first write until
/// <see cref="TryDiscard"/>. Thread-safe.
/// </summary>
/// <remarks>The addresses stay valid as long as this object is reachable, so a late access cannot end the process.</remarks>
internal sealed unsafe partial class VirtualMemory
{
    private const int ReadWrite = 1 | 2; // PROT_READ, PROT_WRITE
    private const int PrivateOnLinux = 0x2 | 0x20 | 0x4000; // MAP_PRIVATE, MAP_ANONYMOUS, MAP_NORESERVE
    private const int PrivateOnMac = 0x2 | 0x1000; // MAP_PRIVATE, MAP_ANON
    private const int Fixed = 0x10; // MAP_FIXED
    private const int ReadWriteOnWindows = 4; // PAGE_READWRITE
    private const int Commit = 0x1000, Reserve = 0x2000, Decommit = 0x4000, Release = 0x8000, Reset = 0x80000; // MEM_COMMIT and so on

    private readonly byte[]? _array;
    private readonly nint _mapped;
    private readonly nint _mappedBytes;
    private readonly nint _start;

    /// <param name="bytes">Length of the range.</param>
    /// <param name="isOnHeap">True to take the addresses from the managed heap, whose limit then counts them all. Linux only.</param>
    /// <exception cref="InsufficientMemoryException">The system has refused the addresses.</exception>
    public VirtualMemory(long bytes, bool isOnHeap = false, bool usesHugePages = true)
    {
        var alignment = bytes >= MemoryAdvice.HugePageBytes ? MemoryAdvice.HugePageBytes : Environment.SystemPageSize;
        _mappedBytes = (nint)bytes + alignment;
        if (isOnHeap)
            _array = GC.AllocateUninitializedArray<byte>((int)_mappedBytes, pinned: true);
        else
            _mapped = Map(_mappedBytes);
        var first = _array is null ? _mapped : Marshal.UnsafeAddrOfPinnedArrayElement(_array, 0);
        _start = (first + alignment - 1) & -alignment;
        if (isOnHeap)
            TryDiscard(0, bytes);
        if (usesHugePages)
            MemoryAdvice.UseHugePages(_start, bytes);
    }

    ~VirtualMemory()
    {
        if (_mapped != 0)
            _ = OperatingSystem.IsWindows() ? VirtualFree(_mapped, 0, Release) : munmap(_mapped, _mappedBytes);
    }

    public nint AddressOf(long offset) => _start + (nint)offset;

    /// <summary>
    /// Sets bytes to zero, and returns their memory to the system if they are whole pages of it. No thread may use them meanwhile.
    /// False if the system is out of memory and has taken the addresses away, which Linux never does.
    /// </summary>
    public bool TryDiscard(long offset, long bytes)
    {
        var address = AddressOf(offset);
        if (bytes > 0 && (offset | bytes) % Environment.SystemPageSize == 0)
        {
            if (OperatingSystem.IsWindows())
                return VirtualFree(address, (nint)bytes, Decommit) != 0 && VirtualAlloc(address, (nint)bytes, Commit, ReadWriteOnWindows) != 0;
            // On macOS, madvise does not promise zeros.
            if (!OperatingSystem.IsLinux())
                return mmap(address, (nint)bytes, ReadWrite, PrivateOnMac | Fixed, -1, 0) == address;
            if (MemoryAdvice.TryRelease(address, bytes))
                return true;
        }

        NativeMemory.Clear((void*)address, (nuint)bytes);
        GC.KeepAlive(this);
        return true;
    }

    /// <summary>Returns the memory of bytes that are all zero. Other threads may go on reading them.</summary>
    public void ReleaseZeros(long offset, long bytes)
    {
        if (!OperatingSystem.IsWindows())
            TryDiscard(offset, bytes);
        else if ((offset | bytes) % Environment.SystemPageSize == 0)
            _ = VirtualAlloc(AddressOf(offset), (nint)bytes, Reset, ReadWriteOnWindows);
    }

    private static nint Map(nint bytes)
    {
        var mapped = OperatingSystem.IsWindows()
            ? VirtualAlloc(0, bytes, Reserve | Commit, ReadWriteOnWindows)
            : mmap(0, bytes, ReadWrite, OperatingSystem.IsLinux() ? PrivateOnLinux : PrivateOnMac, -1, 0);
        return mapped is 0 or -1 ? throw new InsufficientMemoryException($"the system has refused {bytes >> 20} MiB of virtual memory") : mapped;
    }

    [LibraryImport("kernel32.dll")]
    private static partial nint VirtualAlloc(nint address, nint bytes, int type, int access);

    [LibraryImport("kernel32.dll")]
    private static partial int VirtualFree(nint address, nint bytes, int type);

#pragma warning disable IDE1006 // Names of the C library.
    [LibraryImport("libc")]
    private static partial nint mmap(nint address, nint bytes, int access, int flags, int file, long offset);

    [LibraryImport("libc")]
    private static partial int munmap(nint address, nint bytes);
}
