using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>Options of a read. The default is a linearizable read within the node's request timeout.</summary>
public readonly record struct ReadOptions
{
    /// <summary>Consistency of the read. Defaults to linearizable.</summary>
    public ReadConsistency Consistency { get; init => field = Allowed.If(Enum.IsDefined(value), value, "Linearizable or Stale"); }

    /// <summary>Timeout, above zero. Defaults to the node's <see cref="RaftKvOptions.RequestTimeout"/>.</summary>
    public TimeSpan? Timeout { get; init => field = Allowed.If(value is null || value > TimeSpan.Zero, value, "above 0"); }
}
