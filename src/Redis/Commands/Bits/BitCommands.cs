using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

internal static class BitCommands
{
    private const string WrongOffset = "ERR bit offset is not an integer or out of range", WrongBit = "ERR bit is not an integer or out of range";

    /// <summary>Limit of Redis: the bits of 512 MiB.</summary>
    private const long MaxBits = 1L << 32;

    private static readonly RecordFormat Bit =
        static (RespSession s, in ReplyPlan plan, RecordView record) => s.Writer.Integer(Bits.At(record.Value, plan.Range.Start));

    public static ReplyPlan GetBit(RespArguments a) =>
        TryReadOffset(a[2], out var offset) ? new() { Write = Replies.Record, Record = Bit, Range = (offset, offset) } : ReplyPlan.Fail(WrongOffset);

    /// <summary>BITCOUNT key [start end [BYTE | BIT]]</summary>
    public static ReplyPlan BitCount(RespArguments a) => new()
    {
        Write = Replies.Record,
        Record = Count(BitRange.Read(a, 2, needsEnd: true)),
    };

    /// <summary>BITPOS key bit [start [end [BYTE | BIT]]]</summary>
    public static ReplyPlan BitPos(RespArguments a)
    {
        if (!RespNumbers.TryParse(a[2], out var bit))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        if (bit is not (0 or 1))
            return ReplyPlan.Fail("ERR The bit argument must be 1 or 0.");
        return new() { Write = Replies.Record, Record = Position(bit == 1, BitRange.Read(a, 3, needsEnd: false)) };
    }

    public static ReplyPlan SetBit(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!TryReadOffset(a[2], out var offset))
            return ReplyPlan.Fail(WrongOffset);
        if (!RespNumbers.TryParse(a[3], out var bit) || bit is not (0 or 1))
            return ReplyPlan.Fail(WrongBit);
        return Begin(new Bitfield(a[1].ToArray(), [new(BitfieldAction.Set, IsSigned: false, Bits: 1, offset)
        {
            Operand = bit,
        }], answersOne: true), session, sink);
    }

    /// <summary>
    /// BITFIELD key [GET type offset | SET type offset value | INCRBY type offset increment | OVERFLOW WRAP|SAT|FAIL
    /// ...]
    /// </summary>
    public static ReplyPlan Bitfield(RespSession session, RespArguments a, CommandSink sink) =>
        ReadSteps(a, out var steps) is { } error ? ReplyPlan.Fail(error) : Begin(new Bitfield(a[1].ToArray(), steps), session, sink);

    /// <summary>BITFIELD_RO key [GET type offset ...]</summary>
    public static ReplyPlan ReadBitfield(RespSession session, RespArguments a, CommandSink sink)
    {
        if (ReadSteps(a, out var steps) is { } error)
            return ReplyPlan.Fail(error);
        return steps.Exists(static s => s.Action != BitfieldAction.Get) ? ReplyPlan.Fail("ERR BITFIELD_RO only supports the GET subcommand")
            : new Bitfield(a[1].ToArray(), steps).Begin(sink);
    }

    /// <summary>BITOP AND | OR | XOR | NOT destination key [key ...]</summary>
    public static ReplyPlan BitOp(RespSession session, RespArguments a, CommandSink sink)
    {
        BitOperator? named = a.Is(1, "AND"u8) ? BitOperator.And : a.Is(1, "OR"u8) ? BitOperator.Or : a.Is(1, "XOR"u8) ? BitOperator.Xor
            : a.Is(1, "NOT"u8) ? BitOperator.Not : null;
        if (named is not { } operation)
            return ReplyPlan.Fail(Replies.Syntax);
        if (operation == BitOperator.Not && a.Count != 4)
            return ReplyPlan.Fail("ERR BITOP NOT must be called with a single source key.");
        var sources = new byte[a.Count - 3][];
        for (var i = 0; i < sources.Length; i++)
            sources[i] = a[i + 3].ToArray();
        return new BitCombination(operation, a[2].ToArray(), sources).Begin(sink);
    }

    private static ReplyPlan Begin(Bitfield write, RespSession session, CommandSink sink) =>
        write.Reach > session.Server.Limits.MaxValueBytes ? ReplyPlan.Fail(Replies.TooLong) : write.Begin(sink);

    private static string? ReadSteps(RespArguments a, out List<BitfieldStep> steps)
    {
        steps = [];
        var overflow = BitfieldOverflow.Wrap;
        for (var i = 2; i < a.Count;)
        {
            var left = a.Count - i - 1;
            if (a.Is(i, "OVERFLOW"u8) && left >= 1)
            {
                if (ReadOverflow(a, i + 1) is not { } named)
                    return "ERR Invalid OVERFLOW type specified";
                overflow = named;
                i += 2;
                continue;
            }

            BitfieldAction? action = a.Is(i, "GET"u8) ? BitfieldAction.Get : a.Is(i, "SET"u8) ? BitfieldAction.Set : a.Is(i, "INCRBY"u8)
                ? BitfieldAction.Add : null;
            if (action is null || left < (action == BitfieldAction.Get ? 2 : 3))
                return Replies.Syntax;
            if (!TryReadType(a[i + 1], out var isSigned, out var bits))
                return "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.";
            if (!TryReadOffset(a[i + 2], bits, out var offset))
                return WrongOffset;
            var operand = 0L;
            if (action != BitfieldAction.Get && !RespNumbers.TryParse(a[i + 3], out operand))
                return Replies.NotAnInteger;
            steps.Add(new(action.Value, isSigned, bits, offset) { Operand = operand, Overflow = overflow });
            i += action == BitfieldAction.Get ? 3 : 4;
        }

        return null;
    }

    private static BitfieldOverflow? ReadOverflow(RespArguments a, int index) =>
        a.Is(index, "WRAP"u8) ? BitfieldOverflow.Wrap : a.Is(index, "SAT"u8) ? BitfieldOverflow.Saturate : a.Is(index, "FAIL"u8)
        ? BitfieldOverflow.Fail : null;

    /// <summary>Reads the types i1 to i64 and u1 to u63.</summary>
    private static bool TryReadType(ReadOnlySpan<byte> text, out bool isSigned, out int bits)
    {
        isSigned = text.StartsWith("i"u8);
        var isType = (isSigned || text.StartsWith("u"u8)) & RespNumbers.TryParse(text.IsEmpty ? text : text[1..], out var number) && number > 0
            && number <= (isSigned ? 64 : 63);
        bits = isType ? (int)number : 0;
        return isType;
    }

    /// <summary>Reads an offset in bits or, after #, in integers of the given width.</summary>
    private static bool TryReadOffset(ReadOnlySpan<byte> text, int bits, out long offset)
    {
        if (!text.StartsWith("#"u8))
            return TryReadOffset(text, out offset);
        var isOffset = TryReadOffset(text[1..], out var number) && number * bits < MaxBits;
        offset = isOffset ? number * bits : 0;
        return isOffset;
    }

    private static bool TryReadOffset(ReadOnlySpan<byte> text, out long offset) =>
        RespNumbers.TryParse(text, out offset) && offset is >= 0 and < MaxBits;

    private static RecordFormat Count(BitRange range) => (s, in _, record) =>
    {
        if (record.Found && range.Error is { } error)
            s.Writer.Error(error);
        else
            s.Writer.Integer(!range.IsBackward && range.TryLimitTo(record.Value.Length, out var from, out var to)
                ? Bits.Count(record.Value, from, to) : 0);
    };

    private static RecordFormat Position(bool one, BitRange range) => (s, in _, record) =>
    {
        if (!record.Found)
            s.Writer.Integer(one ? -1 : 0);
        else if (range.Error is { } error)
            s.Writer.Error(error);
        else if (!range.TryLimitTo(record.Value.Length, out var from, out var to))
            s.Writer.Integer(-1);
        else
        {
            var position = Bits.Find(record.Value, one, from, to);
            // Without an end, zeros follow the value.
            s.Writer.Integer(position < 0 && !one && !range.HasEnd ? to + 1 : position);
        }
    };
}
