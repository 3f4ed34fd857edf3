using System.Runtime.Versioning;
using FASTER.core;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>
/// The store works without FASTER's private fields, but more slowly. So a new version of FASTER that lacks a field must
/// fail a test.
/// </summary>
public sealed class FasterInternalsTests
{
    private static readonly FasterStoreOptions Options =
        new() { PageBytes = 16 << 10, MemoryBytes = 128 << 10, SegmentBytes = 64 << 10, IndexBytes = 4 << 10 };

    [Fact]
    public void Prefetching_finds_the_hash_index_and_the_pages()
    {
        using var kv = Open();
        Assert.NotNull(RecordPrefetcher.Create(kv, Options));
    }

    [Fact]
    public void The_log_grows_into_prepared_pages()
    {
        using var kv = Open();
        var worker = new WorkerThread("pages");
        var supply = PageSupply.Create(kv, worker, Options);
        Assert.NotNull(supply);
        supply.OnGrown(Options.PageBytes / 2);
        supply.OnGrown((Options.PageBytes / 2) + 8);
        worker.Dispose();

        GrowThrough(kv, 2);
    }

    [Fact]
    public void A_log_is_recovered_into_prepared_pages()
    {
        using var kv = Open();
        using var worker = new WorkerThread("pages");
        // More pages than FASTER's pool holds by itself.
        PageSupply.Create(kv, worker, Options)!.PrepareRecoveryPages(begin: 64, tail: 6 * Options.PageBytes);
        GrowThrough(kv, 7);
    }

    /// <summary>Released memory is zero. Bytes that FASTER would not have written show which part was released.</summary>
    [SkippableFact]
    [SupportedOSPlatform("linux")]
    public void An_empty_store_needs_no_memory_behind_its_tail()
    {
        Skip.If(Environment.SystemPageSize > HybridLogDevice.BlockSize, "the system releases memory in larger pages");
        using var kv = Open();
        using var worker = new WorkerThread("pages");
        var pages = Assert.IsType<byte[][]>(FasterInternals.Get(FasterInternals.Get(kv, "hlog"), "values"));
        var tail = (int)kv.Log.TailAddress;
        foreach (var page in pages[..2])
            page.AsSpan().Fill(1);
        PageSupply.Create(kv, worker, Options)!.ReleaseUnused(tail);
        Assert.False(pages[0].AsSpan(0, HybridLogDevice.BlockSize + tail).ContainsAnyExcept((byte)1));
        Assert.InRange(pages[0].Count(b => b == 1), HybridLogDevice.BlockSize + tail, 3 * HybridLogDevice.BlockSize);
        Assert.InRange(pages[1].Count(b => b == 1), 0, 2 * HybridLogDevice.BlockSize);

        pages[0].AsSpan().Fill(1);
        PageSupply.Create(kv, worker, Options)!.ReleaseUnused(pages.Length * Options.PageBytes);
        Assert.DoesNotContain((byte)0, pages[0]);
    }

    private static void GrowThrough(FasterKV<SpanByte, SpanByte> kv, int lastPage)
    {
        var pages = Assert.IsType<byte[][]>(FasterInternals.Get(FasterInternals.Get(kv, "hlog"), "values"));
        Assert.Null(pages[2]);
        using var session = kv.For(new StoreFunctions()).NewSession<StoreFunctions>();
        var key = SpanByte.FromPinnedMemory(GC.AllocateArray<byte>(8, pinned: true));
        var written = SpanByte.FromPinnedMemory(GC.AllocateArray<byte>(5000, pinned: true));
        // Too long to be overwritten in place, so the log grows.
        while (pages[lastPage] is null)
            session.Upsert(ref key, ref written);

        // Pages that FASTER allocates itself have room for two sectors of the device. The prepared ones have room for
        // two blocks.
        Assert.All(pages[2..(lastPage + 1)], page => Assert.Equal(Options.PageBytes + (2 * HybridLogDevice.BlockSize), page.Length));
    }

    private static FasterKV<SpanByte, SpanByte> Open() =>
        new(new FasterKVSettings<SpanByte, SpanByte>
        {
            IndexSize = Options.IndexBytes,
            LogDevice = new NullDevice(),
            PageSize = Options.PageBytes,
            MemorySize = Options.MemoryBytes,
            SegmentSize = Options.SegmentBytes,
        });
}
