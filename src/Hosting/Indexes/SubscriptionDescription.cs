namespace RaftKv.Hosting.Indexes;

/// <summary>A stored subscription of one tenant, and its backlog.</summary>
public sealed class SubscriptionDescription
{
    /// <summary>Prefix of the records.</summary>
    public required string Prefix { get; init; }

    /// <summary>Name of the subscription.</summary>
    public required string Name { get; init; }

    /// <summary>Number of changes and expiries that the receiver has not confirmed.</summary>
    public long Backlog { get; init; }

    /// <summary>Number of those records that have failed in a batch of their own. They are sent again until the receiver accepts them.</summary>
    public long Refused { get; init; }

    /// <summary>Keys of the first 20 refused records, without the prefix.</summary>
    public IReadOnlyList<string> RefusedKeys { get; init; } = [];

    /// <summary>Longest wait among the first 1,000 records of the backlog; zero without a backlog.</summary>
    public TimeSpan Lag { get; init; }

    /// <summary>True until the receiver has confirmed the present state of a new subscription, or of a resend.</summary>
    public bool IsResending { get; init; }
}
