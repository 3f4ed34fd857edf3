namespace RaftKv.Hosting.Node;

/// <summary>
/// The one port for clients that an embedded node can have. The node's threads serve its sockets, so the node closes it before it stops.
/// Thread-safe.
/// </summary>
internal sealed class PortSlot
{
    private readonly Lock _gate = new();
    private Func<Task>? _close;
    private bool _isClosed;

    /// <summary>Takes the slot. Returns false if another port has it, or if the node stops.</summary>
    /// <param name="close">Closes the port, and ends when all its clients are gone.</param>
    public bool TryTake(Func<Task> close)
    {
        lock (_gate)
            return !_isClosed && (_close ??= close) == close;
    }

    /// <summary>Frees the slot if it was taken with this function.</summary>
    public void Release(Func<Task> close)
    {
        lock (_gate)
            _close = _close == close ? null : _close;
    }

    /// <summary>Closes the port, if there is one, and refuses later ones.</summary>
    public Task CloseAsync()
    {
        Func<Task>? close;
        lock (_gate)
            (close, _isClosed) = (_close, true);
        return close?.Invoke() ?? Task.CompletedTask;
    }
}
