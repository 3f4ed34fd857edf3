using static RaftKv.Redis.Scripts.Interpreter.PatternItem;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Splits a pattern of Lua 5.1, without its anchor, into items.</summary>
internal sealed class PatternParser(ScriptRun run, string source, int start)
{
    /// <summary>The closing item of a capture that the pattern does not close.</summary>
    public const int Unfinished = -1;

    private const int MaxCaptures = 32;
    private static readonly bool[]?[] Literals = new bool[256][], Classes = new bool[256][];
    private static readonly bool[] AnyByte = SetOf(_ => true);

    private int _at = start;

    public List<PatternItem> Items { get; } = [];

    /// <summary>The items that open and close each capture. They are the same for the capture of a position.</summary>
    public List<(int Open, int Close)> Captures { get; } = [];

    /// <summary>The error for a last item of the kind <see cref="Kinds.Malformed"/>. Lua raises it only if a search reaches that item.</summary>
    public string? Error { get; private set; }

    public void Parse()
    {
        try
        {
            while (_at < source.Length)
            {
                run.Budget.Reserve(Items.Count == Items.Capacity ? 64L * Items.Count : 0);
                Items.Add(ReadItem());
            }
        }
        catch (FormatException e)
        {
            Items.Add(new(Kinds.Malformed));
            Error = e.Message;
        }
    }

    private static bool[] SetOf(Func<char, bool> accepts) => [.. Enumerable.Range(0, 256).Select(code => accepts((char)code))];

    private static bool[] Literal(char value) => Literals[value] ??= SetOf(c => c == value);

    private static bool[] Class(char name) => Classes[name] ??= SetOf(c => IsInClass(c, name) is { } isIn ? isIn != name < 'a' : c == name);

    private static bool? IsInClass(char c, char name) => (char)(name | 0x20) switch
    {
        'a' => char.IsAsciiLetter(c),
        'c' => c is < ' ' or '\x7f',
        'd' => char.IsAsciiDigit(c),
        'l' => char.IsAsciiLetterLower(c),
        'p' => c is > ' ' and <= '~' && !char.IsAsciiLetterOrDigit(c),
        's' => LuaNumbers.Spaces.Contains(c),
        'u' => char.IsAsciiLetterUpper(c),
        'w' => char.IsAsciiLetterOrDigit(c),
        'x' => char.IsAsciiHexDigit(c),
        'z' => c == 0,
        _ => null,
    };

    private PatternItem ReadItem()
    {
        if (Skip("("))
        {
            Captures.Add((Items.Count, Skip(")") ? Items.Count : Unfinished));
            return Captures.Count <= MaxCaptures ? new(Kinds.Mark) : throw new FormatException("too many captures");
        }
        if (Skip(")"))
        {
            var open = Captures.FindLastIndex(capture => capture.Close == Unfinished);
            Captures[open] = open >= 0 ? (Captures[open].Open, Items.Count) : throw new FormatException("invalid pattern capture");
            return new(Kinds.Mark);
        }
        if (_at == source.Length - 1 && Skip("$"))
            return new(Kinds.End);
        if (Skip("%b"))
            return new(Kinds.Balance, First: Read("unbalanced pattern"), Second: Read("unbalanced pattern"));
        if (Skip("%f"))
            return Skip("[") ? new(Kinds.Frontier, ReadSet()) : throw new FormatException("missing '[' after '%f' in pattern");
        if (source.AsSpan(_at) is ['%', >= '0' and <= '9' and var digit, ..])
        {
            _at += 2;
            var number = digit - '0';
            var isClosed = number >= 1 && number <= Captures.Count && Captures[number - 1].Close != Unfinished;
            return isClosed ? new(Kinds.Repetition, First: number) : throw new FormatException("invalid capture index");
        }
        var set = Skip(".") ? AnyByte : Skip("[") ? ReadSet() : Skip("%") ? Class(Read("malformed pattern (ends with '%')")) : Literal(source[_at++]);
        return new(Kinds.Bytes, set, source.AsSpan(_at) is ['*' or '+' or '-' or '?', ..] ? source[_at++] : 0);
    }

    private bool[] ReadSet()
    {
        const string Unclosed = "malformed pattern (missing ']')";
        var (set, isNegated) = (new bool[256], Skip("^"));
        set.AsSpan().Fill(isNegated);
        do
        {
            var first = Read(Unclosed);
            if (first == '%')
            {
                var members = Class(Read(Unclosed));
                for (var i = 0; i < set.Length; i++)
                    set[i] = members[i] ? !isNegated : set[i];
                continue;
            }
            var last = source.AsSpan(_at) is ['-', not ']', ..] && Skip("-") ? Read(Unclosed) : first;
            set.AsSpan(first, Math.Max(0, last - first + 1)).Fill(!isNegated);
        }
        while (!Skip("]"));
        return set;
    }

    private char Read(string error) => _at < source.Length ? source[_at++] : throw new FormatException(error);

    private bool Skip(string text)
    {
        var isNext = source.AsSpan(_at).StartsWith(text);
        _at += isNext ? text.Length : 0;
        return isNext;
    }
}
