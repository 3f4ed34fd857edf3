using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Cluster;

/// <summary>The partitions that the cluster has moved or split by itself, and what it waits for.</summary>
public sealed class BalancingDescription
{
    /// <summary>The latest moves and splits, the newest first.</summary>
    public IReadOnlyList<BalancingAction> Actions { get; init => field = value ?? []; } = [];

    /// <summary>The reason why the cluster does not move or split a partition now, without a full stop; null if nothing waits.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Wait { get; init; }

    /// <summary>True if a group or node is overloaded, and <see cref="Wait"/> does not end without an operator.</summary>
    public bool NeedsAttention { get; init; }

    /// <summary>A command line that ends the wait; null if there is none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Command { get; init; }
}

/// <summary>A move or a split that the cluster has begun or taken back by itself.</summary>
public sealed class BalancingAction
{
    /// <summary>Time of its beginning.</summary>
    public DateTimeOffset Time { get; init; }

    /// <summary>Name of the tenant.</summary>
    public string Tenant { get; init; } = "";

    /// <summary>What happens and why, without a full stop.</summary>
    public string Text { get; init; } = "";
}
