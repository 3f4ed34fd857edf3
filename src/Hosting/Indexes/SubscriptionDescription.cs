namespace RaftKv.Hosting.Indexes;

/// <summary>A stored subscription of one tenant, and its backlog.</summary>
public sealed class SubscriptionDescription
{
    /// <summary>Prefix of the records.</summary>
    public required string Prefix { get; init; }

    /// <summary>Name of the subscription.</summary>
    public required string Name { get; init; }

    /// <summary>Number of changed records that the receiver has not confirmed.</summary>
    public long Backlog { get; init; }

    /// <summary>Longest wait among the first 1,000 such records; zero without a backlog.</summary>
    public TimeSpan Lag { get; init; }

    /// <summary>True until the receiver has confirmed the present state of a new subscription, or of a resend.</summary>
    public bool IsResending { get; init; }
}
