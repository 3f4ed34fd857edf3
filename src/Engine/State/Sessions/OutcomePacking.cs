namespace RaftKv.Engine.State.Sessions;

/// <summary>
/// Packs consecutive outcomes, in memory only. Each has a byte of flags, and then the fields that differ from a prediction: the previous
/// outcome with the next sequence number and revision. Numbers are differences, as zigzag varints. Most outcomes take one to three bytes.
/// </summary>
internal static class OutcomePacking
{
    /// <summary>Maximum length of one packed outcome.</summary>
    public const int MaxBytes = 33;

    private const int HasSequence = 1, HasRevision = 2, HasInline = 4, HasStatus = 8;

    /// <summary>Returns the number of written bytes.</summary>
    public static int Pack(ReadOnlySpan<SessionOutcome> outcomes, Span<byte> into)
    {
        var previous = default(SessionOutcome);
        var position = 0;
        foreach (ref readonly var outcome in outcomes)
        {
            var start = position++;
            var flags = TryWrite(unchecked(outcome.Sequence - previous.Sequence - 1), into, ref position) ? HasSequence : 0;
            flags |= TryWrite(unchecked(outcome.Revision - previous.Revision - 1), into, ref position) ? HasRevision : 0;
            flags |= TryWrite(unchecked(outcome.Inline - previous.Inline), into, ref position) ? HasInline : 0;
            if (outcome.Status != previous.Status || outcome.Body != previous.Body)
            {
                flags |= HasStatus;
                into[position++] = (byte)outcome.Status;
                into[position++] = (byte)outcome.Body;
            }

            into[start] = (byte)flags;
            previous = outcome;
        }

        return position;
    }

    public static void Unpack(ReadOnlySpan<byte> bytes, Span<SessionOutcome> outcomes)
    {
        var next = default(SessionOutcome);
        var position = 0;
        for (var i = 0; i < outcomes.Length; i++)
        {
            var flags = bytes[position++];
            next.Sequence = unchecked(next.Sequence + 1 + ((flags & HasSequence) == 0 ? 0 : Read(bytes, ref position)));
            next.Revision = unchecked(next.Revision + 1 + ((flags & HasRevision) == 0 ? 0 : Read(bytes, ref position)));
            next.Inline = unchecked(next.Inline + ((flags & HasInline) == 0 ? 0 : Read(bytes, ref position)));
            if ((flags & HasStatus) != 0)
            {
                next.Status = (ResultStatus)bytes[position++];
                next.Body = (OutcomeBody)bytes[position++];
            }

            outcomes[i] = next;
        }
    }

    /// <summary>Writes a difference; false if it is 0.</summary>
    private static bool TryWrite(ulong difference, Span<byte> into, ref int position)
    {
        for (var rest = unchecked((difference << 1) ^ (ulong)((long)difference >> 63)); rest != 0; rest >>= 7)
            into[position++] = (byte)(rest < 0x80 ? rest : (rest & 0x7f) | 0x80);
        return difference != 0;
    }

    private static ulong Read(ReadOnlySpan<byte> bytes, ref int position)
    {
        var zigzag = 0UL;
        for (var shift = 0; ; shift += 7)
        {
            var next = bytes[position++];
            zigzag |= (next & 0x7fUL) << shift;
            if (next < 0x80)
                return (zigzag >> 1) ^ unchecked(0 - (zigzag & 1));
        }
    }
}
