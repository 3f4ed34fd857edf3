using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

/// <summary>Uses a real file, with direct writes if its file system allows them.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DurableWritesTests : IDisposable
{
    private const int Size = 1 << 20;
    private const string NoDurableWrites = "the system has no asynchronous durable writes";
    private const string NoDirectWrites = "the file system refuses direct writes";
    private const string NoQueue = "the system does not have this queue, or forbids it";

    private readonly string _path = Path.Combine(Directory.CreateTempSubdirectory("raftkv-writes-").FullName, "file");
    private readonly Reactor _reactor = new();

    public void Dispose()
    {
        _reactor.Dispose();
        Directory.Delete(Path.GetDirectoryName(_path)!, recursive: true);
    }

    [SkippableFact]
    public void Written_data_is_visible_through_the_normal_file_handle()
    {
        using var file = Create();
        using var writes = DurableWrites.TryCreate(_reactor);
        Skip.If(writes is null, NoDurableWrites);
        var read = new byte[Size];
        for (var i = 0; i < 200; i++)
        {
            var (offset, length) = (i * 4 * DurableWrites.Alignment, (1 + (i % 40)) * DurableWrites.Alignment);
            var bytes = Enumerable.Range(i, length).Select(b => (byte)b).ToArray();
            // Loads the page cache, which the direct write must update.
            file.Read(offset, read.AsSpan(0, length));
            Assert.Null(Write(file, writes, offset, bytes));
            Assert.Equal(length, file.Read(offset, read.AsSpan(0, length)));
            Assert.Equal(bytes, read[..length]);
        }
    }

    [SkippableFact]
    public void A_long_write_is_split_into_parts()
    {
        using var file = Create();
        using var writes = DurableWrites.TryCreate(_reactor);
        Skip.If(writes is null, NoDurableWrites);
        var bytes = new byte[(3 * DurableWrites.PartBytes) + DurableWrites.Alignment];
        new Random(1).NextBytes(bytes);
        file.Write(0, new byte[bytes.Length]);
        file.SyncData();
        var isDirect = Write(file, writes, 0, new byte[DurableWrites.Alignment]) is null && writes.CompletedParts == 1;
        Assert.Null(Write(file, writes, 0, bytes));
        if (isDirect)
            Assert.Equal(5, writes.CompletedParts);
        var read = new byte[bytes.Length];
        Assert.Equal(read.Length, file.Read(0, read));
        Assert.Equal(bytes, read);
    }

    /// <summary>The kernel releases the lock with the last write of a killed process. The log must not be read before.</summary>
    [SkippableFact]
    public void A_file_is_locked_until_its_direct_writes_have_ended()
    {
        var bytes = new byte[DurableWrites.PartBytes];
        var read = new byte[bytes.Length];
        for (byte i = 1; i <= 20; i++)
        {
            using var writes = DurableWrites.TryCreate(_reactor);
            Skip.If(writes is null, NoDurableWrites);
            bytes.AsSpan().Fill(i);
            var path = $"{_path}-{i}";
            using (var file = Create(path))
            {
                file.Write(0, new byte[bytes.Length]);
                var hasBegun = file.TryBeginDurableWrite(writes, 0, bytes, _ => { });
                Skip.IfNot(hasBegun, NoDirectWrites);
            }

            using var again = new PhysicalFileSystem().Open(path, OpenMode.Existing);
            again.WaitForExclusiveUse(TimeSpan.FromSeconds(10));
            again.Read(0, read);
            Assert.Equal(bytes, read);
        }
    }

    /// <summary>
    /// An unaligned write is refused, like most writes on a device with longer sectors. The reactor's thread must not wait for the device, so
    /// another one writes the data.
    /// </summary>
    [SkippableFact]
    public void A_write_that_the_kernel_refuses_is_left_to_the_caller_and_no_other_one_begins()
    {
        using var file = Create();
        using var writes = DurableWrites.TryCreate(_reactor);
        Skip.If(writes is null, NoDurableWrites);
        var bytes = new byte[(2 * DurableWrites.PartBytes) + 3];
        new Random(1).NextBytes(bytes);
        file.Write(0, new byte[bytes.Length + 200]);
        Skip.IfNot(RefusesUnalignedWrites(), "the file system has no direct writes, or accepts any alignment");
        Assert.Null(Write(file, writes, 100, bytes));
        Assert.True(writes.HasRest);
        Assert.True(writes.IsRefused);
        Assert.Equal(0, writes.CompletedParts);
        Assert.Null(writes.WriteRest());
        Assert.False(writes.HasRest);
        Assert.Equal(3, writes.CompletedParts);
        var read = new byte[bytes.Length];
        file.Read(100, read);
        Assert.Equal(bytes, read);
        Assert.False(file.TryBeginDurableWrite(writes, 0, bytes, _ => { }));
    }

    /// <summary>The thread of the reactor may stand still.</summary>
    [SkippableFact]
    public void Another_thread_can_take_the_end_of_a_write()
    {
        using var file = Create();
        using var writes = DurableWrites.TryCreate(_reactor);
        Skip.If(writes is null, NoDurableWrites);
        var bytes = new byte[2 * DurableWrites.PartBytes];
        new Random(1).NextBytes(bytes);
        file.Write(0, new byte[bytes.Length]);
        var ends = 0;
        var hasBegun = file.TryBeginDurableWrite(writes, 0, bytes, _ => ends++);
        Skip.IfNot(hasBegun, NoDirectWrites);
        while (ends == 0)
            writes.Poll();
        // The thread that polls does not begin the second part.
        Assert.True(writes.HasRest);
        Assert.Null(writes.WriteRest());
        _reactor.Wait(0, static () => true);
        _reactor.Dispatch();
        Assert.Equal(1, ends);
        var read = new byte[bytes.Length];
        file.Read(0, read);
        Assert.Equal(bytes, read);
    }

    [SkippableFact]
    public void Closing_waits_for_the_current_write()
    {
        using var file = Create();
        var writes = DurableWrites.TryCreate(_reactor);
        Skip.If(writes is null, NoDurableWrites);
        var block = new byte[DurableWrites.Alignment];
        block.AsSpan().Fill(9);
        if (file.TryBeginDurableWrite(writes, 0, block, _ => { }))
            Assert.True(writes.IsBusy);
        writes.Dispose();
        var read = new byte[block.Length];
        file.Read(0, read);
        Assert.Equal(block, read);
    }

    /// <summary>Tests the queue directly. Through DurableWrites, a failed write would be repeated and only take longer.</summary>
    [SkippableTheory]
    [InlineData(true)]
    [InlineData(false)]
    public unsafe void A_device_queue_returns_the_number_of_written_bytes(bool isRing)
    {
        using var queue = isRing ? UringQueue.TryCreate() : (IDeviceQueue?)AioQueue.TryCreate();
        Skip.If(queue is null, NoQueue);
        File.WriteAllBytes(_path, new byte[Size]);
        using var file = File.OpenHandle(_path, FileMode.Open, FileAccess.ReadWrite);
        var bytes = new byte[5000];
        for (var i = 1; i <= 5; i++)
        {
            bytes.AsSpan().Fill((byte)i);
            fixed (byte* first = bytes)
            {
                Assert.True(queue.TryBegin(file, first, bytes.Length - i, 1000 * i));
                long written;
                while (!queue.TryEnd(wait: true, out written))
                {
                }

                Assert.Equal(bytes.Length - i, written);
            }

            var read = new byte[bytes.Length - i];
            RandomAccess.Read(file, read, 1000 * i);
            Assert.Equal(bytes[i..], read);
        }
    }

    /// <summary>Memory returned to the system may belong to the next queue.</summary>
    [SkippableTheory]
    [InlineData(true)]
    [InlineData(false)]
    public unsafe void Closing_a_queue_twice_does_not_affect_the_next_queue(bool isRing)
    {
        IDeviceQueue? TryCreate() => isRing ? UringQueue.TryCreate() : AioQueue.TryCreate();
        var first = TryCreate();
        Skip.If(first is null, NoQueue);
        first.Dispose();
        // One of these queues gets the memory of the first queue.
        var next = Enumerable.Range(0, 20).Select(_ => TryCreate()!).ToList();
        first.Dispose();
        using var file = File.OpenHandle(_path, FileMode.CreateNew, FileAccess.ReadWrite);
        var bytes = stackalloc byte[3];
        foreach (var queue in next)
        {
            Assert.True(queue.TryBegin(file, bytes, 3, 0));
            long written;
            while (!queue.TryEnd(wait: true, out written))
            {
            }

            Assert.Equal(3, written);
            queue.Dispose();
        }
    }

    private static IFile Create(string path)
    {
        var file = new PhysicalFileSystem().Open(path, OpenMode.CreateNew);
        file.Write(0, new byte[Size]);
        file.SyncData();
        return file;
    }

    private IFile Create() => Create(_path);

    private IOException? Write(IFile file, DurableWrites writes, long offset, byte[] bytes)
    {
        var (ended, failure) = (false, (IOException?)null);
        if (!file.TryBeginDurableWrite(writes, offset, bytes, f => (ended, failure) = (true, f)))
        {
            // A refused write had no effect, and the caller uses a normal write.
            file.Write(offset, bytes);
            file.SyncData();
            return null;
        }

        while (!ended)
        {
            _reactor.Wait(1_000_000_000, static () => true);
            _reactor.Dispatch();
        }

        return failure;
    }

    /// <summary>False if the file system supports no direct writes, or any alignment. Asks the kernel, not the class under test.</summary>
    private bool RefusesUnalignedWrites()
    {
        // O_WRONLY and O_DIRECT of Linux.
        var flags = 1 | (RuntimeInformation.ProcessArchitecture == System.Runtime.InteropServices.Architecture.X64 ? 0x4000 : 0x10000);
        using var direct = new SafeFileHandle(NativeMethods.Open(_path, flags), ownsHandle: true);
        try
        {
            if (!direct.IsInvalid)
                RandomAccess.Write(direct, new byte[1], 100);
            return false;
        }
        catch (IOException)
        {
            return true;
        }
    }
}
