using Lua;
using static RaftKv.Redis.Scripts.Interpreter.PatternItem;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// A pattern of one run, with its last match. Patterns have no alternatives, so the offset at which each item begins is the whole state
/// of a search. The search therefore needs no recursion, and can give its thread back at any step.
/// </summary>
internal sealed class LuaPattern
{
    private const int MaxLength = 32 * 1024, NoMatch = -1;

    private readonly ScriptRun _run;
    private readonly List<PatternItem> _items;
    private readonly List<(int Open, int Close)> _captures;
    private readonly int[] _offsets;
    private readonly LuaValue[] _values;
    private readonly string? _error;
    private string _text = "";

    private LuaPattern(ScriptRun run, string source)
    {
        IsAnchored = source.StartsWith('^');
        var parser = new PatternParser(run, source[..BeforeZero(source).Length], IsAnchored ? 1 : 0);
        parser.Parse();
        run.Budget.Spend(64 * source.Length);
        (_run, _items, _captures, _error) = (run, parser.Items, parser.Captures, parser.Error);
        (_offsets, _values) = (new int[_items.Count + 1], new LuaValue[Math.Max(1, _captures.Count)]);
    }

    public bool IsAnchored { get; }

    public bool HasCaptures => _captures.Count > 0;

    public int Start => _offsets[0];

    public int End => _offsets[^1];

    public static LuaPattern Of(ScriptRun run, string source)
    {
        if (source.Length > MaxLength)
            throw run.Error($"the pattern is longer than {MaxLength} bytes");
        return run.Libraries.Patterns.TryGetValue(source, out var pattern) ? pattern : run.Libraries.Patterns[source] = new(run, source);
    }

    /// <summary>Returns the part of a pattern that Lua 5.1 reads. The class <c>%z</c> matches a zero byte.</summary>
    public static ReadOnlySpan<char> BeforeZero(string source) => source.IndexOf('\0') is >= 0 and var end ? source.AsSpan(0, end) : source;

    /// <summary>Finds the first match at or after an offset.</summary>
    public async ValueTask<bool> SearchAsync(string text, int start)
    {
        _text = text;
        await _run.YieldIfDueAsync();
        for (var last = IsAnchored ? start : text.Length; start <= last; start++)
        {
            _offsets[0] = start;
            for (var (item, isRetry) = (0, false); item >= 0; item += isRetry ? -1 : 1)
            {
                if (item == _items.Count)
                    return true;
                var end = isRetry ? NextEnd(_items[item], _offsets[item], _offsets[item + 1]) : FirstEnd(_items[item], _offsets[item]);
                (_offsets[item + 1], isRetry) = (end, end == NoMatch);
                if (_run.Budget.Spend(2))
                    await _run.YieldIfDueAsync();
            }
        }
        return false;
    }

    /// <summary>Returns the captures, or the whole match if the pattern has none. The next call overwrites them.</summary>
    public ReadOnlySpan<LuaValue> Captures()
    {
        for (var i = 0; i < _values.Length; i++)
            _values[i] = Capture(i);
        return _values;
    }

    /// <summary>Returns one of <see cref="Captures"/>, counted from 0.</summary>
    public LuaValue Capture(int index) => HasCaptures && _captures[index].Open == _captures[index].Close
        ? _offsets[_captures[index].Open] + 1
        : _run.Budget.NewText(TextOf(index + 1));

    /// <summary>Returns the text for <c>%0</c> to <c>%9</c>.</summary>
    public ReadOnlySpan<char> TextOf(int number)
    {
        if (number == 0 || (number == 1 && !HasCaptures))
            return _text.AsSpan(Start..End);
        var (open, close) = number <= _captures.Count ? _captures[number - 1] : throw _run.Error("invalid capture index");
        if (close == PatternParser.Unfinished)
            throw _run.Error("unfinished capture");
        return open == close ? LuaNumbers.Format(_offsets[open] + 1) : _text.AsSpan(_offsets[open].._offsets[close]);
    }

    private int FirstEnd(PatternItem item, int at)
    {
        switch (item.Kind)
        {
            case Kinds.Bytes when item.First is '*' or '+':
                var end = at;
                while (Accepts(item, end))
                    end++;
                _run.Budget.Spend(end - at);
                return end > at || item.First == '*' ? end : NoMatch;
            case Kinds.Bytes when item.First != '-':
                return Accepts(item, at) ? at + 1 : item.First == '?' ? at : NoMatch;
            case Kinds.Repetition when _captures[item.First - 1] is var (open, close) && open == close:
                return NoMatch;
            case Kinds.Repetition:
                var captured = TextOf(item.First);
                _run.Budget.Spend(captured.Length);
                return _text.AsSpan(at).StartsWith(captured) ? at + captured.Length : NoMatch;
            case Kinds.Balance:
                return at < _text.Length && _text[at] == item.First ? BalancedEnd(item, at) : NoMatch;
            case Kinds.Frontier:
                return !item.Set![at > 0 ? _text[at - 1] : 0] && item.Set[at < _text.Length ? _text[at] : 0] ? at : NoMatch;
            case Kinds.End:
                return at == _text.Length ? at : NoMatch;
            case Kinds.Malformed:
                throw _run.Error(_error!);
            default:
                return at;
        }
    }

    private int NextEnd(PatternItem item, int at, int end) => item.Kind != Kinds.Bytes ? NoMatch : item.First switch
    {
        '*' or '?' when end > at => end - 1,
        '+' when end > at + 1 => end - 1,
        '-' when Accepts(item, end) => end + 1,
        _ => NoMatch,
    };

    private int BalancedEnd(PatternItem item, int at)
    {
        var (end, depth) = (at + 1, 1);
        for (; end < _text.Length && depth > 0; end++)
            depth += _text[end] == item.Second ? -1 : _text[end] == item.First ? 1 : 0;
        _run.Budget.Spend(end - at);
        return depth == 0 ? end : NoMatch;
    }

    private bool Accepts(PatternItem item, int at) => at < _text.Length && item.Set![_text[at]];
}
