using FASTER.core;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>
/// The store works without prefetching, but more slowly. So a new version of FASTER that lacks a field must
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
