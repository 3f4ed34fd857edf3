using RaftKv.Engine;

namespace RaftKv.Redis.Connections;

/// <summary>
/// Chooses whom to disconnect when the connections hold too much that cannot wait: received commands, queues of MULTI, messages of channels.
/// Above the limit the tenant with the most memory loses its largest connection, like maxmemory-clients in Redis.
/// Replies with an allotment are not counted here. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a connection below <see cref="ReportStep"/> is not counted and never disconnected (RespMemoryTests).
/// Invariant: a connection with results of writes is the last of its tenant to be disconnected (ResultRoomTests).
/// </remarks>
internal sealed partial class ClientMemory(long limit, Func<ICollection<ConnectedClient>> clients, ILogger logger)
{
    /// <summary>Connections report changes of this size, so small requests touch no shared state.</summary>
    public const long ReportStep = 64 << 10;

    /// <summary>
    /// Weight of replies that a client does not read: a slow reader is disconnected before a client that just sent a
    /// long command.
    /// </summary>
    private const int WeightOfSlow = 8;

    private long _used;
    private int _isDisconnecting;

    /// <summary>Limit of all connections together, bytes.</summary>
    public long Limit => limit;

    /// <summary>Reported memory of all connections, bytes.</summary>
    public long Used => Interlocked.Read(ref _used);

    /// <summary>
    /// Default limit: an eighth of the process' memory, between 256 MiB (or a quarter, if that is less) and 1 GiB. The
    /// store and the log need the rest.
    /// </summary>
    public static long DefaultLimit => LimitOf(HeapLimit.Original);

    /// <summary>Returns the default limit for a process with this much memory.</summary>
    internal static long LimitOf(long available) => Math.Clamp(available / 8, Math.Min(256L << 20, available / 4), 1L << 30);

    public void Report(ConnectedClient client, long held)
    {
        var used = Interlocked.Add(ref _used, held - client.HeldBytes);
        var grows = held > client.HeldBytes;
        client.HeldBytes = held;
        if (used > limit && grows)
            DisconnectLargest();
    }

    /// <summary>
    /// Disconnects the largest connections until the others fit the limit. Their memory is released when their
    /// operations have ended.
    /// </summary>
    private void DisconnectLargest()
    {
        // Disconnecting a client calls this method again on the same thread.
        if (Interlocked.Exchange(ref _isDisconnecting, 1) != 0)
            return;
        try
        {
            while (Used - EvictedBytes() > limit && FindLargest() is { } largest)
            {
                LogEvicted(largest.Session.Id, largest.Session.RemoteAddress, largest.HeldBytes, limit);
                largest.Disconnect();
            }
        }
        finally
        {
            Volatile.Write(ref _isDisconnecting, 0);
        }
    }

    private ConnectedClient? FindLargest() => clients().Where(c => !c.IsEvicted && c.HeldBytes > 0).GroupBy(c => c.Session.Tenant)
        .MaxBy(tenant => tenant.Sum(WeightOf))?.MaxBy(c => (!c.HasWriteResults, WeightOf(c)));

    private static long WeightOf(ConnectedClient client) =>
        client.ReplyStartedAt is not null || client.Session.Subscriber.HeldBytes >= ReportStep ? WeightOfSlow * client.HeldBytes : client.HeldBytes;

    private long EvictedBytes() => clients().Where(c => c.IsEvicted).Sum(c => c.HeldBytes);

    [LoggerMessage(40, LogLevel.Warning, "disconnected client {id} at {address}: {bytes} bytes of channel messages wait for it")]
    public partial void LogSlowSubscriber(long id, string address, long bytes);

    [LoggerMessage(41, LogLevel.Warning,
        "disconnected client {id} at {address}: it holds {bytes} bytes, and the limit of all clients together is {limit} bytes")]
    private partial void LogEvicted(long id, string address, long bytes, long limit);
}
