using System.Collections.Concurrent;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using RaftKv.AspNetCore.Mapping;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary>The connections of an application's Kestrel, whose buffers a node in a container limits by their number.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class MappedConnectionsTests
{
    [Fact]
    public async Task A_connection_counts_from_its_first_request_until_it_closes()
    {
        var counts = new ConcurrentQueue<int>();
        var connections = new MappedConnections((_, open, _) => counts.Enqueue(open));
        await using var web = await MappedApplication.StartAsync(null, app => app.Use(connections.RunAsync));
        await web.SendAsync("GET /first");
        await web.SendAsync("GET /second");
        Assert.Equal([1], counts);

        // The server learns of a close a little later than its client.
        await Wait.UntilAsync(async () =>
        {
            await VisitAsync();
            return counts.Count >= 5 && counts.Last() == 2;
        });

        async Task VisitAsync()
        {
            using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
            (await client.GetAsync(new Uri(web.Origin))).Dispose();
        }
    }

    [Theory]
    [InlineData(256, 1 << 20, MappedConnections.ReadAheadBytes)]
    [InlineData(2048, 1 << 20, MappedConnections.ReadAheadBytes)]
    [InlineData(256, 4 << 20, 4 << 20)]
    [InlineData(2049, 1 << 20, 1 << 20)]
    public async Task Kestrel_reads_less_ahead_only_in_a_small_container_and_still_takes_long_requests(long mebibytes, int chosen, int expected)
    {
        await using var web = await MappedApplication.StartAsync(null, app =>
        {
            MappedConnections.LimitReadAhead(app.Services, mebibytes << 20);
            app.Run(async context => await context.Response.WriteAsync($"{(await new StreamReader(context.Request.Body).ReadToEndAsync()).Length}"));
        }, builder => builder.WebHost.UseSockets(sockets => sockets.MaxReadBufferSize = chosen)
            .ConfigureKestrel(kestrel => kestrel.Limits.MaxRequestHeadersTotalSize = 256 << 10));

        Assert.Equal(expected, web.App.Services.GetRequiredService<IOptions<SocketTransportOptions>>().Value.MaxReadBufferSize);
        Assert.Equal("3000000", await web.TextAsync($"PUT / {new string('b', 3_000_000)}", ("Long", new string('h', 200_000))));
    }

    [Theory]
    [InlineData(128, 768 << 10, ushort.MaxValue)]
    [InlineData(2048, 768 << 10, 512 << 10)]
    [InlineData(256, 900 << 10, 900 << 10)]
    [InlineData(2049, 768 << 10, 768 << 10)]
    public async Task The_window_of_an_HTTP_2_request_follows_a_small_container(long mebibytes, int chosen, int expected)
    {
        await using var web = await MappedApplication.StartAsync(null, app => MappedConnections.LimitReadAhead(app.Services, mebibytes << 20),
            builder => builder.WebHost.ConfigureKestrel(kestrel => kestrel.Limits.Http2.InitialStreamWindowSize = chosen));
        Assert.Equal(expected, web.App.Services.GetRequiredService<IOptions<KestrelServerOptions>>().Value.Limits.Http2.InitialStreamWindowSize);
    }

    [Fact]
    public async Task The_node_can_end_a_connection()
    {
        var connections = new MappedConnections((_, _, disconnect) => disconnect());
        await using var web = await MappedApplication.StartAsync(null, app => app.Use(connections.RunAsync).Run(WaitForEnd));
        await Assert.ThrowsAsync<HttpRequestException>(() => web.SendAsync("GET /"));

        static Task WaitForEnd(HttpContext context) => new TaskCompletionSource().Task.WaitAsync(context.RequestAborted);
    }
}
