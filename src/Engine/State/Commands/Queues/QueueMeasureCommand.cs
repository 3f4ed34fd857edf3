using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Counts the messages in a page of a partition's queues. The query finds them by the expiry of their <see cref="QueueClock"/>, so they have no
/// useful order.
/// Result: Ok, the cursor of the next page (length, bytes; empty if none follows), and for each queue its key as in a
/// <see cref="QueueListCommand"/> and its <see cref="QueueCounts"/> (length and bytes each).
/// Body: log time as the sender knows it (8), cursor (the rest; empty for the first page). A cursor is an expiry (8) and a key.
/// </summary>
/// <remarks>Invariant: ordinary keys of the partition cost nothing (<c>QueueMetricsTests</c>).</remarks>
public static class QueueMeasureCommand
{
    /// <summary>A page ends after so many keys, or bytes read.</summary>
    private const int MaxKeys = 32, MaxBytes = 1 << 20;

    internal static CommandDefinition Definition { get; } = new(CommandKind.QueueMeasure, CommandTraits.ReadOnly | CommandTraits.Query, TryApply);

    public static void Encode(PooledBuffer into, long now, ReadOnlySpan<byte> cursor)
    {
        into.WriteEnvelope(CommandKind.QueueMeasure);
        into.WriteInt64(now);
        into.Write(cursor);
    }

    /// <summary>Reads a result that is Ok. The cursor is null after the last page.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static (List<(byte[] Key, QueueCounts Counts)> Queues, byte[]? Cursor) ReadResult(CommandResult result)
    {
        var reader = new ByteReader(result.Body);
        if (!reader.TryReadBytes(out var cursor))
            throw CommandResult.InvalidResult();
        var queues = new List<(byte[], QueueCounts)>();
        while (reader.TryReadBytes(out var key) && reader.TryReadBytes(out var counts))
            queues.Add((key.ToArray(), QueueCounts.Read(counts) ?? throw CommandResult.InvalidResult()));
        return (queues, cursor.IsEmpty ? null : cursor.ToArray());
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        var expiry = QueueClock.FirstExpiry;
        if (!reader.TryReadInt64(out var now) || (!reader.AtEnd && !reader.TryReadInt64(out expiry)) || reader.Rest.Length > CommandLimits.KeyCeiling)
            return false;
        using var cursor = new ExpiryCursor();
        using PooledBuffer queues = new(), next = new();
        cursor.MoveTo(expiry, new Space(context.PartitionNumber, Keyspace.User), reader.Rest);
        for (var visited = 0; context.Staged.TryMoveToNextExpiry(QueueClock.LastExpiry, cursor, inSpace: true); cursor.MovePastRecord())
        {
            var key = cursor.Key.Span;
            if (visited++ == MaxKeys || context.Meter.ReadBytes >= MaxBytes || !context.Keys.CountListed(key))
            {
                next.WriteInt64(cursor.ExpireAt);
                next.Write(key);
                break;
            }

            if (key.EndsWith(QueueKeys.DueSuffix) && QueueListCommand.Describe(context, key, Math.Max(now, context.Time)) is { } counts)
            {
                queues.WriteBytes(key);
                queues.WriteBytes(counts.Encode());
            }
        }

        if (!context.Reply.CheckLength())
            return true;
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteBytes(next.Span);
        context.Reply.Buffer.Write(queues.Span);
        return true;
    }
}
