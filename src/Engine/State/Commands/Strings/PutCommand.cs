using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Strings;

/// <summary>Condition under which a <see cref="PutCommand"/> writes. Persisted in logs: numbers never change.</summary>
public enum PutCondition : byte
{
    /// <summary>Always.</summary>
    None = 0,

    IfAbsent = 1,

    IfPresent = 2,

    /// <summary>Only if the key has the given revision (0: the key is absent).</summary>
    IfRevision = 3,
}

/// <summary>
/// Writes a value.
/// Result: Ok or ConditionFailed, and the entry's revision. If the command asks for the old value, both results also have:
/// whether it existed (1 byte), the old value.
/// Body: condition (1), [expected revision (8)], return-old flag (1), expiry, key (length, bytes), value (the rest).
/// </summary>
public readonly ref struct PutCommand : IRecordCommand<PutCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<PutCommand>(CommandKind.Put, CommandTraits.InBatch) with
    {
        EstimateCost = static (records, body) => AsksForOld(body) && TryRead(body, out var command) ? records.GetLength(command.Key) : 0,
        ForClients = static (ref check, body) => TryRead(body, out var command) && check.CheckValue(command.Value),
        FindExpiry = static body => body[0] == (byte)PutCondition.IfRevision ? 10 : 2,
        EstimateMinimum = static body => TryRead(body, out var command) ? (command.Key.Length + (long)command.Value.Length, 0) : default,
        Prefetch = static (_, records, body) =>
        {
            if (TryRead(body, out var command))
                records.QueuePrefetch(command.Key, command.Value.Length);
        },
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    public ReadOnlySpan<byte> Value { get; private init; }

    public PutCondition Condition { get; private init; }

    /// <summary>Revision that <see cref="PutCondition.IfRevision"/> requires.</summary>
    public ulong ExpectedRevision { get; private init; }

    public Expiry Expiry { get; private init; }

    public bool ReturnOld { get; private init; }

    /// <summary>False for a plain put, which is the most frequent write.</summary>
    internal bool ReadsRecord => ReturnOld || Condition != PutCondition.None || Expiry.Mode == ExpiryMode.Keep;

    public static void Encode(
        PooledBuffer into,
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> value,
        PutCondition condition = PutCondition.None,
        ulong expectedRevision = 0,
        Expiry expiry = default,
        bool returnOld = false)
    {
        into.WriteEnvelope(CommandKind.Put);
        into.WriteByte((byte)condition);
        if (condition == PutCondition.IfRevision)
            into.WriteUInt64(expectedRevision);
        into.WriteByte(returnOld ? (byte)1 : (byte)0);
        expiry.Write(into);
        into.WriteBytes(key);
        into.Write(value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out PutCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var condition) || condition > (byte)PutCondition.IfRevision)
            return false;
        var expected = 0UL;
        if (condition == (byte)PutCondition.IfRevision && !reader.TryReadUInt64(out expected))
            return false;
        if (!reader.TryReadByte(out var returnOld) || returnOld > 1 || !Expiry.TryRead(ref reader, out var expiry)
            || !reader.TryReadBytes(out var key))
            return false;
        command = new PutCommand
        {
            Key = key,
            Value = reader.Rest,
            Condition = (PutCondition)condition,
            ExpectedRevision = expected,
            Expiry = expiry,
            ReturnOld = returnOld == 1,
        };
        return true;
    }

    /// <summary>Returns <see cref="ReturnOld"/> without reading the whole body.</summary>
    internal static bool AsksForOld(ReadOnlySpan<byte> body) =>
        body is [(byte)PutCondition.IfRevision, ..] ? body.Length > 9 && body[9] == 1 : body is [_, 1, ..];

    void ICommand<PutCommand>.Apply(CommandContext context)
    {
        context.Cause.SetWithExpiry(KeyEvent.Set, Expiry);
        if (context.Reply.RefusesSize(Key.Length, Value.Length))
            return;
        var before = default(RecordHeader);
        var existed = false;
        context.Scratch.Clear();
        if (ReturnOld)
            existed = context.Keys.TryRead(Key, ValueKind.Bytes, context.Scratch, out before);
        else if (ReadsRecord)
            existed = context.Keys.TryGetHeader(Key, out before);

        var holds = Condition switch
        {
            PutCondition.IfAbsent => !existed,
            PutCondition.IfPresent => existed,
            PutCondition.IfRevision => before.Revision == ExpectedRevision,
            _ => true,
        };
        if (holds)
            Write(context, before);
        context.Reply.Write(holds ? ResultStatus.Ok : ResultStatus.ConditionFailed);
        if (!ReturnOld)
            return;
        context.Reply.Buffer.WriteByte(existed ? (byte)1 : (byte)0);
        context.Reply.Buffer.Write(context.Scratch.Span);
    }

    private void Write(CommandContext context, RecordHeader before)
    {
        var value = Value;
        var expiry = Expiry;
        // The writer of an index entry may not know yet that its tenant has several partitions.
        if (expiry.Mode == ExpiryMode.After && context.Partition.Quota.GuardsNeedTags && context.Level >= EntryMargin.Level)
            EntryMargin.AddToPut(Key, ref value, ref expiry);
        context.Keys.Write(Key, ValueKind.Bytes, expiry, before, value);
    }
}
