using RaftKv.Engine;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Bounds the sum of the messages that the clients of all hubs have not read. Thread-safe.</summary>
/// <remarks>Invariant: only the connections with the most unread bytes are closed (<c>BackplaneFaultTests</c>).</remarks>
internal sealed class UnreadMessages(long limit)
{
    private readonly Lock _gate = new();
    private readonly HashSet<LocalConnection> _connections = [];
    private long _bytes;

    public static UnreadMessages OfProcess { get; } =
        new(Math.Max(2 * LocalConnection.MaxUnreadBytes, HeapLimit.Original / 8));

    public void Add(LocalConnection connection)
    {
        lock (_gate)
            _connections.Add(connection);
    }

    public void Remove(LocalConnection connection)
    {
        lock (_gate)
            _connections.Remove(connection);
    }

    public void Count(long bytes) => Interlocked.Add(ref _bytes, bytes);

    /// <summary>Closes connections if the sum is beyond the limit. It frees a quarter, so that not each write sorts the connections.</summary>
    public void MakeRoom()
    {
        if (Interlocked.Read(ref _bytes) <= limit)
            return;
        List<LocalConnection> slowest;
        lock (_gate)
            slowest = [.. _connections.Where(static c => c.UnreadBytes > 0).OrderByDescending(static c => c.UnreadBytes)];
        foreach (var connection in slowest)
        {
            if (Interlocked.Read(ref _bytes) <= limit / 4 * 3)
                return;
            connection.CloseAsSlow();
        }
    }
}
