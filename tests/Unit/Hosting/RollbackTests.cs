using System.Globalization;
using System.Net.Sockets;
using System.Threading.RateLimiting;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Caching;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Watches;
using RaftKv.Redis;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;
using Cluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>What the clients of a running cluster see of a restore.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RollbackTests
{
    private static readonly RestoreOptions Replace = new() { Replace = true };

    [Fact]
    public async Task Transfers_stay_whole_and_writes_stay_in_order_through_rollbacks()
    {
        const int Accounts = 12;
        await using var cluster = await Cluster.StartAsync(3, options => options.RequestTimeout = Patience);
        var bank = await cluster.Nodes[0].Node.Tenants.CreateAsync("bank", new() { Partitions = 6 });
        for (var i = 0; i < Accounts; i++)
            await bank.PutAsync($"a{i}", "100");
        var backup = await BackupAsync(cluster);
        var (transfers, isOver) = (0, false);
        var clients = cluster.Nodes.Select(node => node.Node.Tenants.Open("bank"))
            .SelectMany((tenant, i) => new[] { TransferAsync(tenant, i), TransferAsync(tenant, i + 3), CountAsync(tenant, $"n{i}") }).ToList();
        for (var round = 0; round < 9; round++)
        {
            var before = transfers;
            await Wait.UntilAsync(() => transfers > before + 10 || clients.Exists(client => client.IsCompleted));
            await bank.PutAsync("later", "v");
            await cluster.Nodes[round % 3].Node.RestoreAsync(new MemoryStream(backup), Replace);
            Assert.Null(await bank.GetAsync("later"));
            Assert.Equal(Accounts * 100, await bank.TransactAsync(async tx =>
            {
                var sum = 0;
                for (var i = 0; i < Accounts; i++)
                    sum += await ReadAsync(tx, i);
                return sum;
            }));
        }

        Volatile.Write(ref isOver, true);
        await Task.WhenAll(clients);

        static async Task<int> ReadAsync(RaftKv.Hosting.Transactions.TenantTransaction tx, int account) =>
            int.Parse((await tx.GetAsync($"a{account}"))!.Value.Text, CultureInfo.InvariantCulture);

        async Task TransferAsync(Tenant tenant, int from)
        {
            for (; !Volatile.Read(ref isOver); Interlocked.Increment(ref transfers))
            {
                await tenant.TransactAsync(async tx =>
                {
                    tx.Put($"a{from}", $"{await ReadAsync(tx, from) - 1}");
                    tx.Put($"a{from + 6}", $"{await ReadAsync(tx, from + 6) + 1}");
                });
            }
        }

        async Task CountAsync(Tenant tenant, string key)
        {
            var (sent, last) = (new Queue<Task<long>>(), await tenant.IncrementAsync(key, 1));
            while (!Volatile.Read(ref isOver))
            {
                while (sent.Count < 16)
                    sent.Enqueue(tenant.IncrementAsync(key, 1).AsTask());
                var next = await sent.Dequeue();
                Assert.True(next == last + 1 || next == 1, $"{next} follows {last}");
                last = next;
            }

            await Task.WhenAll(sent);
        }
    }

    [Theory]
    [InlineData("default")]
    [InlineData("shop")]
    [Trait(Timing.Name, Timing.Real)]
    public async Task Watches_end_and_all_other_readers_go_on_with_the_restored_data(string name)
    {
        await using var cluster = await Cluster.StartAsync();
        var node = cluster.Nodes[0].Node;
        var tenant = name == "default" ? cluster.Tenant : await node.Tenants.CreateAsync(name, new() { Partitions = 2 });
        await tenant.List("jobs").AddLastAsync("restored job");
        await tenant.Stream("events").AppendAsync("first");
        await Task.WhenAll(Enumerable.Range(0, 600).Select(async i => await tenant.Hash("large").PutAsync($"f{i}", "v")));
        await tenant.GuardAsync("{g}", "lock{g}");
        var revoked = await node.Tenants.CreateTokenAsync(name);
        var backup = await BackupAsync(cluster);
        await node.Tenants.RevokeTokensAsync(name);
        await tenant.UnguardAsync("{g}");
        await tenant.DeleteAsync("large");
        await tenant.List("jobs").RemoveFirstAsync();
        await tenant.Stream("events").AppendAsync("lost");
        await using var held = await tenant.LockAsync("lock");

        using var host = await StartAsync(cluster, services => services.AddRaftKvRedisPort("127.0.0.1:0"));
        var port = host.Services.GetRequiredService<RaftKvRedisPort>();
        await port.OpenAsync();
        using var client = new TcpClient("127.0.0.1", port.EndPoint!.Port);
        using var replies = new StreamReader(client.GetStream());
        await SendAsync($"AUTH {name} {await node.Tenants.CreateTokenAsync(name)}\r\nBLPOP jobs 0", "+OK");
        await using var events = tenant.Stream("events").WatchAsync("0-0").GetAsyncEnumerator();
        await using var watch = tenant.WatchAsync("quiet").GetAsyncEnumerator();
        Assert.True(await events.MoveNextAsync() && await events.MoveNextAsync() && await watch.MoveNextAsync());
        var (next, watching) = (events.MoveNextAsync().AsTask(), DrainAsync(watch));

        await node.RestoreAsync(new MemoryStream(backup), Replace);

        await Assert.ThrowsAsync<HistoryCompactedException>(() => watching.WithPatience());
        await SendAsync($"AUTH {name} {revoked}", "*2", "$4", "jobs", "$12", "restored job", "-WRONGPASS");
        await tenant.Stream("events").AppendAsync("afterwards");
        Assert.True(await next.WithPatience());
        Assert.Equal("afterwards", events.Current.Value);
        Assert.Equal("v", (await tenant.Hash("large").GetAsync("f599"))?.Value);
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("{g}1", "v").AsTask());
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("k", "v", new WriteOptions { Lock = held }).AsTask());
        await host.StopAsync();

        async Task SendAsync(string commands, params string[] lines)
        {
            await client.GetStream().WriteAsync(System.Text.Encoding.UTF8.GetBytes(commands + "\r\n"));
            foreach (var line in lines)
                Assert.StartsWith(line, await replies.ReadLineAsync().WithPatience(), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task A_reader_goes_on_with_a_restored_stream_whose_first_entries_were_trimmed()
    {
        await using var cluster = await Cluster.StartAsync();
        var stream = cluster.Tenant.Stream("events");
        await stream.AppendAsync("trimmed");
        await stream.AppendAsync("restored", maxCount: 1);
        var backup = await BackupAsync(cluster);
        await stream.ClearAsync();
        await stream.AppendAsync("first");
        using var patience = new TimeLimit(Patience);
        await using var events = stream.WatchAsync("0-0", patience.Token).GetAsyncEnumerator();
        await events.MoveNextAsync();
        // The reader has a watch of the key when it gets the second entry.
        await stream.AppendAsync("second");
        await events.MoveNextAsync();
        await cluster.Nodes[0].Node.RestoreAsync(new MemoryStream(backup), Replace);
        Assert.True(await events.MoveNextAsync());
        Assert.Equal("restored", events.Current.Value);
    }

    [Fact]
    public async Task Only_keys_of_the_application_keep_the_default_tenant_from_being_restored()
    {
        await using var cluster = await Cluster.StartAsync();
        var (node, tenant) = (cluster.Nodes[0].Node, cluster.Tenant);
        await tenant.PutAsync("k", "restored");
        var backup = await BackupAsync(cluster);
        await tenant.DeleteAsync("k");
        using var host = await StartAsync(
            cluster, services => services.AddRaftKvCache().AddRaftKvSchedule("nightly", "30 2 * * *", "UTC", (_, _, _) => Task.CompletedTask)
                .AddRaftKvRecords("p/", Indexes.PersonJson.Default.Person, set => set.Guard().Index("email", person => person.Email))
                .AddRaftKvSubscription("copy", "p/", Indexes.PersonJson.Default.Person, (_, _, _) => Task.CompletedTask));
        await host.Services.GetRequiredService<IDistributedCache>().SetStringAsync("page", "text");
        await Wait.UntilAsync(async () => await tenant.CountAsync(KeyRange.Prefix("~index/")) == 3);
        await using var leader = await new Election(tenant, "reports").CampaignAsync("me");
        await tenant.Queue("schedule:hourly").EnqueueAsync("run");
        await using var limiter = tenant.RateLimiter(
            "limit", new TokenBucketRateLimiterOptions { TokenLimit = 5, TokensPerPeriod = 1, ReplenishmentPeriod = TimeSpan.FromHours(1) });
        (await limiter.AcquireAsync()).Dispose();
        await Wait.UntilAsync(async () => await tenant.GetAsync("{schedule:nightly}:planned") is not null);

        foreach (var key in new[] { "order", "cache:mine", "team/leader", "{schedule:7}:rooms", "data-protection:officer" })
        {
            await tenant.PutAsync(key, "a value of the application");
            var refusal = await Assert.ThrowsAsync<RestoreException>(() => node.RestoreAsync(new MemoryStream(backup)));
            Assert.Contains($"such as '{key}'", refusal.Message, StringComparison.Ordinal);
            await tenant.DeleteAsync(key);
        }

        await using var watch = tenant.WatchAsync("k").GetAsyncEnumerator();
        await watch.MoveNextAsync();
        var watching = DrainAsync(watch);
        await node.RestoreAsync(new MemoryStream(backup));
        Assert.Equal("restored", (await tenant.GetAsync("k"))?.Text);
        await Assert.ThrowsAsync<HistoryCompactedException>(() => watching.WithPatience());
        await host.StopAsync();
    }

    private static async Task DrainAsync(IAsyncEnumerator<ChangeBatch> watch)
    {
        while (await watch.MoveNextAsync())
            Assert.Empty(watch.Current.Changes);
    }

    private static async Task<byte[]> BackupAsync(Cluster cluster)
    {
        using var backup = new MemoryStream();
        await cluster.Nodes[0].Node.BackupAsync(backup);
        return backup.ToArray();
    }

    private static async Task<IHost> StartAsync(Cluster cluster, Action<IServiceCollection> add)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        add(builder.Services.AddRaftKv(cluster.Nodes[0]));
        var host = builder.Build();
        await host.StartAsync();
        return host;
    }
}
