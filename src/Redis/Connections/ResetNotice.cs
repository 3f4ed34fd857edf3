namespace RaftKv.Redis.Connections;

/// <summary>
/// Tells a connection that the node has reset its socket. A connection that waits for memory neither reads nor writes, so it would keep its
/// buffer and its place until its turn. Thread-safe.
/// </summary>
internal sealed class ResetNotice
{
    private volatile Action? _receiver;

    public void SetReceiver(Action receiver) => _receiver = receiver;

    public void Send() => _receiver?.Invoke();
}
