using RaftKv.Engine;
using RaftKv.Hosting.Locks;

namespace RaftKv.Hosting;

/// <summary>Options of an operation that writes no value. The default takes the node's request timeout.</summary>
public readonly record struct RequestOptions
{
    /// <summary>Timeout, above zero. Defaults to the node's <see cref="RaftKvOptions.RequestTimeout"/>.</summary>
    public TimeSpan? Timeout { get; init => field = Allowed.If(value is null || value > TimeSpan.Zero, value, "above 0"); }

    /// <summary>
    /// Lock that the caller must hold, for deletes, changes of collections, and the writes of a transaction with a delegate. See
    /// <see cref="WriteOptions.Lock"/>.
    /// </summary>
    public LockToken Lock { get; init => field = LockToken.Checked(value); }
}
