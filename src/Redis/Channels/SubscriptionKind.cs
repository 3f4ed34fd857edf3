namespace RaftKv.Redis.Channels;

/// <summary>The three kinds of subscriptions: those of SUBSCRIBE, PSUBSCRIBE and SSUBSCRIBE.</summary>
internal enum SubscriptionKind
{
    Channel,
    Pattern,

    /// <summary>A shard channel of Redis. It has nothing to do with the shards of a node.</summary>
    Sharded,
}
