using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Checks that the live keys of a range are exactly the expected ones. It must precede the writes of its batch. A vote holds the expected keys
/// like any that it reads, and the range against new keys.
/// Result: Ok with <see cref="RangeChanges"/>, or ConditionFailed with a key that differs.
/// Body: <see cref="RangeTerms"/> (1), start and end (each length, bytes; an empty end for none), the ascending keys (each length, bytes) as one
/// field (length, bytes), then their revisions (8 each; 0 for any).
/// </summary>
/// <remarks>Invariant: the command names no partition, so it stays valid over splits and moves (<c>RangeTransactionClusterTests</c>).</remarks>
public readonly ref struct RangeRequireCommand : ICommand<RangeRequireCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<RangeRequireCommand>(
        CommandKind.RangeRequire, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        ForClients = CommandDefinition.IsWellFormed<RangeRequireCommand>,
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Keys) : default,
        EstimateCost = static (records, body) => TryRead(body, out var command) ? records.GetWalkCost(command.From, command.End) : 0,
    };

    /// <summary>Limit for the sum of <see cref="GetCopiedBytes"/> in one batch.</summary>
    public const int MaxCopiedBytes = 8 << 20;

    /// <summary>Length of a group's result from which a further difference fails the command. A constant of the format.</summary>
    private const int MaxListedBytes = 8 << 20;

    private const int CopyOverhead = 32;

    public RangeTerms Terms { get; private init; }

    public ReadOnlySpan<byte> From { get; private init; }

    public ReadOnlySpan<byte> End { get; private init; }

    public ByteReader Keys { get; private init; }

    public ByteReader Revisions { get; private init; }

    /// <summary>Returns the bytes that a coordinator needs to give the bounds of a range to a number of partitions.</summary>
    public static long GetCopiedBytes(int boundBytes, int partitions) => (long)(boundBytes + CopyOverhead) * partitions;

    public static void Encode(PooledBuffer into, RangeTerms terms, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end, ExpectedKeys keys)
    {
        into.WriteEnvelope(CommandKind.RangeRequire);
        into.WriteByte(terms.Flags);
        into.WriteBytes(from);
        into.WriteBytes(end);
        keys.Write(into);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out RangeRequireCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || !reader.TryReadBytes(out var from) || !reader.TryReadBytes(out var end)
            || !reader.TryReadBytes(out var keys))
            return false;
        command = new RangeRequireCommand { Terms = RangeTerms.Of(flags), From = from, End = end, Keys = new ByteReader(keys), Revisions = reader };
        return command.Terms.Flags == flags && Math.Max(from.Length, end.Length) <= CommandLimits.KeyCeiling && HeldRange.IsBeforeEnd(from, end)
            && command.Keys.TryCountBytes(out var count) && reader.Rest.Length == (long)count * sizeof(ulong);
    }

    void ICommand<RangeRequireCommand>.Apply(CommandContext context)
    {
        // An earlier version cannot read this entry.
        if (Terms.SkipsSecrets && context.MayWrite && context.Level < LibraryKeys.Level)
        {
            context.Reply.Write(ResultStatus.Malformed);
            return;
        }

        context.Tracker.NoteRange(context.PartitionNumber, From, End);
        var start = context.Reply.Buffer.Length;
        context.Reply.Write(ResultStatus.Ok);
        var keys = Keys;
        var revisions = Revisions;
        var stored = context.KeyScratch;
        stored.Clear();
        stored.Write(From);
        var hasStored = TryListNext(context, stored, isExclusive: false, out var listed);
        var hasExpected = keys.TryReadBytes(out var expected) & revisions.TryReadUInt64(out var revision);
        while ((hasStored || hasExpected) && !context.Meter.IsExceeded)
        {
            var order = !hasStored ? -1 : !hasExpected ? 1 : expected.SequenceCompareTo(stored.Span);
            var key = order < 0 ? expected : stored.Span;
            var isSame = order == 0 && IsUnchanged(context, key, revision);
            if (!isSame && !TryListChange(context, key, order < 0 ? null : listed, isNew: order > 0))
            {
                context.Reply.Buffer.SetLength(start);
                context.Reply.Write(ResultStatus.ConditionFailed);
                context.Reply.Buffer.Write(key);
                return;
            }

            if (order <= 0)
                hasExpected = keys.TryReadBytes(out expected) & revisions.TryReadUInt64(out revision);
            if (order >= 0)
                hasStored = TryListNext(context, stored, isExclusive: true, out listed);
        }
    }

    private static Space UsersOf(CommandContext context) => new(context.PartitionNumber, Keyspace.User);

    /// <summary>A query that has met a placeholder runs again. It continues, so that one round fetches all its records.</summary>
    private static bool IsUnchanged(CommandContext context, ReadOnlySpan<byte> key, ulong revision) => revision == 0
        ? context.Keys.TryGetListed(key, out _)
        : context.Keys.HasRevision(key, revision, out _) || context.Staged.IsPlaceholder(UsersOf(context), key);

    /// <summary>Replaces a key by the next one of the range. A key that a transaction has found alive counts even if its time has passed.</summary>
    private bool TryListNext(CommandContext context, PooledBuffer key, bool isExclusive, out ListedKey listed)
    {
        var next = context.NextKey;
        while (context.Staged.TryListNextKey(UsersOf(context), key.Span, isExclusive, next, out listed) && HeldRange.IsBeforeEnd(next.Span, End))
        {
            key.Clear();
            var isSkipped = Terms.SkipsSecrets && LibraryKeys.IsSecret(next.Span);
            key.Write(isSkipped ? LibraryKeys.SkipSecrets(next.Span) : next.Span);
            isExclusive = true;
            if (isSkipped)
                continue;
            if (Terms.HasCollections ? !listed.IsLock : listed.Kind == ValueKind.Bytes)
            {
                if (!context.Keys.IsExpired(listed) || context.Holds.IsHidden(HeldKey.HashOf(context.PartitionNumber, key.Span)))
                    return true;
                context.Tracker.NoteExpiry(listed.ExpireAt, context.Time);
            }

            if (!context.Keys.CountListed(key.Span))
                break;
        }

        return false;
    }

    /// <summary>Adds a difference to the result. Returns false if it fails the command. A missing key has no <paramref name="listed"/>.</summary>
    private bool TryListChange(CommandContext context, ReadOnlySpan<byte> key, ListedKey? listed, bool isNew)
    {
        if (!Terms.ListsChanges || !context.Meter.HasRoom || context.Reply.Buffer.Length >= MaxListedBytes)
            return false;
        var (header, value) = (default(RecordHeader), context.ValueScratch);
        value.Clear();
        if (listed is { } found)
        {
            // A vote holds a new key only through the range, which stops neither its expiry nor the completions of a queue.
            if (context.Keys.IsExpired(found) || (isNew && context.MayWrite && (found.ExpireAt != 0 || found.Kind == ValueKind.Queue)))
                return false;
            if (Terms.ListsValues && found.Kind == ValueKind.Bytes)
                context.Staged.Read(UsersOf(context), key, value, out header);
            else
                context.Staged.TryGetHeader(UsersOf(context), key, out header);
        }

        RangeChanges.Write(context.Reply.Buffer, context.Group, key, header, value.Span);
        return context.Keys.CountListed(key) && context.Meter.CountRead(value.Length);
    }
}
