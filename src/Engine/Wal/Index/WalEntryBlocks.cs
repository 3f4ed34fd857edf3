using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Wal.Index;

/// <summary>Unused blocks of all entry tables of a log. The groups share them, so their peaks do not add up.</summary>
internal sealed class WalEntryBlocks
{
    /// <summary>Blocks have at most 2^10 = 1,024 entries. Smaller ones are not kept.</summary>
    public const int MaxBits = 10;

    /// <summary>6 MiB: enough for the entries between two checkpoints, unless the state is large.</summary>
    private const int MaxKept = 256;

    private readonly Stack<WalEntryLocation[]> _free = new();

    /// <summary>Memory of the unused blocks.</summary>
    public long Bytes => BytesOf(_free.Count, MaxBits);

    /// <summary>Returns the memory of blocks with 2^<paramref name="bits"/> entries each.</summary>
    public static long BytesOf(long blocks, int bits) => (blocks << bits) * Unsafe.SizeOf<WalEntryLocation>();

    /// <summary>Returns a block of 2^<paramref name="bits"/> entries with any content.</summary>
    public WalEntryLocation[] Rent(int bits) =>
        bits == MaxBits && _free.TryPop(out var block) ? block : GC.AllocateUninitializedArray<WalEntryLocation>(1 << bits);

    public void Return(WalEntryLocation[]? block)
    {
        if (block is { Length: 1 << MaxBits } && _free.Count < MaxKept)
            _free.Push(block);
    }
}
