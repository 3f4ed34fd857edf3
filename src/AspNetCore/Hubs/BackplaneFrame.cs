using System.Buffers.Binary;
using RaftKv.Redis.Peers;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>A question of the backplane to another node: a batch of envelopes, or the receipt for one.</summary>
/// <remarks>
/// Format: <see cref="QuestionRouter.HubMark"/>, kind (1), number of the sending node (8), id of the batch (8), body. The body of a batch has
/// each envelope behind its length (4). That of a receipt has a byte for each envelope, which is 1 if the envelope has found its target.
/// </remarks>
internal readonly ref struct BackplaneFrame(ReadOnlySpan<byte> bytes)
{
    private const byte Batch = 1, Receipt = 2;
    private const int KindAt = 8, SenderAt = 9, IdAt = 17, BodyAt = 25;

    private readonly ReadOnlySpan<byte> _bytes = bytes;

    public bool IsBatch => _bytes.Length >= BodyAt && _bytes[KindAt] == Batch;

    public bool IsReceipt => _bytes.Length >= BodyAt && _bytes[KindAt] == Receipt;

    public ulong Sender => BinaryPrimitives.ReadUInt64LittleEndian(_bytes[SenderAt..]);

    public ulong Id => BinaryPrimitives.ReadUInt64LittleEndian(_bytes[IdAt..]);

    public ReadOnlySpan<byte> Body => _bytes[BodyAt..];

    public static byte[] EncodeBatch(ulong sender, ulong id, List<byte[]> envelopes)
    {
        var frame = Create(Batch, sender, id, envelopes.Sum(static envelope => sizeof(int) + envelope.Length));
        var rest = frame.AsSpan(BodyAt);
        foreach (var envelope in envelopes)
        {
            BinaryPrimitives.WriteInt32LittleEndian(rest, envelope.Length);
            envelope.CopyTo(rest[sizeof(int)..]);
            rest = rest[(sizeof(int) + envelope.Length)..];
        }

        return frame;
    }

    public static byte[] EncodeReceipt(ulong sender, ulong id, byte[] found)
    {
        var frame = Create(Receipt, sender, id, found.Length);
        found.CopyTo(frame, BodyAt);
        return frame;
    }

    /// <summary>Returns the envelopes in the body of a batch, up to the first incomplete one.</summary>
    public static IEnumerable<ArraySegment<byte>> Split(ArraySegment<byte> body)
    {
        while (BinaryPrimitives.TryReadUInt32LittleEndian(body, out var length) && length <= body.Count - sizeof(int))
        {
            yield return body.Slice(sizeof(int), (int)length);
            body = body.Slice(sizeof(int) + (int)length);
        }
    }

    private static byte[] Create(byte kind, ulong sender, ulong id, int bodyLength)
    {
        var frame = new byte[BodyAt + bodyLength];
        QuestionRouter.HubMark.CopyTo(frame);
        frame[KindAt] = kind;
        BinaryPrimitives.WriteUInt64LittleEndian(frame.AsSpan(SenderAt), sender);
        BinaryPrimitives.WriteUInt64LittleEndian(frame.AsSpan(IdAt), id);
        return frame;
    }
}
