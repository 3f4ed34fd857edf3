using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Redis.Peers;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Handles the batches of one other node on the thread pool, one at a time, and sends their receipts. Thread-safe.</summary>
/// <remarks>Invariant: a repeated batch gets its receipt again, and has no further effect (<c>BackplaneFaultTests</c>).</remarks>
/// <param name="handle">Handles an envelope of a node, and returns true if it has found its target. It must not throw.</param>
internal sealed class PeerReceiver(PeerMessages messages, ulong self, ulong peer, Func<ulong, ArraySegment<byte>, bool> handle)
{
    private readonly Lock _gate = new();
    private ulong _lastId;

    // Null while a batch is handled.
    private byte[]? _receipt = [];

    /// <summary>Takes a batch, on the thread of a shard. It is ignored while another one is handled, so its sender repeats it.</summary>
    public void OnBatch(ulong id, ReadOnlySpan<byte> body)
    {
        lock (_gate)
        {
            if (_receipt is null)
                return;
            if (id == _lastId)
            {
                SendReceipt();
                return;
            }

            var copy = body.ToArray();
            (_lastId, _receipt) = (id, null);
            Ambient.Post(Handle, copy);
        }
    }

    private void Handle(byte[] body)
    {
        byte[] found = [.. BackplaneFrame.Split(body).Select(envelope => envelope.Count > 0 && handle(peer, envelope) ? (byte)1 : (byte)0)];
        lock (_gate)
        {
            _receipt = BackplaneFrame.EncodeReceipt(self, _lastId, found);
            SendReceipt();
        }
    }

    // No batch has this id, so the answer to a receipt is ignored.
    private void SendReceipt() => messages.TryAsk([peer], QuestionRouter.HubBit, _receipt);
}
