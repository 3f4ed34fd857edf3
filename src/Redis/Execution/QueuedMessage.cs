using RaftKv.Redis.Channels;

namespace RaftKv.Redis.Execution;

/// <summary>The message of a PUBLISH inside MULTI.</summary>
internal sealed class QueuedMessage(byte[] channel, byte[] payload)
{
    private Publication? _publication;

    /// <summary>Publishes the message at the first call.</summary>
    public Publication PublishOnce(RespSession session)
    {
        if (_publication is null)
            session.CountBytes(payload.Length);
        return _publication ??= session.Publish(channel, payload);
    }
}
