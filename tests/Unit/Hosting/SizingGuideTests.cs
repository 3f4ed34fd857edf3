using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Settings;
using RaftKv.Tests.Unit.Architecture;
using RaftKv.Tests.Unit.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The figures for memory in the guide are those of the code.</summary>
public sealed class SizingGuideTests
{
    private static readonly string Guide = SourceTree.Read("docs/guide/sizing.md");

    [Theory]
    [InlineData(16)]
    [InlineData(40)]
    [InlineData(100)]
    [InlineData(1000)]
    public void A_key_takes_the_listed_bytes(int length)
    {
        var row = $"| {length} | {Measure(prefix: 0, expireAt: 0)} | {Measure(0, expireAt: 1)} | {Measure(length - 6, 0)} |";
        Assert.True(Guide.Contains(row, StringComparison.Ordinal), row);

        long Measure(int prefix, long expireAt)
        {
            const int Keys = 5_000;
            using var fixture = new StoreFixture();
            for (var i = 0; i < Keys; i++)
            {
                var header = new RecordHeader(1, expireAt * (1 + (i * 307 % Keys)));
                fixture.Group.Write(Keyspace.User, [.. new byte[prefix], .. StoreFixture.Value(i, length - prefix)], header, [1]);
            }

            return fixture.Store.IndexBytes / Keys;
        }
    }

    /// <param name="ofProcess">MiB of the application's half that the process needs outside its heap. MemoryLimitTests runs with the rest.</param>
    [Theory]
    [InlineData(256, "256 MiB", -32, 32)]
    [InlineData(512, "512 MiB", 32, 32)]
    [InlineData(1024, "1 GiB", 160, 0)]
    public void A_container_has_the_listed_budgets_and_room_for_pages_beside_a_full_heap(long container, string name, long pages, long ofProcess)
    {
        var heap = (container << 20) / 4 * 3;
        var process = new ProcessMemory(heap, static _ => 0) { CommittedHeap = () => heap, IsMeasured = false };
        var (server, embedded) = (MemoryDefaults.Budget(heap, ownsProcess: true), MemoryDefaults.Budget(heap, ownsProcess: false));
        var left = heap - (embedded / 3 * 4) - (ofProcess << 20);
        Assert.Contains($"| a container of {name} | {server >> 20} MiB | {embedded >> 20} MiB | {left >> 20} MiB |", Guide, StringComparison.Ordinal);
        Assert.Equal(pages << 20, process.CreateBudget(new RaftKvOptions(), shards: 1).RoomForPages());
    }
}
