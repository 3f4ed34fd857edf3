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
    /// constructor, as Hangfire's storage does. Later calls wait for the first one.
    /// </summary>
    /// <remarks>
    /// It waits while a new node searches its cluster (<see cref="RaftKvOptions.Join"/>), which can take any time: probes of the application
    /// must allow for that. It does not wait for a majority: commands for keys do, for <see cref="RaftKvOptions.RequestTimeout"/>.
    /// </remarks>
    /// <param name="cancellationToken">Cancels the start; the application cannot start afterwards. In a later call it ends only the wait.</param>
    /// <exception cref="ArgumentException">An option is not allowed.</exception>
    /// <exception cref="RaftKvStartException">The node cannot start, or an address or the certificate cannot be used.</exception>
    public Task OpenAsync(CancellationToken cancellationToken = default) => _service.OpenAsync(cancellationToken);
}
