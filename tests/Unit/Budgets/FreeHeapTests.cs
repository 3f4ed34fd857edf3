using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Budgets;

public sealed class FreeHeapTests
{
    private const long Mebibyte = 1 << 20;

    [Theory]
    [InlineData(0, 0, 825, 66)]
    [InlineData(0, 1000, 825, 66)]
    [InlineData(640, 0, 240, 15)]
    public void The_nodes_of_a_process_share_the_heap_that_the_application_leaves(long application, long garbage, long first, long second)
    {
        var nodes = new List<RequestMemory>();
        var process = new ProcessMemory(1024 * Mebibyte, collects => ((application + (collects ? 0 : garbage)) * Mebibyte) + nodes.Sum(n => n.Used))
        {
            Milliseconds = static () => 0,
        };
        foreach (var expected in new[] { first, second })
        {
            var node = new RequestMemory(process.CreateBudget(new(), shards: 1));
            nodes.Add(node);
            while (node.HasRoom("a", Mebibyte))
                node.Add("a", Mebibyte);
            Assert.Equal(expected, node.Used / Mebibyte);
        }
    }

    [Theory]
    [InlineData(50, false)]
    [InlineData(150, true)]
    public void Garbage_does_not_make_the_heap_full(long liveBytes, bool isFull) =>
        Assert.Equal(isFull, new FreeHeap(() => 100, collects => collects ? liveBytes : 200, () => 0).IsFullWithoutGarbage());

    [Theory]
    [InlineData(192, 256, 160L, 160L)]
    [InlineData(240, 320, 208L, 224L)]
    [InlineData(384, 512, 352L, null)]
    [InlineData(450, 600, 440L, null)]
    [InlineData(480, 640, null, null)]
    [InlineData(200, 256, null, null)]
    public void Only_the_default_limit_of_the_heap_is_lowered_to_fit_a_small_container(long present, long container, long? embedded, long? server)
    {
        Assert.Equal(embedded * Mebibyte, HeapLimit.Choose(present * Mebibyte, container * Mebibyte, hasApplication: true));
        Assert.Equal(server * Mebibyte, HeapLimit.Choose(present * Mebibyte, container * Mebibyte, hasApplication: false));
    }

    [Fact]
    public void A_server_measures_its_heap_when_its_start_has_lowered_that()
    {
        long? lowered = null;
        var process = new ProcessMemory(192 * Mebibyte, static _ => 160 * Mebibyte) { LoweredHeap = () => lowered };
        var requests = new RequestMemory(process.CreateBudget(new() { OwnsProcess = true }, shards: 1));
        requests.Add("tenant", 8 * Mebibyte);
        Assert.Equal((true, false), (requests.HasRoom("tenant", Mebibyte), requests.Input.ExceedsHeap(8 * Mebibyte)));
        lowered = 160 * Mebibyte;
        requests.AttachTo(process.CreateBudget(new() { OwnsProcess = true }, shards: 1));
        Wait.Until(() => !requests.HasRoom("tenant", Mebibyte) && requests.Input.ExceedsHeap(8 * Mebibyte));
    }

    [Fact]
    public void The_largest_request_follows_the_lowered_heap_and_no_budget_does()
    {
        var process = new ProcessMemory(384 * Mebibyte, static _ => 0) { LoweredHeap = static () => 352 * Mebibyte };
        Assert.Equal(304 * Mebibyte, new RequestMemory(process.CreateBudget(new(), shards: 1)).LargestRequest);
        Assert.Equal(384 * Mebibyte, process.CreateBudget(new(), shards: 1, takesAll: true).Limit);
    }

    [Fact]
    public async Task A_generous_reservation_needs_only_its_least_size_in_the_heap()
    {
        var process = new ProcessMemory(384 * Mebibyte, static _ => 200 * Mebibyte);
        var input = new RequestMemory(process.CreateBudget(new(), shards: 1)).Input;
        Wait.Until(() => input.ExceedsHeap(190 * Mebibyte));
        using var allotment = input.Begin("tenant");
        Assert.True(await allotment.TryResizeAsync(190 * Mebibyte, leastBytes: 100 * Mebibyte, default));
    }

    [Theory]
    [InlineData(384, true)]
    [InlineData(385, false)]
    public async Task Only_a_small_heap_refuses_long_input(long heap, bool refuses)
    {
        var process = new ProcessMemory(heap * Mebibyte, _ => heap * Mebibyte);
        var input = new RequestMemory(process.CreateBudget(new(), shards: 1)).Input;
        Assert.Equal(refuses, input.Heap is not null);
        Wait.Until(() => input.ExceedsHeap(3 * Mebibyte) == refuses);
        using var allotment = input.Begin("tenant");
        Assert.True(await allotment.TryResizeAsync(Mebibyte, default));
        await Wait.UntilAsync(async () => await allotment.TryResizeAsync(Mebibyte, default)
            && await allotment.TryResizeAsync(3 * Mebibyte, default) != refuses);
        Assert.Equal((refuses ? 1 : 3) * Mebibyte, allotment.Bytes);
    }

    [Fact]
    public void Callers_do_not_wait_for_a_long_collection_and_its_result_does_not_hide_later_objects()
    {
        using var ended = new ManualResetEventSlim();
        long now = 0, collections = 0, used = 1_000;
        var heap = new FreeHeap(static () => 1_000, Measure, () => Volatile.Read(ref now));
        Assert.Equal((false, false), (heap.HasRoom(10), heap.HasRoom(10)));
        ended.Set();
        Wait.Until(() => heap.HasRoom(10));
        (now, used) = (7_000, 995);
        Assert.Equal((false, 1), (heap.HasRoom(10), collections));

        long Measure(bool collects)
        {
            if (!collects)
                return used;
            collections++;
            Volatile.Write(ref now, 5_000);
            ended.Wait(TimeSpan.FromSeconds(30));
            return 990;
        }
    }

    [Fact]
    public void A_full_heap_is_collected_seldom_and_ended_commands_make_room_at_once()
    {
        long now = 0, collections = 0, live = 1_000;
        var heap = new FreeHeap(static () => 1_000, Measure, () => now);
        heap.Add(100);
        for (; now < 200; now++)
            Assert.False(heap.HasRoom(1));
        heap.Add(-100);
        Assert.Equal((true, false, 1), (heap.HasRoom(100), heap.HasRoom(101), collections));
        (now, live) = (300, 0);
        Assert.True(heap.HasRoom(1_000));

        long Measure(bool collects)
        {
            if (!collects)
                return 1_000;
            collections++;
            now += 10;
            return live;
        }
    }
}
