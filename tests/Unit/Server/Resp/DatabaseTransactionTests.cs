using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Transactions over databases of the default tenant on a node with two groups. Database 0 is in group 1, the others
/// are in either group.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DatabaseTransactionTests
{
    [Fact]
    public async Task Databases_in_two_groups_change_together()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
        {
            RoutesOf = node.RoutesOf,
            RoutesOfDatabase = node.Tenants.RoutesOfDatabase,
            Limiters = node.Limiters,
        };
        using var client = new RespFixture.Client(new RespServer(context), 64 << 10);
        var groups = new HashSet<uint>();
        for (var database = 1; database <= 8 || groups.Count < 2; database++)
        {
            Assert.InRange(database, 1, 15);
            Assert.Equal("+OK\r\n", await DoAsync("SELECT 0"));
            Assert.Equal("+OK\r\n", await DoAsync($"SET moved {database}"));
            Assert.Equal(":1\r\n", await DoAsync($"MOVE moved {database}"));
            Assert.Equal(":0\r\n", await DoAsync("EXISTS moved"));
            await DoAsync("MULTI");
            await DoAsync($"SET k {database}");
            await DoAsync($"SELECT {database}");
            await DoAsync($"SET k {database}");
            await DoAsync("GET moved");
            Assert.Equal($"*4\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\n{database}\r\n", await DoAsync("EXEC"));
            // The client is in the database that the transaction selected last.
            Assert.Equal($"$1\r\n{database}\r\n", await DoAsync("GET k"));
            groups.Add(node.Tenants.RoutesOfDatabase("default", 0, database) is var keys && await FindAsync(keys) is var group ? group : 0);
        }

        Task<string> DoAsync(string command) => client.DoAsync(command.Split(' '));

        async Task<uint> FindAsync(IKeyRouter keys)
        {
            await new RaftKv.Hosting.Tenant(node.Executor, keys, new(), TimeSpan.FromSeconds(30)).GetAsync("k");
            await Wait.UntilAsync(() => keys.RouteOfPartition(0) != PartitionRoute.Unknown);
            return keys.RouteOfPartition(0).Group;
        }
    }
}
