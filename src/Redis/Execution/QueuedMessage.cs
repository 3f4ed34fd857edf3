using RaftKv.Redis.Channels;

namespace RaftKv.Redis.Execution;

/// <summary>The message of a PUBLISH or SPUBLISH inside MULTI.</summary>
internal sealed class QueuedMessage(byte[] channel, byte[] payload, SubscriptionKind kind)
{
    private static readonly Publication Unanswered = new(0, null);

    private Publication? _publication;

    public int Length => payload.Length;

    /// <summary>Publishes the message of a script, on any thread. Its connection counts it later.</summary>
    public void Publish(RespSession session, MessagePlace? place) =>
        session.Server.Channels.Publish(ChannelHub.ScopeOf(session.ChannelScope, kind), channel, payload, place);

    /// <summary>Publishes the message at the first call.</summary>
    public Publication PublishOnce(RespSession session, MessagePlace? place = null)
    {
        if (_publication is not null)
            return _publication;
        // After an exception, other nodes may have the message already.
        _publication = Unanswered;
        session.CountBytes(payload.Length);
        return _publication = session.Publish(channel, payload, kind, place);
    }

    /// <summary>Returns the number of this node's subscribers to the channel's name.</summary>
    public int CountLocalSubscribers(RespSession session) =>
        session.Server.Channels.CountSubscribers(ChannelHub.ScopeOf(session.ChannelScope, kind), channel);
}
