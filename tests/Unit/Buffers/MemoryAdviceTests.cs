using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Buffers;

/// <summary>Memory of a large array that the system takes back and provides again.</summary>
[Trait(Tier.Name, Tier.Gate)]
[SupportedOSPlatform("linux")]
public sealed unsafe partial class MemoryAdviceTests
{
    [SkippableFact]
    public void Released_memory_is_zero_and_returns_in_advance()
    {
        var array = GC.AllocateUninitializedArray<byte>(4 << 20, pinned: true);
        array.AsSpan().Fill(1);
        Assert.InRange(ResidentPart(array), 0.99, 1);
        MemoryAdvice.Release(array, array.Length / 2);
        Assert.InRange(ResidentPart(array), 0.49, 0.51);
        MemoryAdvice.Populate(array);
        Assert.InRange(ResidentPart(array), 0.95, 1);
        Assert.False(array.AsSpan(0, array.Length / 2).ContainsAnyExcept((byte)1));
        Assert.InRange(array.Count(b => b == 1), array.Length / 2, (array.Length / 2) + (2 * Environment.SystemPageSize));
    }

    /// <summary>Returns the part of an array's pages that are in memory.</summary>
    private static double ResidentPart(byte[] array)
    {
        var start = (nint)Unsafe.AsPointer(ref MemoryMarshal.GetArrayDataReference(array)) & -Environment.SystemPageSize;
        var pages = new byte[array.Length / Environment.SystemPageSize];
        fixed (byte* states = pages)
            Assert.Equal(0, mincore(start, array.Length, states));
        return pages.Average(p => p & 1);
    }

#pragma warning disable IDE1006 // Names of the C library.
    [LibraryImport("libc")]
    private static partial int mincore(nint address, nint bytes, byte* states);
}
