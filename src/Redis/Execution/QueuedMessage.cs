using RaftKv.Redis.Channels;

namespace RaftKv.Redis.Execution;

/// <summary>The message of a PUBLISH or SPUBLISH inside MULTI.</summary>
internal sealed class QueuedMessage(byte[] channel, byte[] payload, SubscriptionKind kind)
{
    private Publication? _publication;

    /// <summary>Publishes the message at the first call.</summary>
    public Publication PublishOnce(RespSession session)
    {
        if (_publication is null)
            session.CountBytes(payload.Length);
        return _publication ??= session.Publish(channel, payload, kind);
    }

    /// <summary>Returns the number of this node's subscribers to the channel's name.</summary>
    public int CountLocalSubscribers(RespSession session) =>
        session.Server.Channels.CountSubscribers(ChannelHub.ScopeOf(session.ChannelScope, kind), channel);
}
