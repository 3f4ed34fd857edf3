using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Ports;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Mapping;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

/// <summary>The way of a request's head from its first byte to its admission, read by read.</summary>
public sealed class RequestHeadTests
{
    /// <summary>Length of a head of which the strangers' share holds fewer than <see cref="Many"/>.</summary>
    private const int LongHead = 200_000, Many = 30;

    private readonly HeadMemory _memory = new(0);

    [Fact]
    public async Task Strangers_that_have_their_share_keep_only_long_heads_from_being_read()
    {
        FillShareOfStrangers();
        using var reader = Connect(out var receive);
        await receive(16 << 10);
        await receive(1);
        await Assert.ThrowsAsync<ConnectionAbortedException>(() => receive(1));
    }

    [Fact]
    public async Task A_long_head_that_has_arrived_gets_its_body_although_the_strangers_have_their_share()
    {
        FillShareOfStrangers();
        using var reader = Connect(out var receive);
        await receive(LongHead);
        Assert.Null(await Record.ExceptionAsync(() => HeadReader.RunAsync(RequestAt(reader), _ => receive(1))));
    }

    [Fact]
    public async Task A_connection_that_ends_within_a_long_head_returns_its_memory()
    {
        for (var i = 0; i < Many; i++)
        {
            using var reader = Connect(out var receive);
            await receive(LongHead);
            Assert.Null(await Record.ExceptionAsync(() => receive(1)));
        }
    }

    [Fact]
    public async Task An_open_request_with_an_owner_no_longer_counts_for_the_strangers()
    {
        var (end, open) = (new TaskCompletionSource(), new List<Task>());
        for (var i = 0; i < Many; i++)
        {
            var context = RequestAt(Connect(out var receive));
            await receive(LongHead);
            Assert.Null(await Record.ExceptionAsync(() => receive(1)));
            AccessGuard.AdmitUser(context, "ada");
            open.Add(HeadReader.RunAsync(context, admitted => RequestAdmission.RunOnConnectionAsync(admitted, _ => end.Task)));
        }

        end.SetResult();
        await Task.WhenAll(open);
    }

    [Fact]
    public async Task An_administrator_without_a_place_is_served_and_then_disconnected()
    {
        using var place = new ClientAdmission("test", 0, 1, NullLogger.Instance, TimeProvider.System).Accept(static () => { });
        var context = new DefaultHttpContext();
        context.Features.Set(place);
        AccessGuard.AdmitUser(context, "ada");
        await RequestAdmission.RunOnConnectionAsync(context, static served =>
        {
            served.Response.StatusCode = 204;
            return Task.CompletedTask;
        });
        Assert.Equal((false, 204, "close"), (place.HasEntered, context.Response.StatusCode, $"{context.Response.Headers.Connection}"));
    }

    /// <summary>Kestrel parses all chunks that have arrived, but consumes them only when their data is read: here after the request.</summary>
    [Fact]
    public async Task Chunks_that_a_handler_has_only_begun_to_read_are_no_part_of_the_next_head()
    {
        const string Next = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        var (connections, lengths) = (new HttpConnections(requiresToken: false, _memory, TimeProvider.System), new List<int>());
        await using var web = await MappedApplication.StartAsync(null, app => app.Use(HeadReader.RunAsync).Run(ReadOneByteAsync),
            builder => builder.WebHost.ConfigureKestrel(kestrel => kestrel.ConfigureEndpointDefaults(port => port.Use(connections.ReadHeadsAsync))));
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, new Uri(web.Origin).Port);
        var first = "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{first}5\r\nvalue\r\n0\r\n\r\n{Next}"));
        await client.GetStream().CopyToAsync(Stream.Null).WithPatience();
        Assert.Equal([first.Length, Next.Length], lengths);

        async Task ReadOneByteAsync(HttpContext context)
        {
            lengths.Add((int)context.Features.Get<HeadReader>()!.HeadLength);
            await context.Request.Body.ReadAtLeastAsync(new byte[1], 1, throwOnEndOfStream: false);
        }
    }

    private static DefaultHttpContext RequestAt(HeadReader reader)
    {
        var context = new DefaultHttpContext();
        context.Features.Set(reader);
        return context;
    }

    /// <param name="receive">Lets a number of bytes arrive, and consumes them as Kestrel does.</param>
    private HeadReader Connect(out Func<int, Task> receive)
    {
        var pipe = new Pipe(new PipeOptions(pauseWriterThreshold: 0));
        var reader = new HeadReader(new DefaultConnectionContext { Transport = new Loop(pipe.Reader, pipe.Writer) }, _memory);
        receive = async bytes =>
        {
            await pipe.Writer.WriteAsync(new byte[bytes]);
            reader.AdvanceTo((await reader.ReadAsync()).Buffer.End);
        };
        return reader;
    }

    private void FillShareOfStrangers()
    {
        for (var bytes = 1 << 20; bytes > 0;)
        {
            if (!_memory.BeginForStranger().TryGrow(bytes))
                bytes /= 2;
        }
    }

    private sealed record Loop(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
