using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Read-only: returns the first key that is not the library's own state. A service writes such state as soon as it runs, and writes it again
/// when it is gone: locks, leaders of elections, schedules, buckets of rate limiters, entries of the cache, and some <see cref="LibraryKeys"/>. A
/// restore may therefore take a default tenant that has nothing else.
/// Result: Ok and the key (the rest); NotFound. No body.
/// </summary>
public static class FindApplicationKeyCommand
{
    /// <summary>Bytes that one search reads, with <see cref="KeyCost"/> for each key. The next key counts as the application's.</summary>
    private const long MaxSearchedBytes = 16 << 20, KeyCost = 256;

    private const byte CacheFormat = 1;

    /// <summary>Milliseconds that no date and no duration reaches.</summary>
    private const ulong TimeCeiling = 1UL << 50;

    internal static CommandDefinition Definition { get; } =
        new(CommandKind.FindApplicationKey, CommandTraits.ReadOnly | CommandTraits.Query, TryApply);

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.FindApplicationKey);

    /// <summary>Returns the first key of the application in the current partition; null if there is none.</summary>
    internal static byte[]? Find(CommandContext context)
    {
        var users = new Space(context.PartitionNumber, Keyspace.User);
        using var key = new PooledBuffer();
        using var value = new PooledBuffer();
        for (long position = 0, bytes = 0; context.Staged.TryGetKeyAt(users, position, key); position++)
        {
            value.Clear();
            bytes += KeyCost + key.Length + context.Staged.GetValueLength(users, key.Span);
            if (bytes > MaxSearchedBytes || !context.Staged.Read(users, key.Span, value, out var header))
                return key.Span.ToArray();
            // A query runs again when its records have come from the disk, so it collects several of them first.
            if (context.Staged.IsPlaceholder(users, key.Span)
                ? context.Staged.Fetched!.ShouldEndSearch : !IsOwn(context, key.Span, header, value.Span))
                return key.Span.ToArray();
        }

        return null;
    }

    /// <summary>A name alone proves nothing, because applications use names such as <c>cache:products</c> too.</summary>
    private static bool IsOwn(CommandContext context, ReadOnlySpan<byte> key, in RecordHeader header, ReadOnlySpan<byte> value) => header.Kind switch
    {
        ValueKind.Lock => true,
        ValueKind.Hash or ValueKind.SortedSet or ValueKind.Queue => key.StartsWith("{schedule:"u8) && IsOfQueue(context, key),
        ValueKind.Bytes => (RecordHeader.IsLeaseMark(header.ExpireAt) && key.EndsWith("/leader"u8))
            // A plan has three lines: time, expression and zone.
            || (key.StartsWith("{schedule:"u8) && key.EndsWith("}:planned"u8) && value.IndexOf((byte)'T') == "yyyy-MM-dd".Length
                && value.Count((byte)'\n') >= 2)
            || (context.Level >= LibraryKeys.Level
                ? !LibraryKeys.RuleOf(key, value).IsData : key.StartsWith("data-protection:"u8) && value.StartsWith("<"u8))
            || (header.IsExpiring && TokenBucket.TryRead(value, out _))
            // The removal of an entry leaves an empty key for a while.
            || (key.StartsWith("cache:"u8) && (value.IsEmpty ? header.IsExpiring : IsCacheEntry(new ByteReader(value)))),
        _ => false,
    };

    private static bool IsCacheEntry(ByteReader value) => value.TryReadByte(out var format) && format == CacheFormat
        && value.TryReadUInt64(out var window) && window < TimeCeiling && value.TryReadUInt64(out var end) && end < TimeCeiling;

    /// <summary>True for a key of a queue or of its dead letters. Only the first key of a queue has a <see cref="QueueClock"/>.</summary>
    private static bool IsOfQueue(CommandContext context, ReadOnlySpan<byte> key)
    {
        var prefix = key[..key.LastIndexOf((byte)':')];
        var due = QueueKeys.DueOf(prefix);
        return (key.SequenceEqual(due) || key.SequenceEqual(QueueKeys.MessagesOf(prefix)) || key.SequenceEqual(QueueKeys.IdsOf(prefix)))
            && context.Staged.TryGetListed(new Space(context.PartitionNumber, Keyspace.User), due, out var listed)
            && QueueClock.IsSet(new RecordHeader(0, listed.ExpireAt));
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (!body.IsEmpty)
            return false;
        var key = Find(context);
        context.Reply.Write(key is null ? ResultStatus.NotFound : ResultStatus.Ok);
        context.Reply.Buffer.Write(key);
        return true;
    }
}
