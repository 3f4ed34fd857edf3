using static RaftKv.Tests.Unit.Server.Interpreter.Generated.ProgramScope;

namespace RaftKv.Tests.Unit.Server.Interpreter.Generated;

// Expressions of each kind.
internal sealed partial class ProgramGenerator
{
    private const int MaxNesting = 3;

    private int _nesting;

    /// <summary>Returns a value for a variable. A text is cut, so that a loop cannot double it again and again.</summary>
    private string Stored(Kinds kind) => kind switch
    {
        Kinds.Number => Number(),
        Kinds.Text => OneIn(2) ? TextLiteral() : $"({Text()}):sub(1, 9)",
        Kinds.Table => Table(),
        _ => Any(),
    };

    private string Nested(Func<string> leaf, Func<string> branch)
    {
        if (_nesting >= MaxNesting || _random.Next(MaxNesting + 1) <= _nesting)
            return leaf();
        _nesting++;
        var text = branch();
        _nesting--;
        return text;
    }

    private string NameOr(Func<string> literal, params Kinds[] kinds) => !OneIn(3) && _scope.Find(kinds) is { } variable ? variable.Name : literal();

    // Lua 5.1 merges the constants 0 and -0 of a function, so no constant expression is zero.
    private string NumberLiteral() =>
        OneIn(3) ? Of("0.5", ".25", "3.", "1e2", "25E-1", "0x1F", "(2 ^ 3 ^ 2)", "(-2 ^ 2)", "(-7 % 3)") : $"{_random.Next(1, Of(5, 300))}";

    private string TextLiteral() => Of("'a'", "'x'", "\"y\"", "''", "'10'", "'\\65\\t\\\\\\''", "[[n]]", "[==[]]]==]", "'--'", "'\\200'");

    private string Number() => Nested(() => NameOr(NumberLiteral, Kinds.Number), () => _random.Next(10) switch
    {
        < 3 => $"({Number()} {Of("+", "-", "*")} {Unfolded()}{Of("", "", $" {Of("+", "*", "/", "%")} {NumberLiteral()}")})",
        3 => $"({Unfolded()} {Of("/", "%")} {NumberLiteral()})",
        4 => $"({Of("- ", "'2' * ", "' 0x10 ' - ", "2 ^ 2 * ")}{Unfolded()})",
        5 => $"#({Text()})",
        6 => $"select('#', {Multiple()})",
        7 => $"({Condition()} and {Number()} or {Number()})",
        _ => $"num({Any()})",
    });

    private string Unfolded() => NameOr(() => $"num({Any()})", Kinds.Number);

    private string Text() => Nested(() => NameOr(TextLiteral, Kinds.Text), () => _random.Next(7) switch
    {
        < 3 => $"({string.Join(" .. ", Many(2, 4, () => OneIn(3) ? Number() : Text()))})",
        3 => $"({Text()}):{Of("upper()", "sub(2)", "rep(2)", "gsub('%a', '%0.'):lower()")}",
        4 => $"({Condition()} and {Text()} or {Text()})",
        _ => $"{Of("str", "type")}(({Any()}))",
    });

    private string Table() => Nested(() => NameOr(() => "{}", Kinds.Table), () =>
    {
        var fields = Many(0, 4, () => Of(Any, Any, Multiple, () => $"{Of("x", "y", "n")} = {Any()}", () => $"[ {KeyValue()} ] = {Any()}")());

        // A constructor stores its values in portions of 50.
        if (OneIn(20))
            fields = [.. Many(46, 52, NumberLiteral), .. fields];
        return $"{{{string.Join(Of(", ", "; "), fields)}{(fields.Length > 0 && OneIn(6) ? "," : "")}}}";
    });

    private string Key() => OneIn(2) ? Of(".x", ".y", ".n") : $"[ {KeyValue()} ]";

    private string KeyValue() => Of(Number, Text, () => Of("1", "2", "true"))();

    private string Condition() => Nested(() => NameOr(() => Of("true", "false", "nil"), Kinds.Any), () => _random.Next(10) switch
    {
        < 2 => $"{Number()} {Comparison()} {Number()}",
        2 => $"({Text()} < 'b') {Of("==", "~=")} ({Any()})",
        3 => $"({Any()}) {Of("==", "~=")} ({Any()})",
        4 => $"not ({Condition()})",
        5 when _scope.Find(Kinds.Object) is { Name: var name } => $"{name} {Comparison()} {Of(name, $"like({name})")}",
        < 8 => $"({Condition()} {Of("and", "or")} {Condition()} {Of("and", "or")} {Any()})",
        _ => Any(),
    });

    private string Comparison() => Of("<", "<=", ">", ">=", "==", "~=");

    private string Literal() => Of("nil", "false", "true", NumberLiteral(), TextLiteral());

    private string Any() => Nested(() => NameOr(Literal, Assignable), () => _random.Next(15) switch
    {
        0 => Number(),
        1 => Text(),
        2 => Table(),
        3 => $"({Condition()})",
        4 => $"({Any()} {Of("and", "or")} {Any()})",
        5 => _scope.Find(Kinds.Table)!.Name + Key(),
        6 or 7 => $"({Multiple()})",
        8 when _depth < MaxDepth => $"({CalledFunction()})({List()}) or nil",
        9 => SideEffect(),
        _ => _scope.Find(Kinds.Object) is { } found ? Operation(found.Name) : $"({Call()})",
    });

    /// <summary>Changes a variable within an expression, which shows when the rest of the statement reads it.</summary>
    private string SideEffect()
    {
        var variable = _scope.Find(Assignable)!;
        return $"(function() {variable.Name} = {WithoutVarargs(() => Stored(variable.Kind))} return 1 end)()";
    }

    private string WithoutVarargs(Func<string> write)
    {
        var outer = _scope.Current;
        _scope.Current = outer with { HasVarargs = false };
        var text = write();
        (outer.Cost, _scope.Current) = (_scope.Current.Cost, outer);
        return text;
    }

    private string Operation(string name)
    {
        var (sign, other) = (Of("+", "-", "*", "/", "%", "^", ".."), Of(Number, Text, () => name)());
        return _random.Next(8) switch
        {
            < 2 => $"({name} {sign} {other})",
            2 => $"({other} {sign} {name})",
            3 => Of($"(-{name})", $"(1 .. 2 .. {name})", $"#like({name})", $"(getmetatable({name}).__tostring and tostring({name}))", name),
            4 => $"({name}({List()}))",
            _ => name + Key(),
        };
    }

    /// <summary>Returns an expression with any number of values.</summary>
    private string Multiple() => _scope.Current.HasVarargs && OneIn(2) ? "..." : Call();

    private string Call() => Nested(() => Of("out()", "out(1, nil)", "unpack({1, 2, 3})", "type(1)"), () => _random.Next(9) switch
    {
        0 => $"select({Of("1", "2", "-1")}, {Any()}, {Multiple()})",
        1 => $"unpack({Table()}, {Of("1, 3", "2, 2", "1, 0")})",
        2 => $"redis.call('echo', {Text()})",
        3 when _scope.Find(Kinds.Object) is { } found => $"{found.Name}({List()})",
        _ => (_scope.Find(Kinds.Function)?.Name ?? "out") + (OneIn(8) ? " " + Of(TextLiteral(), $"{{{List()}}}") : $"({List()})"),
    });

    private string List() => string.Join(", ", Many(0, 3, () => OneIn(3) ? Multiple() : Any()));

    /// <summary>Returns a function of the library and its arguments. Many of the patterns are malformed.</summary>
    private string Library()
    {
        var text = $"'{string.Concat(Many(0, 5, () => Of("a", "b", "1", " ", "(", ")", "\\0")))}'";
        var items = Many(1, 4, () => Of("a", "b*", ".-", "%d?", "%a+", "(", ")", "(.)", "()", "%1", "[^a]", "[", "%", "^", "$", "%b()", "\\0"));
        var pattern = $"'{string.Concat(items)}'";
        return _random.Next(6) switch
        {
            0 => $"string.find, {text}, {pattern}",
            1 => $"string.match, {text}, {pattern}",
            2 => $"string.gsub, {text}, {pattern}, {Of("'-'", "'%1'", "'%0%'", "out", "{a = 1}")}",
            3 => $"function() for a, b in string.gmatch({text}, {pattern}) do out(a, b) end end",
            4 => $"{Operand()}, 1",
            _ => $"loadstring('local t, n = ... t[n], n = n, 2 return t, n + 1'), {{}}, {Number()}",
        };
    }
}
