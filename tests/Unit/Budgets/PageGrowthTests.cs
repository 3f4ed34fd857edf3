using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using Xunit;

namespace RaftKv.Tests.Unit.Budgets;

/// <summary>The cache of values on a machine of 8 GiB, with a default budget of 3 GiB. Sizes are in MiB.</summary>
public sealed class PageGrowthTests : IDisposable
{
    private const long Machine = 8L << 30;

    private static readonly CacheSizes Full = new(256 << 20, 64 << 20, 32 << 20, 32 << 20);

    private readonly string _root = Directory.CreateTempSubdirectory("raftkv-pages-").FullName;

    public void Dispose() => Directory.Delete(_root, recursive: true);

    [Theory]
    [InlineData(1, 0, 6000, 1536)]
    [InlineData(3, 0, 6000, 512)]
    [InlineData(1, 2000, 6000, 752)]
    [InlineData(1, 0, 2148, 1100)]
    [InlineData(1, 0, 1748, 700)]
    [InlineData(1, 0, 100, 256)]
    public void Grown_pages_yield_to_other_nodes_to_the_indexes_and_to_other_programs(int nodes, long indexes, long free, long pages)
    {
        var process = CreateProcess(() => new MachineMemory(Machine, free << 20));
        var budget = process.CreateBudget(new(), shards: 1);
        for (var i = 0; i < nodes; i++)
            process.OnNodeStarted(new());
        budget.Add(MemoryPart.Indexes, indexes << 20);
        Assert.Equal(Full with { Pages = pages << 20 }, budget.FitCaches(Full, pageBytes: 1000 << 20));
    }

    [Theory]
    [InlineData("0::/", "", 5944, 1100)]
    [InlineData("0::/", "", 6344, 700)]
    [InlineData("0::/slice/service", "slice", 6344, 700)]
    [InlineData("5:cpu:/\n4:memory:/docker/1\n0::/", "memory", 6344, 700)]
    [InlineData("4:memory:/docker/1", "memory/docker/1", 6344, 700)]
    [InlineData("0::/slice/service", "other", 6344, 1536)]
    public void Grown_pages_yield_to_other_processes_of_a_container_on_an_empty_machine(string groups, string limited, long used, long pages)
    {
        var isVersion1 = limited.StartsWith("memory", StringComparison.Ordinal);
        Write("proc/self/cgroup", groups);
        Write("sys/fs/cgroup/slice/service/memory.max", "max");
        Write("sys/fs/cgroup/memory/docker/memory.limit_in_bytes", "9223372036854771712");
        Write($"sys/fs/cgroup/{limited}/memory.{(isVersion1 ? "limit_in_bytes" : "max")}", $"{Machine}");
        Write($"sys/fs/cgroup/{limited}/memory.stat", isVersion1
            ? $"rss 0\nshmem 0\ntotal_cache {1 << 30}\ntotal_rss {used << 20}\ntotal_rss_huge 0\ntotal_shmem {100 << 20}"
            : $"anon {used << 20}\nfile {1 << 30}\nsock {40 << 20}\nshmem {60 << 20}\nanon_thp 0");
        var budget = CreateProcess(static () => new MachineMemory(16 * Machine, 15 * Machine)).CreateBudget(new(), shards: 1);
        Assert.Equal(OperatingSystem.IsLinux() ? pages : 1536, budget.FitCaches(Full, pageBytes: 1000 << 20).Pages >> 20);
    }

    [Fact]
    public void Version_1_has_no_limit_for_sockets()
    {
        Write("proc/self/cgroup", "4:memory:/");
        Write("sys/fs/cgroup/memory/memory.limit_in_bytes", $"{256 << 20}");
        Assert.Null(new ContainerMemory(_root).LimitWithSockets);
    }

    [Theory]
    [InlineData("0::/", "memory.max", 0, 6, "other", true)]
    [InlineData("4:memory:/", "memory/memory.limit_in_bytes", 0, 6, "other", true)]
    [InlineData("0::/", "memory.max", 108, 4, "other", true)]
    [InlineData("0::/", "memory.max", 100, 6, "large-data", true)]
    [InlineData("0::/", "memory.max", 109, 6, "other", false)]
    [InlineData("0::/", "memory.max", 0, 6, "large-data", false)]
    [InlineData("0::/", "memory.max", 0, 3, "other", false)]
    public void The_heap_is_fitted_into_a_container_unless_the_budget_may_need_all(
        string group, string limit, int budget, int level, string file, bool isFitted)
    {
        Write("proc/self/cgroup", group);
        Write("sys/fs/cgroup/" + limit, $"{256 << 20}");
        Write("data/" + file, "");
        var fits = new List<(long, bool)>();
        var process = new ProcessMemory(192 << 20, static _ => 0)
        {
            FindContainer = () => new(_root), LowerHeap = (container, hasApplication) => fits.Add((container >> 20, hasApplication)),
        };
        process.FitHeap(new() { OwnsProcess = true, MemoryBytes = budget << 20 },
            () => LargeDataMark.IsPossible(new PhysicalFileSystem(), Path.Combine(_root, "data"), level));
        Assert.Equal(isFitted && OperatingSystem.IsLinux() ? [(256, false)] : [], fits);
    }

    [Fact]
    public void A_heap_below_the_minimum_is_not_lowered()
    {
        Write("proc/self/cgroup", "0::/");
        Write("sys/fs/cgroup/memory.max", $"{192 << 20}");
        var isLowered = false;
        var process = new ProcessMemory(144 << 20, static _ => 0) { FindContainer = () => new(_root), LowerHeap = (_, _) => isLowered = true };
        process.FitHeap(new(), static () => false);
        Assert.False(isLowered);
    }

    [Theory]
    [InlineData(256, true)]
    [InlineData(1024, false)]
    public void Pages_yield_to_the_buffers_of_sockets_unless_the_group_has_other_room(int limit, bool isYielding)
    {
        Write("proc/self/cgroup", "0::/");
        Write("sys/fs/cgroup/memory.max", $"{limit << 20}");
        var now = 0L;
        var process = new ProcessMemory(192 << 20, static _ => 0)
        {
            CommittedHeap = static () => 100 << 20, FindContainer = () => new(_root), Milliseconds = () => now += 50,
        };
        var budget = process.CreateBudget(new(), shards: 1);
        foreach (var (sockets, room) in ((int, int)[])[(0, 60), (30, 6), (5, 55)])
        {
            Write("sys/fs/cgroup/memory.stat", $"anon {150 << 20}\nsock {sockets << 20}\nsock_throttled 7");
            Assert.Equal(OperatingSystem.IsLinux() && isYielding ? room : 60, budget.RoomForPages() >> 20);
        }
    }

    /// <summary>By the estimate, the pages may keep their 20 MiB.</summary>
    [Theory]
    [InlineData(190, 21)]
    [InlineData(200, 16)]
    [InlineData(201, 0)]
    public void Pages_yield_to_threads_and_compiled_code_that_fill_the_container(int anonymous, int room)
    {
        Write("proc/self/cgroup", "0::/");
        Write("sys/fs/cgroup/memory.max", $"{256 << 20}");
        Write("sys/fs/cgroup/memory.stat", $"anon {anonymous << 20}\nshmem {36 << 20}\nsock 0");
        var process = new ProcessMemory(192 << 20, static _ => 0) { CommittedHeap = static () => 139 << 20, FindContainer = () => new(_root) };
        var budget = process.CreateBudget(new(), shards: 1);
        budget.Add(MemoryPart.Pages, 20 << 20);
        Assert.Equal(OperatingSystem.IsLinux() ? room : 21, budget.RoomForPages() >> 20);
    }

    [Fact]
    public void Pages_keep_their_size_if_the_heap_has_no_room_for_a_measurement()
    {
        var budget = CreateProcess(static () => throw new InsufficientMemoryException()).CreateBudget(new(), shards: 1);
        Assert.Equal(1000 << 20, budget.FitCaches(Full, pageBytes: 1000 << 20).Pages);
    }

    [Theory]
    [InlineData(2148, 550)]
    [InlineData(1748, 350)]
    public void Shards_share_what_the_machine_spares_or_lacks(long free, long pages)
    {
        var budget = CreateProcess(() => new MachineMemory(Machine, free << 20)).CreateBudget(new(), shards: 2);
        Assert.Equal(pages << 20, budget.FitCaches(Full, pageBytes: 500 << 20).Pages);
    }

    [Fact]
    public void A_size_that_is_set_stays()
    {
        var process = new ProcessMemory(Machine, static _ => 0) { AreAddressesFree = static () => true };
        var options = new RaftKvOptions { StoreMemoryBytes = Full.Pages };
        Assert.Equal(Full.Pages, process.MaxPageBytesOf(options, shards: 1));
        Assert.Equal(Full, process.CreateBudget(options, shards: 1).FitCaches(Full, Full.Pages));
    }

    [Theory]
    [InlineData(true, 768)]
    [InlineData(false, 256)]
    public void A_store_reserves_more_addresses_only_if_they_are_free(bool areFree, long pages) =>
        Assert.Equal(pages << 20, new ProcessMemory(Machine, static _ => 0) { AreAddressesFree = () => areFree }.MaxPageBytesOf(new(), shards: 2));

    [Fact]
    public void Linux_tells_its_free_memory() =>
        Assert.Equal(OperatingSystem.IsLinux(), MachineMemory.Measure() is { FreeBytes: > 0 } memory && memory.FreeBytes <= memory.TotalBytes);

    private ProcessMemory CreateProcess(Func<MachineMemory?> measure) =>
        new(Machine, static _ => 0) { MeasureMachine = measure, FindContainer = () => new(_root) };

    private void Write(string name, string text)
    {
        var path = Path.Combine(_root, name);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, text + "\n");
    }
}
