namespace RaftKv.Hosting.Remote;

/// <summary>Finds the nodes of a cluster and connects to them. Thread-safe.</summary>
internal interface INodeDialler
{
    /// <summary>Returns the present addresses; none while a name cannot be resolved.</summary>
    Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken);

    /// <summary>Connects within a bounded time. The message of an exception is shown to the user.</summary>
    Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken);
}
