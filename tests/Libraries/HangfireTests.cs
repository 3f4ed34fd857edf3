using System.Collections.Concurrent;
using Hangfire;
using Hangfire.Redis.StackExchange;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Libraries;

[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Soak)]
public sealed class HangfireTests(Servers servers)
{
    private static readonly ConcurrentDictionary<string, int> Runs = new();

    [Fact]
    public async Task Hangfire_runs_plain_delayed_continued_retried_and_recurring_jobs()
    {
        var storages = servers.Connections.Select(node => new RedisStorage(node)).ToList();
        var options = new BackgroundJobServerOptions { WorkerCount = 4, SchedulePollingInterval = TimeSpan.FromMilliseconds(200) };
        var (client, recurring) = (new BackgroundJobClient(storages[0]), new RecurringJobManager(storages[0]));
        var monitor = storages[0].GetMonitoringApi();
        using (new BackgroundJobServer(options, storages[1]))
        using (new BackgroundJobServer(options, storages[2]))
        {
            foreach (var name in Enumerable.Range(0, 100).Select(i => $"plain {i}"))
                client.Enqueue(() => Jobs.Run(name));
            client.ContinueJobWith(client.Schedule(() => Jobs.Run("delayed"), TimeSpan.FromSeconds(1)), () => Jobs.Run("continued"));
            client.Enqueue(() => Jobs.Run("retried"));
            Assert.True(client.Delete(client.Schedule(() => Jobs.Run("deleted"), TimeSpan.FromHours(1))));
            await Servers.UntilAsync("all jobs succeed", () => monitor.GetStatistics().Succeeded == 103);
            Assert.Equal(103, Runs.Count);
            Assert.All(Runs, run => Assert.Equal(run.Key == "retried" ? 2 : 1, run.Value));

            recurring.AddOrUpdate("each second", () => Jobs.Run("recurring"), "* * * * * *");
            await Servers.UntilAsync("the job recurs", () => Runs.GetValueOrDefault("recurring") >= 2);
            recurring.RemoveIfExists("each second");
            Assert.Equal(2, monitor.Servers().Count);
        }

        await Servers.UntilAsync("the servers sign off", () => monitor.Servers().Count == 0);
    }

    [Fact]
    public async Task Hangfire_lists_and_runs_a_backlog()
    {
        const int Count = 20_000;
        var storage = new RedisStorage(servers.Connections[0], new RedisStorageOptions { Prefix = "{backlog}:" });
        var (client, monitor) = (new BackgroundJobClient(storage), storage.GetMonitoringApi());
        Parallel.For(0, Count, new ParallelOptions { MaxDegreeOfParallelism = 8 }, _ => client.Enqueue(() => GC.KeepAlive(null)));
        Assert.Equal((Count, 100), (monitor.EnqueuedCount("default"), monitor.EnqueuedJobs("default", Count - 100, 100).Count));
        using (new BackgroundJobServer(new BackgroundJobServerOptions { WorkerCount = 8 }, storage))
            await Servers.UntilAsync("jobs succeed", () => monitor.GetStatistics().Succeeded >= 500);
        Assert.Equal(0, monitor.GetStatistics().Failed);
    }

    public static class Jobs
    {
        [AutomaticRetry(DelaysInSeconds = [1])]
        public static void Run(string name)
        {
            if (Runs.AddOrUpdate(name, 1, (_, runs) => runs + 1) == 1 && name == "retried")
                throw new InvalidOperationException("the first attempt fails");
        }
    }
}
