using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>The sequence numbers of a queue that votes have taken for their new messages. Format: the three numbers (8 each).</summary>
/// <param name="FirstRevision">Revision from which the numbers count. A queue that is created meanwhile gets it too.</param>
/// <param name="End">The number behind the last reserved one.</param>
/// <param name="Barrier">The first number whose message is due at once, or <see cref="NoBarrier"/>. No take passes it.</param>
internal readonly record struct QueueNumbers(ulong FirstRevision, ulong End, ulong Barrier)
{
    public const ulong NoBarrier = ulong.MaxValue;

    public static QueueNumbers? Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        return reader.TryReadUInt64(out var first) && reader.TryReadUInt64(out var end) && reader.TryReadUInt64(out var barrier)
            ? new QueueNumbers(first, end, barrier) : null;
    }

    /// <summary>The result does not depend on the order of the votes, which a restart loses.</summary>
    public static QueueNumbers? Merge(QueueNumbers? one, QueueNumbers? other) => one is { } a && other is { } b
        ? new QueueNumbers(Math.Max(a.FirstRevision, b.FirstRevision), Math.Max(a.End, b.End), Math.Min(a.Barrier, b.Barrier)) : one ?? other;

    /// <summary>Appends the numbers as a field (length, bytes).</summary>
    public void Write(PooledBuffer into)
    {
        into.WriteLength(3 * sizeof(ulong));
        into.WriteUInt64(FirstRevision);
        into.WriteUInt64(End);
        into.WriteUInt64(Barrier);
    }
}
