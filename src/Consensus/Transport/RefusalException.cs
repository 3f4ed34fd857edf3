using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// A refusal in a handshake, by this node or by the peer. The message is the reason. Payload of
/// <see cref="FrameType.Refused"/>: code (1 byte), then the reason in UTF-8.
/// </summary>
internal sealed class RefusalException(RefusalCode code, string sentence, bool byOther = false) : Exception(sentence)
{
    private const int MaxSentenceBytes = 512;

    public RefusalCode Code { get; } = code;

    /// <summary>Node number that the refused peer claims, if it disagrees about the cluster; otherwise 0.</summary>
    public ulong Sender { get; init; }

    /// <summary>Fault of this node that the check revealed, expressed as the peer's refusal; null if there is none.</summary>
    public RefusalCode? OwnFault { get; init; }

    /// <summary>True if the reason holds only if the other side still waits for the answer. This node then gives no warning.</summary>
    public bool IsDoubtful { get; init; }

    public bool IsByPeer { get; } = byOther;

    /// <summary>True if another attempt cannot succeed without a change by an operator.</summary>
    public bool IsPermanent => Code != RefusalCode.Unknown;

    /// <summary>Creates the refusal of a connection whose handshake has failed with an unexpected exception.</summary>
    public static RefusalException ForDefect(Exception e) =>
        new(RefusalCode.Unknown, PrintableText.Of($"its handshake caused an unexpected error, {e.GetType().Name}: {e.Message}"));

    public void Write(PooledBuffer into)
    {
        var sentence = Encoding.UTF8.GetBytes(Message);
        into.GetSpan(1)[0] = (byte)Code;
        into.Advance(1);
        into.Write(sentence.AsSpan(0, Math.Min(sentence.Length, MaxSentenceBytes)));
    }

    /// <summary>Decodes a refusal of the peer. Replaces characters that must not appear in a log.</summary>
    public static RefusalException Read(ReadOnlySpan<byte> payload)
    {
        if (payload.IsEmpty)
            return new RefusalException(RefusalCode.Malformed, "refused without a reason", byOther: true);
        var sentence = Encoding.UTF8.GetString(payload[1..Math.Min(payload.Length, MaxSentenceBytes + 1)]);
        return new RefusalException((RefusalCode)payload[0], PrintableText.Of(sentence), byOther: true);
    }
}
