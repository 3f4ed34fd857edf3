using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.SignalR;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>A hub connection of this instance, with a limit for the messages that its client has not read. Thread-safe.</summary>
/// <remarks>
/// SignalR queues the writes of a connection in their order, together with the results of hub methods. So this class only counts them.
/// <para>Invariant: a connection that loses a message here gets no later one, and is closed (<c>BackplaneFaultTests</c>).</para>
/// </remarks>
internal sealed class LocalConnection(HubConnectionContext context, UnreadMessages all, ILogger logger)
{
    public const int MaxUnreadBytes = 8 << 20;

    /// <summary>Memory of a waiting write besides its message.</summary>
    private const int WriteOverhead = 512;

    private readonly Lock _gate = new();
    private long _unreadBytes;
    private volatile bool _isClosed;

    public long UnreadBytes => Interlocked.Read(ref _unreadBytes);

    public HubConnectionContext Context => context;

    /// <summary>Its user at the start. The application can change that of the context.</summary>
    public string? User { get; } = context.UserIdentifier;

    /// <summary>Guarded by the lock of <see cref="LocalConnections"/>.</summary>
    public HashSet<string> Groups { get; } = new(StringComparer.Ordinal);

    /// <summary>Queues a message before it returns. The task ends when the transport has taken the message, and never fails.</summary>
    public async Task WriteAsync(SerializedHubMessage message)
    {
        if (UnreadBytes >= MaxUnreadBytes)
            CloseAsSlow();
        if (_isClosed)
            return;
        try
        {
            var cost = WriteOverhead + message.GetSerializedMessage(context.Protocol).Length;
            Count(cost);
            all.MakeRoom();
            if (!_isClosed)
                await context.WriteAsync(message);
            Count(-cost);
        }
#pragma warning disable CA1031 // the other connections must still get the message
        catch (Exception e)
#pragma warning restore CA1031
        {
            if (TryClose())
                HubLog.WriteFailed(logger, context.ConnectionId, e);
        }
    }

    public void CloseAsSlow()
    {
        if (UnreadBytes is > 0 and var unread && TryClose())
            HubLog.SlowConnection(logger, context.ConnectionId, unread);
    }

    /// <summary>Takes no more messages, and leaves the sum of the process. Returns false if it has ended before.</summary>
    public bool TryEnd()
    {
        lock (_gate)
        {
            if (_isClosed)
                return false;
            // Its writes end a little later. Until then, their bytes must not close further connections.
            Count(-_unreadBytes);
            _isClosed = true;
        }

        all.Remove(this);
        return true;
    }

    private void Count(long bytes)
    {
        lock (_gate)
        {
            if (_isClosed)
                return;
            Interlocked.Add(ref _unreadBytes, bytes);
            all.Count(bytes);
        }
    }

    private bool TryClose()
    {
        if (!TryEnd())
            return false;
        // Abort would tell the client not to reconnect.
        if (context.Features.Get<IConnectionLifetimeNotificationFeature>() is { } lifetime)
            lifetime.RequestClose();
        else
            context.Abort();
        return true;
    }
}
