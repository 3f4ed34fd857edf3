namespace RaftKv.Redis.Commands;

internal enum BitfieldAction
{
    Get,

    /// <summary>Replaces the integer and returns the previous one.</summary>
    Set,

    /// <summary>Adds to the integer and returns the sum.</summary>
    Add,
}

/// <summary>Handling of an integer that does not fit its bits.</summary>
internal enum BitfieldOverflow
{
    /// <summary>Keeps the lowest bits.</summary>
    Wrap,

    /// <summary>Uses the nearest integer that fits.</summary>
    Saturate,

    /// <summary>Writes nothing.</summary>
    Fail,
}

/// <summary>One step of BITFIELD on an integer of 1 to 64 bits that begins at any bit of a value.</summary>
internal readonly record struct BitfieldStep(BitfieldAction Action, bool IsSigned, int Bits, long Offset)
{
    /// <summary>The integer to write or to add.</summary>
    public long Operand { get; init; }

    /// <inheritdoc cref="BitfieldOverflow"/>
    public BitfieldOverflow Overflow { get; init; }

    public long FirstByte => Offset >> 3;

    /// <summary>Index of the byte after the integer.</summary>
    public long EndByte => (Offset + Bits + 7) >> 3;

    /// <summary>
    /// Runs the step on a part of the value that begins at byte <paramref name="first"/>. Zeros follow the part.
    /// Returns the reply; null if an overflow fails.
    /// </summary>
    public long? Run(Span<byte> part, long first)
    {
        var start = Offset - (first << 3);
        var raw = 0UL;
        for (var i = 0; i < Bits; i++)
            raw = (raw << 1) | (uint)Commands.Bits.At(part, start + i);
        var before = Read(raw);
        if (Action == BitfieldAction.Get)
            return (long)before;

        var after = Action == BitfieldAction.Add ? before + Operand : IsSigned ? Operand : (ulong)Operand;
        var most = (Int128.One << (IsSigned ? Bits - 1 : Bits)) - 1;
        var least = IsSigned ? -most - 1 : 0;
        if (after < least || after > most)
        {
            if (Overflow == BitfieldOverflow.Fail)
                return null;
            after = Overflow == BitfieldOverflow.Saturate ? Int128.Clamp(after, least, most) : Read(unchecked((ulong)after));
        }

        for (var i = 0; i < Bits; i++)
        {
            ref var target = ref part[(int)((start + i) >> 3)];
            var mask = 0x80 >> (int)((start + i) & 7);
            target = (byte)((after >> (Bits - 1 - i) & 1) == 1 ? target | mask : target & ~mask);
        }

        return (long)(Action == BitfieldAction.Set ? before : after);
    }

    /// <summary>Returns the integer that the lowest bits encode.</summary>
    private Int128 Read(ulong raw) => IsSigned ? (long)(raw << (64 - Bits)) >> (64 - Bits) : raw << (64 - Bits) >> (64 - Bits);
}
