using RaftKv.Engine;

namespace RaftKv.Redis.Protocol;

/// <summary>
/// A Redis glob pattern on bytes: * ? [abc] [^a] [a-z] \x.
/// Implemented as a bit-parallel automaton: each byte of a text is read once and moves all states by a few shifts.
/// Invariant: the time of a match is linear in the text, whatever the pattern. Keys are matched on threads that serve
/// sockets (RespCommandTests).
/// </summary>
internal sealed class GlobPattern
{
    /// <summary>Longest pattern. The automaton takes 32 bytes for each byte of a pattern.</summary>
    public const int MaxBytes = 1_024;

    private readonly byte[] _prefix;
    private readonly int _words;
    private readonly int _end;

    /// <summary>For each byte value, the set of atoms that accept it.</summary>
    private readonly ulong[] _accepts;

    /// <summary>States in which a star accepts any byte.</summary>
    private readonly ulong[] _stays;

    /// <summary>Compiles a pattern. The caller has checked that it is no longer than <see cref="MaxBytes"/>.</summary>
    public GlobPattern(ReadOnlySpan<byte> pattern)
    {
        Invariant.That(pattern.Length <= MaxBytes, "a pattern over the limit was compiled");
        _prefix = PrefixOf(pattern).ToArray();
        _words = (pattern.Length / 64) + 1;
        _accepts = new ulong[256 * _words];
        _stays = new ulong[_words];
        var atom = 0;
        for (var p = 0; p < pattern.Length;)
        {
            if (pattern[p] == (byte)'*')
            {
                Set(_stays, 0, atom);
                p++;
                continue;
            }
            p = ReadAtom(pattern, p, atom);
            atom++;
        }
        _end = atom;
    }

    /// <summary>Words that each byte of a text moves: the cost of a match.</summary>
    public int Words => _words;

    /// <summary>Returns the bytes with which every match of a pattern begins. A scan of an ordered store can start there.</summary>
    public static ReadOnlySpan<byte> PrefixOf(ReadOnlySpan<byte> pattern) =>
        pattern.IndexOfAny("*?[\\"u8) is >= 0 and var special ? pattern[..special] : pattern;

    public bool Matches(ReadOnlySpan<byte> text)
    {
        // Most patterns fail here without a run of the automaton. Each atom takes one byte.
        if (text.Length < _end || !text.StartsWith(_prefix))
            return false;
        // Bit n is set if the first n atoms match the bytes that were read.
        Span<ulong> states = stackalloc ulong[_words];
        states.Clear();
        states[0] = 1;
        foreach (var c in text)
        {
            var accepts = _accepts.AsSpan(c * _words, _words);
            var (carry, any) = (0UL, 0UL);
            for (var i = 0; i < states.Length; i++)
            {
                var moved = states[i] & accepts[i];
                states[i] = (moved << 1) | carry | (states[i] & _stays[i]);
                carry = moved >> 63;
                any |= states[i];
            }
            if (any == 0)
                return false;
            if (IsSet(states, _end) && IsSet(_stays, _end))
                return true;
        }
        return IsSet(states, _end);
    }

    /// <summary>Records which bytes the atom at <paramref name="p"/> accepts. Returns the position of the next atom.</summary>
    private int ReadAtom(ReadOnlySpan<byte> pattern, int p, int atom)
    {
        switch (pattern[p])
        {
            case (byte)'?':
                for (var c = 0; c < 256; c++)
                    Accept((byte)c, atom);
                return p + 1;
            case (byte)'[':
                return Class(pattern, p + 1, atom);
            case (byte)'\\' when p + 1 < pattern.Length:
                Accept(pattern[p + 1], atom);
                return p + 2;
            default:
                Accept(pattern[p], atom);
                return p + 1;
        }
    }

    private int Class(ReadOnlySpan<byte> pattern, int p, int atom)
    {
        var negated = p < pattern.Length && pattern[p] == (byte)'^';
        if (negated)
            p++;
        Span<bool> found = stackalloc bool[256];
        found.Clear();
        for (; p < pattern.Length && pattern[p] != (byte)']'; p++)
        {
            if (pattern[p] == (byte)'\\' && p + 1 < pattern.Length)
                found[pattern[++p]] = true;
            else if (p + 2 < pattern.Length && pattern[p + 1] == (byte)'-')
            {
                var (low, high) = (Math.Min(pattern[p], pattern[p + 2]), Math.Max(pattern[p], pattern[p + 2]));
                found[low..(high + 1)].Fill(true);
                p += 2;
            }
            else
                found[pattern[p]] = true;
        }
        for (var c = 0; c < 256; c++)
        {
            if (found[c] != negated)
                Accept((byte)c, atom);
        }
        return Math.Min(p + 1, pattern.Length);
    }

    private void Accept(byte c, int atom) => Set(_accepts, c * _words, atom);

    private static void Set(ulong[] bits, int from, int bit) => bits[from + (bit >> 6)] |= 1UL << (bit & 63);

    private static bool IsSet(ReadOnlySpan<ulong> bits, int bit) => ((bits[bit >> 6] >> (bit & 63)) & 1) != 0;
}
