using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Lists the live keys with a prefix and in a range, in ordinal byte order, one page at a time. A scan with values
/// lists a collection with an empty value, from the feature level of its kind on, and skips other keys without a plain value.
/// Result: Ok, the applied index, then flags (1; bit 0: there may be more, bit 1: keys only), number of items (4), cursor
/// (length, bytes: exclusive start of the next page), and the items: key (length, bytes), header (16), value
/// (length, bytes; not if keys only). A page ends after MaxCount items (at least one), when its items exceed MaxBytes (not before
/// the first), or after <see cref="MaxVisited"/> keys or <see cref="MaxVisitedBytes"/> bytes are read. An empty page is therefore
/// not always the last. The page of a query also ends early if the disk is slow, unless MaxCount is at most <see cref="SmallPage"/>.
/// Body: flags (1; bit 0: keys only, bit 1: from is exclusive, bit 2: there is an end, bit 3: locks, bit 4: reverse), MaxCount (4),
/// MaxBytes (4; with keys only, bit 31: names only), prefix (length, bytes), from (length, bytes), end (length, bytes; exclusive; if there is
/// one). A reverse scan lists the same range from its end. It has no prefix, and its cursor is the end for the next page.
/// </summary>
/// <remarks>
/// A query for names only reads the index in memory; the headers of its items are 0. A log entry and a node of
/// feature level 0 ignore the bit, which is above <see cref="PageCeiling"/>, and read the records.
/// </remarks>
public readonly ref struct ScanCommand : ICommand<ScanCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<ScanCommand>(CommandKind.Scan, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
        {
            ForClients = static (ref check, body) => TryRead(body, out var command) && check.CheckKey(command.Prefix),
        };

    /// <summary>
    /// Keys that one page reads at most, expired ones included. Limits the time for which a page delays its group.
    /// </summary>
    public const int MaxVisited = 10_000;

    /// <summary>Upper limit for MaxBytes.</summary>
    public const int PageCeiling = 8 * 1024 * 1024;

    /// <summary>Bytes after which a page ends, expired records included.</summary>
    public const int MaxVisitedBytes = 16 * 1024 * 1024;

    /// <summary>Largest MaxCount whose page never ends because of the disk. Callers read the databases of a tenant as one such page.</summary>
    private const int SmallPage = 16;

    private const int ReverseLevel = 5;

    private const byte KeysOnlyFlag = 1;
    private const byte ExclusiveFlag = 2;
    private const byte HasEndFlag = 4;
    private const byte LocksFlag = 8;
    private const byte ReverseFlag = 16;
    private const uint NamesOnlyBit = 1U << 31;

    public ReadOnlySpan<byte> Prefix { get; private init; }

    /// <summary>First key of the range, or the cursor of the previous page.</summary>
    public ReadOnlySpan<byte> From { get; private init; }

    /// <summary>True if the key <see cref="From"/> itself is not listed.</summary>
    public bool Exclusive { get; private init; }

    /// <summary>Exclusive end of the range, if <see cref="HasEnd"/>.</summary>
    public ReadOnlySpan<byte> End { get; private init; }

    public bool HasEnd { get; private init; }

    /// <summary>Maximum number of items on a page.</summary>
    public uint MaxCount { get; private init; }

    /// <summary>Encoded bytes of items after which a page ends, with the bit for names only.</summary>
    public uint MaxBytes { get; private init; }

    public bool KeysOnly { get; private init; }

    /// <summary>True if the items need no headers.</summary>
    public bool NamesOnly { get; private init; }

    /// <summary>True to list only locks, with their <see cref="State.Locks.LockValue"/>; false to list only other keys.</summary>
    public bool Locks { get; private init; }

    /// <summary>True to list the greatest key first.</summary>
    public bool IsReverse { get; private init; }

    /// <summary>The key at which the walk through the index begins.</summary>
    internal ReadOnlySpan<byte> Start => IsReverse ? (HasEnd ? End : BehindAllKeys) : From.SequenceCompareTo(Prefix) < 0 ? Prefix : From;

    /// <summary>True if the walk skips the key <see cref="Start"/>.</summary>
    internal bool IsStartExclusive => IsReverse || (Exclusive && From.SequenceCompareTo(Prefix) >= 0);

    private static byte[] BehindAllKeys => field ??= [.. Enumerable.Repeat(byte.MaxValue, CommandLimits.KeyCeiling + 1)];

    /// <summary>Appends the command to <paramref name="into"/>. An empty <paramref name="end"/> means none.</summary>
    public static void Encode(
        PooledBuffer into,
        ReadOnlySpan<byte> prefix,
        ReadOnlySpan<byte> from,
        bool exclusive,
        ReadOnlySpan<byte> end,
        uint maxCount,
        uint maxBytes,
        bool keysOnly = false,
        bool locks = false,
        bool namesOnly = false,
        bool reverse = false)
    {
        var envelope = into.Length;
        into.WriteEnvelope(CommandKind.Scan);
        if (reverse)
            CommandEnvelope.RequireLevel(into.WritableSpan[envelope..], ReverseLevel);
        into.WriteByte((byte)((keysOnly || namesOnly ? KeysOnlyFlag : 0) | (exclusive ? ExclusiveFlag : 0)
            | (end.IsEmpty ? 0 : HasEndFlag) | (locks ? LocksFlag : 0) | (reverse ? ReverseFlag : 0)));
        into.WriteUInt32(maxCount);
        into.WriteUInt32(maxBytes | (namesOnly ? NamesOnlyBit : 0));
        into.WriteBytes(prefix);
        into.WriteBytes(from);
        if (!end.IsEmpty)
            into.WriteBytes(end);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ScanCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || flags > (KeysOnlyFlag | ExclusiveFlag | HasEndFlag | LocksFlag | ReverseFlag)
            || !reader.TryReadUInt32(out var maxCount) || !reader.TryReadUInt32(out var maxBytes)
            || !reader.TryReadBytes(out var prefix) || !reader.TryReadBytes(out var from))
            return false;
        var end = default(ReadOnlySpan<byte>);
        if ((flags & HasEndFlag) != 0 && !reader.TryReadBytes(out end))
            return false;
        command = new ScanCommand
        {
            Prefix = prefix,
            From = from,
            Exclusive = (flags & ExclusiveFlag) != 0,
            End = end,
            HasEnd = (flags & HasEndFlag) != 0,
            MaxCount = maxCount,
            MaxBytes = maxBytes,
            KeysOnly = (flags & KeysOnlyFlag) != 0,
            NamesOnly = (flags & KeysOnlyFlag) != 0 && (maxBytes & NamesOnlyBit) != 0,
            Locks = (flags & LocksFlag) != 0,
            IsReverse = (flags & ReverseFlag) != 0,
        };
        return reader.AtEnd && (prefix.IsEmpty || !command.IsReverse);
    }

    void ICommand<ScanCommand>.Apply(CommandContext context)
    {
        // An earlier version cannot read this entry.
        if (IsReverse && context.MayWrite && context.Level < ReverseLevel)
        {
            context.Reply.Write(ResultStatus.Malformed);
            return;
        }

        if (context.Reply.RefusesSize(Math.Max(Math.Max(From.Length, Prefix.Length), End.Length), 0))
            return;
        var (result, key) = (context.Reply.Buffer, context.KeyScratch);
        context.Reply.Write(ResultStatus.Ok);
        var head = result.Length;
        result.WriteByte(0);
        result.WriteUInt32(0);
        // The cursor comes before the items, but is known after them. The items are therefore collected in another buffer.
        var items = context.Scratch;
        items.Clear();
        key.Clear();
        key.Write(Start);
        var exclusive = IsStartExclusive;
        var (count, visited, more) = (0u, 0, false);
        var next = context.NextKey;
        // Replicas of all versions must write the same result for an entry, so only a query or a script reads the index.
        var fromIndex = NamesOnly && (!context.MayWrite || context.IsInScript);
        var mayEndAtDisk = !fromIndex && MaxCount > SmallPage && !context.IsInScript;
        var alreadyRead = context.Meter.ReadBytes;
        while (!context.Meter.IsExceeded && TryListNext(context, key.Span, exclusive, next, out var listed) && Contains(next.Span))
        {
            if (IsFull(count, items.Length, visited, context.Meter.ReadBytes - alreadyRead, fromIndex)
                || (count > 0 && mayEndAtDisk && listed.IsLock == Locks && context.Keys.IsLeftOnDisk(next.Span)))
            {
                more = true;
                break;
            }
            visited++;
            // Few keys are locks. The index shows which, so that a list of locks does not read the other records.
            var isOther = Locks && !listed.IsLock && !context.MayWrite;
            if (!isOther && (fromIndex ? TryAddName(context, next.Span, listed, items) : TryAddItem(context, next.Span, items)))
                count++;
            (key, next) = (next, key);
            exclusive = true;
        }
        result.WriteBytes(more ? key.Span : []);
        result.Write(items.Span);
        result.WritableSpan[head] = PageFlags(more);
        BinaryPrimitives.WriteUInt32LittleEndian(result.WritableSpan[(head + 1)..], count);
    }

    /// <summary>True if a page ends before its next key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal bool IsFull(uint count, int bytes, int visited, long readBytes, bool fromIndex) =>
        count >= Math.Max(MaxCount, 1) || visited == MaxVisited || readBytes >= MaxVisitedBytes
        || (count > 0 && bytes >= Math.Min(fromIndex ? MaxBytes & ~NamesOnlyBit : MaxBytes, PageCeiling));

    /// <summary>Returns the first byte of a page.</summary>
    internal byte PageFlags(bool hasMore) => (byte)((hasMore ? 1 : 0) | (KeysOnly ? 2 : 0));

    /// <summary>True if the walk has not left the range at a key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool Contains(ReadOnlySpan<byte> key) =>
        IsReverse ? key.SequenceCompareTo(From) >= (Exclusive ? 1 : 0) : key.StartsWith(Prefix) && (!HasEnd || key.SequenceCompareTo(End) < 0);

    private bool TryListNext(CommandContext context, ReadOnlySpan<byte> key, bool exclusive, PooledBuffer next, out ListedKey listed) =>
        IsReverse ? context.Keys.TryListPreviousKey(key, next, out listed) : context.Keys.TryListNextKey(key, exclusive, next, out listed);

    private bool TryAddName(CommandContext context, ReadOnlySpan<byte> key, ListedKey listed, PooledBuffer items)
    {
        if (listed.IsLock != Locks || !context.Keys.CountListed(key) || context.Keys.IsExpired(listed))
            return false;
        AddHead(context, items, key, default);
        return true;
    }

    private bool TryAddItem(CommandContext context, ReadOnlySpan<byte> key, PooledBuffer items)
    {
        if (KeysOnly)
        {
            if (!context.Keys.TryGetHeader(key, out var header) || header.Kind == ValueKind.Lock != Locks)
                return false;
            AddHead(context, items, key, header);
            return true;
        }
        if (context.Locks.IsLock(key) != Locks)
            return false;
        var value = context.ValueScratch;
        value.Clear();
        if (!(Locks ? context.Locks.TryReadForClient(key, value, out var record)
            : context.Keys.TryReadAny(key, value, out record) && (record.Kind == ValueKind.Bytes || record.Kind.HasElements())))
            return false;
        AddHead(context, items, key, record);
        items.WriteBytes(record.Kind.HasElements() ? [] : value.Span);
        return true;
    }

    internal static void AddHead(CommandContext context, PooledBuffer items, ReadOnlySpan<byte> key, RecordHeader header)
    {
        items.WriteBytes(key);
        // Earlier versions write and read no kind here, so locks and the kinds of later levels have none.
        if (!header.Kind.AllowsKeyCommands(context.Level))
            header = header with { Kind = default };
        header.Write(items.GetSpan(RecordHeader.Size));
        items.Advance(RecordHeader.Size);
    }
}
