using System.Buffers.Binary;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>
/// Several commands in one entry, under conditions. They are applied in order and without other commands between them, and share
/// the entry's revision. If a condition fails, the batch changes nothing. If a command fails, the effects of the others remain,
/// as after a Redis EXEC, unless the batch is all-or-nothing, or the command is a <see cref="RequiredCommand"/> or a custom one:
/// then the whole batch is undone. A command succeeds if it ends as Ok, or as NotFound for anything but a rename. A batch that
/// exceeds a ceiling of <see cref="CommandLimits"/> changes nothing.
/// Result: Ok, number of results (4), results (length (4), bytes). Otherwise: 1 for a condition or 0 for a command that failed
/// (1), its number from 0 (4), then for a condition the key's revision (8), for a command 0 (8) and its own result. A lock that
/// is not held with the required token ends the batch as StaleToken: <see cref="TokenRefusal"/>.
/// Body: flags (1; bit 0: all or nothing; bit 1, only with bit 0: <see cref="SharedBatch"/>), number of conditions (4), number of commands (4).
/// Condition: revision (8; 0: absent; with <see cref="LockFlag"/>: the key is a lock held with this token; <see cref="Present"/>;
/// <see cref="SameValue"/>), key (length, bytes), with <see cref="SameValue"/> the value (length, bytes).
/// Command: length (4), kind (1), body. As a query, a batch may contain read-only commands only. Batches do not nest.
/// Invariant: after a batch is undone, each key has its earlier record. Test: <c>An_all_or_nothing_batch_does_all_or_nothing</c>.
/// </summary>
public readonly ref struct BatchCommand : ICommand<BatchCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<BatchCommand>(CommandKind.Batch, CommandTraits.Query | CommandTraits.ChangesSeveral);

    /// <summary>Flag in a condition's revision: the other bits are the fencing token of a lock.</summary>
    public const ulong LockFlag = 1UL << 63;

    /// <summary>A condition with this revision requires that the key exists.</summary>
    public const ulong Present = 1UL << 62;

    /// <summary>A condition with this revision requires the value that follows.</summary>
    public const ulong SameValue = Present | 1;

    internal const byte AllOrNothingFlag = 1;

    /// <summary>True if a command that fails undoes the whole batch.</summary>
    public bool AllOrNothing { get; private init; }

    /// <summary>True for a <see cref="SharedBatch"/>.</summary>
    public bool IsShared { get; private init; }

    public uint ConditionCount { get; private init; }

    public uint CommandCount { get; private init; }

    /// <summary>
    /// Reads a body and checks its structure to the end. Returns false if it is malformed. The bodies of the commands are checked
    /// when they are applied.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> body, out BatchCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || flags is > AllOrNothingFlag and not SharedBatch.Flags
            || !reader.TryReadUInt32(out var conditions) || !reader.TryReadUInt32(out var commands))
            return false;
        var parts = reader;
        for (var i = 0u; i < conditions; i++)
        {
            if (!TryReadCondition(ref reader, out _, out _))
                return false;
        }
        command = new BatchCommand
        {
            Parts = parts,
            Commands = reader,
            AllOrNothing = (flags & AllOrNothingFlag) != 0,
            IsShared = flags == SharedBatch.Flags,
            ConditionCount = conditions,
            CommandCount = commands,
        };
        for (var i = 0u; i < commands; i++)
        {
            if (!TryReadCommand(ref reader, out _, out _))
                return false;
        }
        return reader.AtEnd;
    }

    /// <summary>A reader over the conditions, then the commands.</summary>
    public ByteReader Parts { get; private init; }

    /// <summary>A reader over the commands.</summary>
    public ByteReader Commands { get; private init; }

    public BatchEnumerator GetEnumerator() => new(Commands);

    /// <summary>Reads the next condition from <see cref="Parts"/>.</summary>
    public static bool TryReadCondition(ref ByteReader parts, out ulong revision, out ReadOnlySpan<byte> key) =>
        TryReadCondition(ref parts, out revision, out key, out _);

    /// <summary>Also returns the required value, which is empty unless the revision is <see cref="SameValue"/>.</summary>
    public static bool TryReadCondition(ref ByteReader parts, out ulong revision, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value)
    {
        key = default;
        value = default;
        return parts.TryReadUInt64(out revision) && parts.TryReadBytes(out key) && (revision != SameValue || parts.TryReadBytes(out value));
    }

    /// <summary>Returns the highest feature level that a command of the batch needs.</summary>
    internal static int LevelOf(ReadOnlySpan<byte> body)
    {
        var level = FeatureLevel.First;
        if (!TryRead(body, out var batch))
            return level;
        if (batch.IsShared)
            level = SharedBatch.Level;
        for (var commands = batch.Commands; TryReadCommand(ref commands, out var kind, out _);)
            level = Math.Max(level, FeatureLevel.Of(kind));
        return level;
    }

    /// <summary>
    /// Reads the next command from <see cref="Commands"/>, or from <see cref="Parts"/> after the last condition.
    /// </summary>
    public static bool TryReadCommand(scoped ref ByteReader parts, out CommandKind kind, out ReadOnlySpan<byte> body)
    {
        kind = default;
        body = default;
        if (!parts.TryReadUInt32(out var length) || length > int.MaxValue || !parts.TryReadExactly((int)length, out body) || body.IsEmpty)
            return false;
        kind = (CommandKind)body[0];
        body = body[1..];
        return true;
    }

    void ICommand<BatchCommand>.Apply(CommandContext context)
    {
        var start = context.Reply.Buffer.Length;
        Apply(context, number: 0);
        if (!context.TransactionQuota.HasOverdraft || context.TransactionQuota.Judge(default, out _) is not { } overdraft)
            return;
        context.Records.RollBack();
        context.Reply.Buffer.SetLength(start);
        WriteFailure(context, overdraft);
    }

    /// <summary>Writes the same result as if the quota had refused the command at once.</summary>
    internal static void WriteFailure(CommandContext context, TransactionQuota.Overdraft overdraft)
    {
        context.Reply.Write(ResultStatus.QuotaExceeded);
        WriteFailure(context, false, overdraft.Command, 0);
        context.Reply.Write(ResultStatus.QuotaExceeded);
        context.Reply.Buffer.WriteByte((byte)overdraft.Quota);
        context.Reply.Buffer.WriteInt64(overdraft.Share);
    }

    /// <summary>Applies one of the entry's batches. After the last one, the caller asks the <see cref="TransactionQuota"/>.</summary>
    internal void Apply(CommandContext context, int number)
    {
        context.Work.Expect(ConditionCount + ((long)CommandCount * (context.MayWrite ? SlicedState.ChangeWork : 1)));
        var parts = Parts;
        for (var i = 0u; i < ConditionCount; i++)
        {
            TryReadCondition(ref parts, out var expected, out var key, out var value);
            if (!context.Meter.CountAccess())
                return;
            if (key.Length > CommandLimits.KeyCeiling)
            {
                context.Reply.Write(ResultStatus.TooLarge);
                WriteFailure(context, true, i, 0);
                return;
            }
            if ((expected & LockFlag) != 0)
            {
                if (context.Locks.TryShowToken(key, expected & ~LockFlag, out var current))
                    continue;
                context.Reply.Write(ResultStatus.StaleToken);
                TokenRefusal.Write(context.Reply.Buffer, i, key, expected & ~LockFlag, current);
                return;
            }

            if (IsConditionMet(context, expected, key, value, out var found))
                continue;
            context.Reply.Write(ResultStatus.ConditionFailed);
            WriteFailure(context, true, i, found);
            return;
        }
        var start = context.Reply.Buffer.Length;
        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteUInt32(CommandCount);
        var quota = context.TransactionQuota.TryBeginBatch(AllOrNothing && !IsShared) ? context.TransactionQuota : null;
        for (uint i = 0, nextLook = 0; i < CommandCount; i++)
        {
            while (i >= nextLook && CommandCount - i >= RecordWriter.MinAdded && context.MayWrite)
            {
                var applied = AscendingPuts.Apply(context, ref parts, out var examined);
                (i, nextLook) = (i + applied, applied == 0 ? i + examined : 0);
                if (context.Meter.IsExceeded)
                    return;
            }

            if (!TryReadCommand(ref parts, out var kind, out var body))
                break;
            if (!context.Meter.CountAccess())
                return;
            var own = context.Reply.Buffer.Length;
            context.Cause.BeginsCommand = IsShared && !context.Staged.IsActive;
            quota?.BeginCommand(kind);
            var status = Run(context, kind, body);
            context.Cause.BeginsCommand = false;
            quota?.EndCommand(i);
            if (!context.Reply.CheckLength())
                return;
            if (!(AllOrNothing || kind is CommandKind.Required or CommandKind.Expected or CommandKind.Custom) || !IsFailure(kind, status))
                continue;
            // A query has no undo log, because it changes nothing.
            if (context.Records.HasUndo)
                context.Records.RollBack();
            var scratch = context.Scratch;
            scratch.Clear();
            scratch.Write(context.Reply.Buffer.Span[(own + 4)..]);
            context.Reply.Buffer.SetLength(start);
            context.Reply.Write(status);
            WriteFailure(context, false, i, 0);
            context.Reply.Buffer.Write(scratch.Span);
            return;
        }
        quota?.EndBatch(number);
    }

    private static bool IsConditionMet(CommandContext context, ulong expected, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, out ulong found) =>
        expected switch
        {
            SameValue => HasValue(context, key, value, out found),
            Present => !context.Keys.HasRevision(key, 0, out found),
            _ => context.Keys.HasRevision(key, expected, out found),
        };

    /// <summary>The value of a lock never matches.</summary>
    private static bool HasValue(CommandContext context, ReadOnlySpan<byte> key, ReadOnlySpan<byte> expected, out ulong found)
    {
        context.Scratch.Clear();
        var isThere = context.Keys.TryReadStored(key, context.Scratch, out var header) && !context.Keys.IsExpired(header);
        found = isThere ? header.Revision : 0;
        return isThere && header.Kind == ValueKind.Bytes && context.Scratch.Span.SequenceEqual(expected);
    }

    private static ResultStatus Run(CommandContext context, CommandKind kind, ReadOnlySpan<byte> body)
    {
        var result = context.Reply.Buffer;
        var start = result.Length;
        result.WriteUInt32(0);
        context.RunInBatch(kind, body);
        var length = result.Length - start - 4;
        BinaryPrimitives.WriteUInt32LittleEndian(result.WritableSpan[start..], (uint)length);
        return (ResultStatus)result.Span[start + 4];
    }

    private static bool IsFailure(CommandKind kind, ResultStatus status) =>
        status != ResultStatus.Ok && (status != ResultStatus.NotFound || kind == CommandKind.Rename);

    private static void WriteFailure(CommandContext context, bool condition, uint number, ulong revision)
    {
        context.Reply.Buffer.WriteByte(condition ? (byte)1 : (byte)0);
        context.Reply.Buffer.WriteUInt32(number);
        context.Reply.Buffer.WriteUInt64(revision);
    }
}
