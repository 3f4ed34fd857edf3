using RaftKv.Consensus.Transport;

namespace RaftKv.Hosting.Remote;

/// <summary>One end of a connection between a client and a node. It delivers frames in order until it closes. Thread-safe.</summary>
/// <remarks>No member calls <see cref="IFrameReceiver.OnFrame"/> or <see cref="IFrameReceiver.OnClosed"/> before it returns.</remarks>
internal interface IFrameChannel
{
    /// <summary>Begins to receive. Call it once, before the first send.</summary>
    void Start(IFrameReceiver receiver);

    /// <summary>Copies a frame whose payload has two parts. Never waits. Does nothing after the end of the connection.</summary>
    void Send(ClientFrame type, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body = default);

    /// <summary>Ends the connection. Unsent frames are lost.</summary>
    void Close();
}

/// <summary>Receives the frames of a channel, one at a time. An exception closes the channel.</summary>
internal interface IFrameReceiver
{
    /// <summary>Called before a payload is received. After false, the channel reads nothing and asks again a little later.</summary>
    bool TryAdmit(int length);

    void OnFrame(ClientFrame type, ReadOnlySpan<byte> payload);

    /// <summary>Bytes have arrived, perhaps only a part of a frame.</summary>
    void OnHeard();

    /// <summary>The bytes that wait to be sent have changed by this number. Called on any thread, also during a send.</summary>
    void OnUnsentChanged(int bytes);

    /// <summary>Called once, after the last frame.</summary>
    void OnClosed(Exception? failure);
}
