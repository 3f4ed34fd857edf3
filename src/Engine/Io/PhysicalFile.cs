using System.Diagnostics;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

internal sealed class PhysicalFile(string path, SafeFileHandle handle) : IFile
{
    private const int DirectX64 = 0x4000, DirectArm64 = 0x10000, ReadOnly = 0, ReadWrite = 2, CloseOnExec = 0x80000;

    /// <summary>Alignment of offsets, lengths and memory for reads past the page cache. No device has larger blocks.</summary>
    private const int DirectReadAlignment = 4096;

    // EINVAL
    private const int InvalidArgument = 22;

    private SafeFileHandle? _direct;
    private NativeMethods.Inode? _inode;

    public long Length => RandomAccess.GetLength(handle);

    public bool IsAt(string name) => NativeMethods.LeadsTo(name, _inode ??= NativeMethods.InodeOf(handle));

    public void WaitForExclusiveUse(TimeSpan atMost)
    {
        for (var began = Stopwatch.GetTimestamp(); !OperatingSystem.IsWindows() && NativeMethods.IsLockedByOther(handle); Thread.Sleep(1))
        {
            if (Stopwatch.GetElapsedTime(began) >= atMost)
                throw new IOException($"{path} is open in another process, or the kernel still writes the data of a process that was killed.");
        }
    }

    public int Read(long offset, Span<byte> buffer)
    {
        var total = 0;
        while (total < buffer.Length)
        {
            var read = RandomAccess.Read(handle, buffer[total..], offset + total);
            if (read == 0)
                break;
            total += read;
        }

        return total;
    }

    public bool TryReadCached(long offset, Span<byte> buffer) => PageCache.TryRead(handle, offset, buffer);

    public void Request(long offset, int length) => PageCache.Request(handle, offset, length);

    public unsafe int ReadFromDisk(long offset, Span<byte> buffer)
    {
        if (!OperatingSystem.IsLinux() || buffer.Length == 0)
            return Read(offset, buffer);
        using var direct = OpenDirectly(ReadOnly);
        if (direct.IsInvalid)
            return Read(offset, buffer);
        var from = offset & -DirectReadAlignment;
        var length = (int)((offset + buffer.Length - from + DirectReadAlignment - 1) & -DirectReadAlignment);
        var aligned = NativeMemory.AlignedAlloc((nuint)length, DirectReadAlignment);
        try
        {
            var read = RandomAccess.Read(direct, new Span<byte>(aligned, length), from);
            var count = Math.Clamp(read - (int)(offset - from), 0, buffer.Length);
            // A short read in the middle of the file is allowed. The rest then comes from the cache.
            new ReadOnlySpan<byte>(aligned, length).Slice((int)(offset - from), count).CopyTo(buffer);
            return count == buffer.Length ? count : count + Read(offset + count, buffer[count..]);
        }
        catch (IOException e) when (e.HResult == InvalidArgument)
        {
            // The file system needs a larger alignment.
            return Read(offset, buffer);
        }
        finally
        {
            NativeMemory.AlignedFree(aligned);
        }
    }

    public void Write(long offset, ReadOnlySpan<byte> data)
    {
        try
        {
            RandomAccess.Write(handle, data, offset);
        }
        catch (IOException e) when (PhysicalFileSystem.IsDiskFull(e))
        {
            throw PhysicalFileSystem.DiskFull(path, e);
        }
    }

    public void SyncData() => DiskSync.SyncFile(handle, path);

    public void WriteDurably(long offset, ReadOnlySpan<byte> data)
    {
        if (!TryWriteDirectly(offset, data))
            Write(offset, data);
        SyncData();
    }

    public bool TryBeginDurableWrite(DurableWrites writes, long offset, ReadOnlySpan<byte> data, Action<IOException?> done)
    {
        _direct ??= OpenForDirectWrites();
        return !_direct.IsInvalid && writes.TryBegin(handle, _direct, offset, data, done);
    }

    public void SetLength(long length)
    {
        try
        {
            RandomAccess.SetLength(handle, length);
        }
        catch (IOException e) when (PhysicalFileSystem.IsInUse(e))
        {
            throw PhysicalFileSystem.InUse(path, e);
        }
        catch (IOException e) when (PhysicalFileSystem.IsDiskFull(e))
        {
            throw PhysicalFileSystem.DiskFull(path, e);
        }
    }

    public void Allocate(long length)
    {
        var error = OperatingSystem.IsLinux() ? NativeMethods.Allocate(handle, length) : PhysicalFileSystem.NotSupported;
        if (error == 0)
            return;
        if (PhysicalFileSystem.IsDiskFull(error))
            throw PhysicalFileSystem.DiskFull(path, null);

        // Some file systems cannot allocate space. Write zeros instead.
        var zeros = new byte[1 << 20];
        for (var offset = Length; offset < length; offset += zeros.Length)
            Write(offset, zeros.AsSpan(0, (int)Math.Min(zeros.Length, length - offset)));
    }

    public bool CanDeallocate { get; private set; } = OperatingSystem.IsLinux();

    public void Deallocate(long offset, long length)
    {
        if (!OperatingSystem.IsLinux() || length <= 0)
            return;
        var error = NativeMethods.PunchHole(handle, offset, length);
        CanDeallocate = error == 0 || PhysicalFileSystem.IsDiskFull(error);
    }

    public void EndDurableWrites()
    {
        _direct?.Dispose();
        _direct = null;
    }

    public void Dispose()
    {
        EndDurableWrites();
        handle.Dispose();
    }

    private bool TryWriteDirectly(long offset, ReadOnlySpan<byte> data)
    {
        if (!OperatingSystem.IsLinux() || !IsAligned(offset) || !IsAligned(data.Length) || !IsAligned(Address(data)))
            return false;
        _direct ??= OpenForDirectWrites();
        if (_direct.IsInvalid)
            return false;
        try
        {
            RandomAccess.Write(_direct, data, offset);
            return true;
        }
        catch (IOException e) when (PhysicalFileSystem.IsDiskFull(e))
        {
            throw PhysicalFileSystem.DiskFull(path, e);
        }
        catch (IOException)
        {
            // Some file systems refuse direct writes, or need a larger alignment. Any other error returns with the normal write.
            return false;
        }

        static bool IsAligned(long number) => number % DurableWrites.Alignment == 0;
        static unsafe long Address(ReadOnlySpan<byte> data)
        {
            fixed (byte* bytes = data)
                return (long)bytes;
        }
    }

    /// <summary>Opens the file a second time. Reads through the first handle continue to use the page cache.</summary>
    private SafeFileHandle OpenForDirectWrites()
    {
        var direct = OpenDirectly(ReadWrite);
        // A killed process may leave a write in the kernel, and io_uring does not wait for it. This lock ends with the write: see
        // IFile.WaitForExclusiveUse.
        if (!direct.IsInvalid)
            NativeMethods.LockShared(direct);
        return direct;
    }

    private SafeFileHandle OpenDirectly(int access)
    {
        var how = access | CloseOnExec | (RuntimeInformation.ProcessArchitecture == Architecture.X64 ? DirectX64 : DirectArm64);
        return new SafeFileHandle(NativeMethods.Open($"/proc/self/fd/{handle.DangerousGetHandle()}", how), ownsHandle: true);
    }
}
