using System.Net;
using RaftKv.Hosting;

namespace RaftKv.Redis;

/// <summary>The Redis port of an embedded node. Get it from the application's services. Thread-safe.</summary>
public sealed class RaftKvRedisPort
{
    private readonly RedisPortService _service;

    internal RaftKvRedisPort(RedisPortService service) => _service = service;

    /// <summary>
    /// Gets the address for clients without TLS, with the port that the system chose for port 0. Null if there is none, and until the port has
    /// opened.
    /// </summary>
    public IPEndPoint? EndPoint => _service.EndPoint;

    /// <summary>Like <see cref="EndPoint"/>, for clients with TLS.</summary>
    public IPEndPoint? TlsEndPoint => _service.TlsEndPoint;

    /// <summary>
    /// Starts the node and opens the port before the application starts. Call it right after <c>builder.Build()</c> if a client connects in a
    /// constructor, as Hangfire's storage does. Later calls, and the start of the application, wait for the first call.
    /// </summary>
    /// <remarks>It does not wait for the other nodes: commands for keys do, for <see cref="RaftKvOptions.RequestTimeout"/>.</remarks>
    /// <param name="cancellationToken">Cancels the start. The application cannot start afterwards.</param>
    /// <exception cref="ArgumentException">An option is not allowed.</exception>
    /// <exception cref="RaftKvStartException">The node cannot start, or an address or the certificate cannot be used.</exception>
    public Task OpenAsync(CancellationToken cancellationToken = default) => _service.StartAsync(cancellationToken);
}
