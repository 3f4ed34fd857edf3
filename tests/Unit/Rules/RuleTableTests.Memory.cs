using RaftKv.Engine.Budgets;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

// The rules for the memory of requests.
public sealed partial class RuleTableTests
{
    [Fact]
    public async Task Long_reads_and_writes_of_all_ways_stay_within_one_account_and_give_it_back()
    {
        const int CallersOfWay = 16, ValueBytes = 1 << 20;
        var node = await Cluster.StartAsync(1, o => o.MemoryBytes = 96 << 20);
        var token = await Cluster.CreateTenantAsync(Shop);
        var requestMemory = node.Node.Runtime.Memory.Requests;
        var value = new string('v', ValueBytes);
        var load = Row.Served.CheckAsync(async way =>
            (await Task.WhenAll(Enumerable.Range(0, CallersOfWay).Select(i => WriteAndReadAsync(node.Connect(way, Shop, token), $"{way}{i}"))))
            .FirstOrDefault(answer => answer != Caller.Ok, Caller.Ok));
        MemoryAccount[] accounts = [requestMemory.Input, requestMemory.Replies, requestMemory.Reads];
        var (peak, excess) = (0L, 0L);
        // The load keeps the pool busy, so the samples need a thread of their own.
        await Task.Factory.StartNew(() => Wait.Until(() =>
        {
            peak = Math.Max(peak, accounts.Sum(account => account.Used));
            excess = Math.Max(excess, accounts.Max(account => account.Used - account.Limit));
            return load.IsCompleted;
        }), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        await load;
        Assert.InRange(peak, ValueBytes, node.Node.Runtime.Memory.Limit);
        // One request of an account may exceed the limit, so that a request of any size can run alone.
        Assert.InRange(excess, 0, 8 * ValueBytes);
        await RuleCluster.RepeatAsync(() => Task.FromResult($"{requestMemory.Used} bytes"), until: "0 bytes");

        async Task<string> WriteAndReadAsync(Caller caller, string key) =>
            await AskPatientlyAsync(() => caller.PutAsync(key, value)) is not Caller.Ok and var refusal ? refusal
            : await AskPatientlyAsync(() => caller.GetAsync(key));
    }

    [Fact]
    public async Task Embedded_reads_of_several_groups_wait_in_the_account_and_give_it_back()
    {
        var node = await Cluster.StartAsync(1, o => o.MemoryBytes = 96 << 20);
        var tenant = await Cluster.Tenants.CreateAsync(Shop, new TenantSettings { Partitions = 16 });
        var keys = Enumerable.Range(0, 16).Select(i => $"k{i}").ToList();
        await Task.WhenAll(keys.Select(key => tenant.PutAsync(key, new string('v', 64 << 10)).AsTask()));
        var account = node.Node.Runtime.Memory.Requests.Replies;
        using var own = account.Begin(Shop);
        Assert.True(own.TryGrow(2 * account.Limit));
        var reads = Task.WhenAll(Enumerable.Range(0, 32).Select(async _ =>
        {
            using var batch = tenant.CreateBatch();
            keys.ForEach(key => batch.Get(key));
            Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        }));
        await Wait.UntilAsync(() => account.IsContended);
        // The reads check their deadlines once a second, which must not end them.
        var until = node.Node.Runtime.Now + 1_200_000_000;
        await Wait.UntilAsync(() => node.Node.Runtime.Now > until);
        own.Shrink(0);
        await reads;
        Assert.Equal(0, account.Used);
    }

    /// <summary>Repeats a request that has waited too long for memory, as it can on a slow machine.</summary>
    private static async Task<string> AskPatientlyAsync(Func<Task<string>> ask)
    {
        var answer = await ask();
        while (Caller.CodeOf(answer) is "UnavailableException Overloaded" or "CLUSTERDOWN" or "503 unavailable overloaded")
            answer = await ask();
        return answer;
    }
}
