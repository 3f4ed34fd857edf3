using System.Buffers;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server;

/// <summary>
/// Allocations of a request in a whole node, from the caller's thread to the disk and back. Periodic work of the node
/// does not occur in every round, so one round without allocations is enough; a busy machine may need many rounds.
/// <c>micro</c> measures the exact number.
/// </summary>
[Collection(nameof(Alone))]
[Trait(Tier.Name, Tier.Gate)]
public sealed class AllocationTests
{
    private const int MostRounds = 400, Requests = 400;

    /// <summary>Bytes for each request. On a slow disk, periodic work adds a few bytes; the smallest object has 24.</summary>
    private const double Most = 20;

    /// <summary>The same limit for three nodes, which also exchange heartbeats. Several callers share those.</summary>
    private const double MostOfThree = 400;

    /// <summary>
    /// Directory for the nodes; null if the system has no RAM disk with room. If a sync takes milliseconds, a round lasts a second, and the
    /// periodic work of that time exceeds the limit.
    /// </summary>
    private static string? RamDisk => Directory.Exists("/dev/shm") && new DriveInfo("/dev/shm").AvailableFreeSpace > 2L << 30 ? "/dev/shm" : null;

    [Theory]
    [InlineData(1, 1, Most)]
    [InlineData(3, 1, MostOfThree)]
    [InlineData(3, 8, MostOfThree / 2)]
    public async Task Embedded_puts_and_gets_allocate_nothing(int nodes, int callers, double most)
    {
        await using var cluster = new TestCluster(nodes, Configure, RamDisk);
        await cluster.StartAllAsync();
        await cluster[0].FirstReady;
        var tenant = cluster.Nodes.Single(n => n!.Name == cluster[0].Describe().Groups[0].Leader)!.DefaultTenant;
        var (key, value, read) = ("key"u8.ToArray(), new byte[10], new ArrayBufferWriter<byte>(10));
        // Buffers and caches double their size at first.
        await Task.WhenAll(Enumerable.Range(0, 64).Select(async _ =>
        {
            for (var i = 0; i < 50; i++)
                await tenant.PutAsync(key, value);
        }));
        await AssertAllocatesAsync(most, () => Task.WhenAll(Enumerable.Range(0, callers).Select(async _ =>
        {
            for (var i = 0; i < Requests / callers; i++)
                await tenant.PutAsync(key, value);
        })));
        await AssertAllocatesAsync(Most, async () =>
        {
            for (var i = 0; i < Requests; i++)
            {
                read.ResetWrittenCount();
                await tenant.GetAsync(key, read);
            }
        });
    }

    [Fact]
    public async Task A_Redis_client_s_SET_and_GET_allocate_nothing()
    {
        await using var cluster = new TestCluster(1, Configure, RamDisk);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, NullLogger.Instance)
        {
            RoutesOf = node.RoutesOf,
            Limiters = node.Limiters,
        };
        await using var app = ServerHost.Build(new RespServer(context, reactors: node.Runtime.Reactors),
            new NodeView(node.Describe, node.DescribeReadiness, node.SkipEntryAsync), new IPEndPoint(IPAddress.Loopback, 0), http: null);
        await app.StartAsync();
        using var client = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        client.Connect(IPAddress.Loopback, new Uri(app.Urls.Single()).Port);
        var reply = new byte[100];
        foreach (var (request, expected) in new[] { ("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n"u8.ToArray(), "+OK\r\n"u8.ToArray()),
            ("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"u8.ToArray(), "$5\r\nvalue\r\n"u8.ToArray()) })
        {
            await AssertAllocatesAsync(Most, () =>
            {
                for (var i = 0; i < Requests; i++)
                {
                    client.Send(request);
                    for (var received = 0; received < expected.Length;)
                        received += client.Receive(reply.AsSpan(received));
                    Assert.True(reply.AsSpan(0, expected.Length).SequenceEqual(expected));
                }

                return Task.CompletedTask;
            });
        }

        await app.StopAsync();
    }

    /// <summary>The scrubber opens the log for each frame that it reads. On a slow machine, one pass lasts for all rounds.</summary>
    private static void Configure(RaftKvOptions options) => (options.ChangeHistoryBytes, options.ScrubRate) = (1 << 20, 0);

    /// <summary>Asserts that one of the rounds allocates no more than the limit for each request.</summary>
    private static async Task AssertAllocatesAsync(double most, Func<Task> round)
    {
        var least = double.MaxValue;
        for (var i = 0; i < MostRounds && least > most; i++)
        {
            var before = GC.GetTotalAllocatedBytes(precise: true);
            await round();
            least = Math.Min(least, (double)(GC.GetTotalAllocatedBytes(precise: true) - before) / Requests);
        }

        Assert.InRange(least, 0, most);
    }
}
