using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Buffers;

/// <summary>Memory that the system takes back and provides again.</summary>
[Trait(Tier.Name, Tier.Gate)]
[SupportedOSPlatform("linux")]
public sealed unsafe partial class VirtualMemoryTests
{
    private const int Bytes = 8 << 20;

    [SkippableTheory]
    [InlineData(false)]
    [InlineData(true)]
    public void Discarded_memory_is_zero_and_returns_in_advance(bool isOnHeap)
    {
        var memory = new VirtualMemory(Bytes, isOnHeap);
        var content = new Span<byte>((void*)memory.AddressOf(0), Bytes);
        Assert.Equal(0, ResidentPart(memory));
        content.Fill(1);
        Assert.Equal(1, ResidentPart(memory));
        Assert.True(memory.TryDiscard(Bytes / 2, Bytes / 2));
        Assert.Equal(0.5, ResidentPart(memory));
        MemoryAdvice.Populate(memory.AddressOf(0), Bytes);
        Assert.Equal(1, ResidentPart(memory));
        Assert.True(memory.TryDiscard(100, 5000));
        Assert.Equal(100, content.IndexOf((byte)0));
        Assert.Equal((Bytes / 2) - 5000, content.Count((byte)1));
        GC.KeepAlive(memory);
    }

    /// <summary>Returns the part of the pages that are in memory.</summary>
    private static double ResidentPart(VirtualMemory memory)
    {
        var pages = new byte[Bytes / Environment.SystemPageSize];
        fixed (byte* states = pages)
            Assert.Equal(0, mincore(memory.AddressOf(0), Bytes, states));
        return pages.Average(p => p & 1);
    }

#pragma warning disable IDE1006 // Names of the C library.
    [LibraryImport("libc")]
    private static partial int mincore(nint address, nint bytes, byte* states);
}
