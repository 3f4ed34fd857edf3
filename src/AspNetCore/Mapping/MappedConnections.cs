using System.Collections.Concurrent;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;
using RaftKv.Engine.Sockets;

namespace RaftKv.AspNetCore.Mapping;

/// <summary>Counts the connections of the application's web server that have used the node's routes, as a port counts its own. Thread-safe.</summary>
/// <param name="onFirstUse">Gets each socket once, the number of these connections with it, and the action that ends it.</param>
internal sealed class MappedConnections(Action<Socket, int, Action> onFirstUse)
{
    /// <summary>With 128 KiB, 200 uploads fill a container of 512 MiB.</summary>
    public const int ReadAheadBytes = 32 << 10;

    private readonly ConcurrentDictionary<Socket, bool> _open = new();

    /// <summary>
    /// Lets Kestrel read less ahead in a small container, unless the application has chosen an amount. Kestrel reads before a request reaches the
    /// node, and Linux then enlarges the socket's buffer. Works only before the web server starts.
    /// </summary>
    public static void LimitReadAhead(IServiceProvider application, long containerBytes)
    {
        if (!ClientBuffers.IsSmall(containerBytes))
            return;
        var sockets = application.GetRequiredService<IOptions<SocketTransportOptions>>().Value;
        if (sockets.MaxReadBufferSize == new SocketTransportOptions().MaxReadBufferSize)
            sockets.MaxReadBufferSize = ReadAheadBytes;
        // Reading Kestrel's options runs the application's callbacks, which may load certificates. So it must not happen earlier.
        application.GetRequiredService<IHostApplicationLifetime>().ApplicationStarted.Register(() => LimitHttp2(application, containerBytes));
    }

    public Task RunAsync(HttpContext context, RequestDelegate next)
    {
        if (context.Features.Get<IConnectionSocketFeature>()?.Socket is { } socket
            && context.Features.Get<IConnectionLifetimeFeature>() is { } connection && _open.TryAdd(socket, true))
        {
            connection.ConnectionClosed.UnsafeRegister(_ => _open.TryRemove(socket, out var _), null);
            onFirstUse(socket, _open.Count, connection.Abort);
        }

        return next(context);
    }

    /// <summary>HTTP/2 has a further buffer for each request. It grows with the container, because a small one slows distant clients down.</summary>
    private static void LimitHttp2(IServiceProvider application, long containerBytes)
    {
        if (application.GetService<IServer>()?.GetType().Assembly != typeof(KestrelServerOptions).Assembly)
            return;
        var http2 = application.GetRequiredService<IOptions<KestrelServerOptions>>().Value.Limits.Http2;
        if (http2.InitialStreamWindowSize == new Http2Limits().InitialStreamWindowSize)
            http2.InitialStreamWindowSize = (int)Math.Max(containerBytes / 4096, ushort.MaxValue);
    }
}
