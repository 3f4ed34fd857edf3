using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Connections;

/// <summary>
/// A connection as the server sees it. The connection itself writes these properties; <see cref="ClientMemory"/> and
/// <see cref="SlowClientMonitor"/> read them.
/// </summary>
internal sealed class ConnectedClient
{
    private long _commandBegan;
    private long _replyBegan;

    public ConnectedClient(RespSession session)
    {
        Session = session;
        session.Disconnect = Disconnect;
    }

    public RespSession Session { get; }

    /// <summary>Reported memory of the connection beside <see cref="ReservedBytes"/>, bytes.</summary>
    public long HeldBytes { get; set; }

    /// <summary>Bytes of the results and replies that have an allotment.</summary>
    public long ReservedBytes { get; set; }

    /// <summary>True if reserved memory waits for the client. The connection then has to run regularly, to charge that time.</summary>
    public bool IsAwaited { get; set; }

    /// <summary>True if the connection holds input, and waits for the memory of a reply.</summary>
    public bool WaitsWithInput { get; set; }

    /// <summary>Set by <see cref="SlowClientMonitor"/>: read without an allotment, so that the client can go on to read its replies.</summary>
    public bool MustBeRead { get; set; }

    /// <summary>True while reading ahead waits for a batched send. If the socket is full then, only the monitor wakes the connection.</summary>
    public bool DelaysReadAhead { get; set; }

    /// <summary>True if closing the connection could lose the results of writes, such as popped elements.</summary>
    public bool HasWriteResults { get; set; }

    /// <summary>Start of the incomplete command, by the server's monotonic clock; null if there is none.</summary>
    public long? CommandStartedAt
    {
        get => Volatile.Read(ref _commandBegan) is var began and not 0 ? began : null;
        set => Volatile.Write(ref _commandBegan, value ?? 0);
    }

    /// <summary>Time of the last flush that the client has not received; null if there is none.</summary>
    public long? ReplyStartedAt
    {
        get => Volatile.Read(ref _replyBegan) is var began and not 0 ? began : null;
        set => Volatile.Write(ref _replyBegan, value ?? 0);
    }

    /// <summary>
    /// Time since which the client lacks a token that it needs, as <see cref="SlowClientMonitor"/> has noticed; null if it
    /// needs none.
    /// </summary>
    public long? LoginStartedAt { get; set; }

    /// <summary>True if the server has decided to disconnect the client.</summary>
    public bool IsEvicted { get; private set; }

    /// <summary>Set by the connection: ends it at once.</summary>
    public Action? OnDisconnect { get; set; }

    public void MarkEvicted() => IsEvicted = true;

    /// <summary>Disconnects the client without a reply. Callable from any thread.</summary>
    public void Disconnect()
    {
        MarkEvicted();
        OnDisconnect?.Invoke();
    }
}
