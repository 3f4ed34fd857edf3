using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Read-only: returns the first key that is not the library's own state. A service writes such state as soon as it runs, and writes it again
/// when it is gone: locks, leaders of elections, schedules, buckets of rate limiters, entries of the cache, and a copy of the key ring. A
/// restore may therefore take a default tenant that has nothing else.
/// Result: Ok and the key (the rest); NotFound. No body.
/// </summary>
public static class FindApplicationKeyCommand
{
    /// <summary>Bytes that one search reads, with <see cref="KeyCost"/> for each key. The next key counts as the application's.</summary>
    private const long MaxSearchedBytes = 16 << 20, KeyCost = 256;

    /// <summary>An entry of the cache begins with its format and two times.</summary>
    private const int CacheHeaderSize = 17, CacheFormat = 1;

    internal static CommandDefinition Definition { get; } =
        new(CommandKind.FindApplicationKey, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.NeedsNoSpace, TryApply);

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
            if (bytes > MaxSearchedBytes || !context.Staged.Read(users, key.Span, value, out var header) || !IsOwn(key.Span, header, value.Span))
                return key.Span.ToArray();
        }

        return null;
    }

    private static bool IsOwn(ReadOnlySpan<byte> key, in RecordHeader header, ReadOnlySpan<byte> value) =>
        header.Kind == ValueKind.Lock
        || (RecordHeader.IsLeaseMark(header.ExpireAt) && key.EndsWith("/leader"u8))
        || (key.StartsWith("{schedule:"u8) && IsOfSchedule(key[(key.LastIndexOf((byte)'}') + 1)..]))
        || (key.StartsWith("data-protection:"u8) && value.StartsWith("<"u8))
        || (header.IsExpiring && TokenBucket.TryRead(value, out _))
        // The removal of an entry leaves an empty key for a while.
        || (key.StartsWith("cache:"u8) && (value.IsEmpty ? header.IsExpiring : value.Length >= CacheHeaderSize && value[0] == CacheFormat));

    /// <summary>True for the end of the key of a schedule's plan, of its queue, or of its dead letters.</summary>
    private static bool IsOfSchedule(ReadOnlySpan<byte> suffix)
    {
        if (suffix.StartsWith(":dead"u8))
            suffix = suffix[":dead".Length..];
        return suffix.SequenceEqual(":planned"u8) || suffix.SequenceEqual(":due"u8) || suffix.SequenceEqual(":messages"u8)
            || suffix.SequenceEqual(":ids"u8);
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
