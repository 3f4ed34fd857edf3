using static RaftKv.Tests.Unit.Server.Interpreter.Generated.ProgramScope;

namespace RaftKv.Tests.Unit.Server.Interpreter.Generated;

// Statements and blocks.
internal sealed partial class ProgramGenerator
{
    private const int MaxDepth = 3;

    private static readonly Kinds[] Assignable = [Kinds.Any, Kinds.Number, Kinds.Text, Kinds.Table];

    private string Statements(int count)
    {
        _depth++;
        var text = Lines(Many(count, count, () => Statement() + Of("", "", "", "", "", ";", " -- a, b = [[", " --[=[ ]] ' ]=]")));
        _depth--;
        return text;
    }

    private string Statement()
    {
        _scope.Current.Cost += _scope.Current.Rounds;
        return _random.Next(_depth < MaxDepth ? 31 : 16) switch
        {
            < 3 => $"out({List()})",
            < 5 => Local(Of(Assignable)),
            5 => Locals(),
            < 9 => Assignment(),
            < 11 => OverlappingAssignment(),
            11 => Call() is var call && call.StartsWith('(') ? $"do {call} end" : call,
            12 when _scope.Find(Kinds.Object) is { } target => $"{target.Name}{Key()} = {Any()} out({target.Name})",
            12 or 13 => $"out({string.Join(", ", Many(2, 5, () => _scope.Find(Assignable)!.Name))})",
            14 => $"caught(pcall(function() {WithoutVarargs(Mistake)} end))",
            15 => $"caught(pcall({Library()}))",
            < 18 => Lines([$"if {Condition()} then", Block(), .. Many(0, 1, () => Lines($"elseif {Condition()} then", Block())),
                .. Many(0, 1, () => Lines("else", Block())), "end"]),
            18 => Lines("do", Block(), "end"),
            < 22 => Loop(),
            22 => ClosuresOfLoop(),
            < 26 => NamedFunction(),
            26 => ProtectedCall(),
            27 => Recursion(),
            28 => ChangingTraversal(),
            _ => Object(),
        };
    }

    private string Block() => Indent(_scope.InBlock(() => Lines(Statements(_random.Next(1, 4)), OneIn(6) ? Exit() : "")));

    private string Exit() => _scope.Current.Rounds > 1 && OneIn(2) ? "break" : !_scope.Current.IsMain ? Return() : "";

    private string Return() => "return " + (OneIn(4) ? Call() : List());

    private string Local(Kinds kind)
    {
        // The new variable sometimes hides another one, which its value can still read.
        var (variable, value) = (OneIn(6) && _scope.Find(kind) is { } hidden ? hidden : _scope.Create(kind), Stored(kind));
        _scope.Declare(variable);
        return $"local {variable.Name} = {value}";
    }

    private string Locals()
    {
        var (variables, values) = (Many(1, 4, () => _scope.Create(Kinds.Any)), List());
        _scope.Declare(variables);
        return $"local {Names(variables)}{(values.Length > 0 ? " = " : "")}{values}";
    }

    private string Assignment()
    {
        var targets = Many(1, 4, Target);

        // As the manual says, a key's function must not replace the table that the next target assigns.
        if (targets.Zip(targets.Skip(1)).Any(pair => pair.First.Name.StartsWith(pair.Second.Name + "[", StringComparison.Ordinal)))
            return OverlappingAssignment();
        var values = targets.Select(target => Stored(target.Kind)).ToList();

        // The last targets can share the results of a call, or get nil.
        var typed = Array.FindLastIndex(targets, target => target.Kind != Kinds.Any) + 1;
        if (OneIn(3))
            values = [.. values.Take(typed), OneIn(2) ? Multiple() : Any(), .. Many(0, 1, Any)];
        return $"{Names(targets)} = {string.Join(", ", values)}";

        Variable Target() => OneIn(2) ? _scope.Find(Assignable)! : new(_scope.Find(Kinds.Table, Kinds.Object)!.Name + Key(), Kinds.Any, 0);
    }

    /// <summary>Assigns to variables, and to fields whose table or key is one of these variables.</summary>
    private string OverlappingAssignment()
    {
        var (table, key, old) = (_scope.Find(Kinds.Table)!, _scope.Find(Kinds.Number, Kinds.Text)!, _scope.Create(Kinds.Table).Name);
        Variable[] targets = [.. Many(1, 2, Field), .. Of<Variable[]>([table], [key], [table, key])];
        _random.Shuffle(targets);
        var values = string.Join(", ", targets.Select(target => Stored(target.Kind)));
        return $"do local {old} = {table.Name}; {Names(targets)} = {values} out({old}, {table.Name}, {key.Name}) end";

        Variable Field() => new(Disguised(table.Name) + (OneIn(4) ? ".x" : $"[{Disguised(key.Name)}]"), Kinds.Any, 0);

        string Disguised(string name) => OneIn(5) ? Of($"({name})", $"(true and {name})", $"(nil or ({name}))") : name;
    }

    private string Loop() => _scope.InBlock(() =>
    {
        var (counter, value, other) = (_scope.Create(Kinds.Number), _scope.Create(Kinds.Any), _scope.Create(Kinds.Any));
        var (i, guard) = (counter.Name, _scope.Create(Kinds.Number).Name);
        return _random.Next(8) switch
        {
            < 2 => For($"{i} = {Of("1, 3", "3, 1, -1", "1, 2, 0.5", "2, 1", "'1', '2'", "-1, 4, 2", $"1, {Number()} % 4")}", counter),
            2 => For($"{i}, {value.Name} in ipairs({{{List()}}})", counter, value),
            3 => For($"{Names([value, other])} in {(OneIn(2) ? $"pairs({{x = {Any()}}})" : $"next, {{y = {Any()}}}")}", value, other),
            4 => For($"{Names([counter, value, other])} in {Iterator()}, {Any()}, 0", counter, value, other),
            < 7 when OneIn(2) => Lines($"local {guard} = 0", $"while {guard} < 3 and ({Condition()} or {guard} < 1) do", $"  {guard} = {guard} + 1",
                Rounds(Block), "end"),
            _ => Lines($"local {guard} = 0", "repeat", $"  {guard} = {guard} + 1",
                Rounds(() => Lines(Indent(Statements(_random.Next(1, 4))), $"until {Condition()} or {guard} > 2"))),
        };

        string For(string head, params Variable[] variables)
        {
            _scope.Declare(variables);
            return Lines($"for {head} do", Rounds(Block), "end");
        }
    });

    /// <summary>Changes and clears the fields of a table with scattered integer keys while it visits them, in ways that suit any order.</summary>
    private string ChangingTraversal()
    {
        var (t, highest) = (_scope.Create(Kinds.Table).Name, Of(12, 40, 120));
        var changes = Many(1, 3, () => Of("v + 1", "v * 2", "nil", "k ~= 8 and v or nil")).Select(value => Of(
            $"{t}[k] = {value}",
            $"rawset({t}, k, {value})",
            $"setmetatable({{}}, {{__newindex = {t}}})[k] = {value}",
            $"pcall(function() {t}[k] = {value} end)")).ToArray();

        // Redis' garbage collector can remove the entry of a cleared string, which a later change would add as a new key.
        string[] odd = changes.Length == 1 ? ["'a'", "'b'", "0"] : ["0", "2.5", "-3"];
        var keys = string.Join(", ", Many(1, 30, () => OneIn(12) ? Of(odd) : $"{_random.Next(1, highest)}"));
        var body = $"visits = visits + 1 {string.Join("; ", changes)}";
        var loop = OneIn(3) ? $"table.foreach({t}, function(k, v) {body} end)" : $"for k, v in {Of($"pairs({t})", $"next, {t}")} do {body} end";
        return Lines("do", $"  local {t}, visits = {Of("{}", "{1, 2, 3}", "setmetatable({}, {})")}, 0",
            $"  for _, k in ipairs({{{keys}}}) do {t}[k] = 100 end", $"  {loop}", $"  out(visits, {t})", "end");
    }

    private string Iterator()
    {
        var isCallable = OneIn(4);
        var function = Rounds(() => CalledFunction(isCallable ? 3 : 2, names =>
        {
            var control = names[isCallable ? 2 : 1];
            return $"if {control} < 2 then return {string.Join(", ", [$"{control} + 1", .. Many(0, 3, Any)])} end";
        }));
        return isCallable ? $"setmetatable({{}}, {{__call = {function}}})" : function;
    }

    /// <summary>Collects closures that see the variables of their own round, and calls them after the loop.</summary>
    private string ClosuresOfLoop() => _scope.InBlock(() =>
    {
        var (list, counter) = (_scope.Create(Kinds.Table).Name, _scope.Create(Kinds.Number));
        var (head, end) = Of(
            ($"for {counter.Name} = 1, 3 do", "end"),
            ($"while #{list} < 3 do local {counter.Name} = #{list}", "end"),
            ($"repeat local {counter.Name} = #{list}", $"until #{list} > 2 or {counter.Name} == 9"));
        _scope.Declare(counter);
        var body = Rounds(() => Lines(Local(Of(Assignable)), $"{list}[#{list} + 1] = {Rounds(() => CalledFunction())}", Statements(1),
            OneIn(2) ? $"if {Condition()} then break end" : ""));
        return Lines($"local {list} = {{}}", head, Indent(body), end, $"for _, f in ipairs({list}) do out(f()) out(f(1, 2)) end");
    });

    private string Rounds(Func<string> write)
    {
        _scope.Current.Rounds *= 3;
        var text = write();
        _scope.Current.Rounds /= 3;
        return text;
    }

    private string NamedFunction()
    {
        var (name, rest) = (_scope.Create(Kinds.Function).Name, ParametersAndBody(out var cost));
        var (callee, text) = Of(
            (name, $"local function {name}{rest}"),
            (name, $"local {name} = function{rest}"),
            (name, $"local {name} function {name}{rest}"),
            ($"{name}.a.f", $"local {name} = {{a = {{}}}} function {name}.a.f{rest}"),
            ($"{name}:m", $"local {name} = {{}} function {name}:m{rest}"),
            ($"{name}:m", $"local {name} = setmetatable({{}}, {{__index = {{m = function{rest}}}}})"));
        _scope.Declare(new Variable(callee, Kinds.Function, cost));
        return Lines(text, $"out({Call()})");
    }

    private string ProtectedCall()
    {
        var function = CalledFunction(0, _ => Lines(Statements(_random.Next(1, 3)), $"if {Condition()} then {Mistake()} end", Return()));
        return OneIn(3)
            ? $"caught(xpcall({function}, function(e) caught(false, e) return {Literal()}, 2 end))"
            : $"caught(pcall({string.Join(", ", [function, .. Many(0, 3, Any)])}))";
    }

    private string Recursion()
    {
        var name = _scope.Create(Kinds.Function).Name;
        var step = Of($"{name}(n - 1, n, ...)", $"n, {name}(n - 1, ...)", $"({name}(n - 1, ..., n))", $"{name}(n - 1), ...");
        return $"local function {name}(n, ...) if n < 1 then return ... end return {step} end out({name}({_random.Next(5)}, {Multiple()}))";
    }

    /// <summary>Returns a statement that probably raises an error. Its operands are on one line, because Lua 5.2 may name another line.</summary>
    private string Mistake() => _random.Next(10) switch
    {
        0 => $"error({Of(Operand(), TextLiteral())}{Of("", ", 0", ", 1")})",
        1 => $"out({Operand()} {Of("+", "-", "*", "/", "%", "^", "..", "<", "<=", ">", ">=", "==")} {Operand()})",
        2 => $"out({Of("-", "#", "not ")}({Of("nil", "true", "'12'", "'x'", "type", "like({})", "setmetatable({}, {})")}))",
        3 => $"out(({Operand()}){Of(".x", ".x.y", "[1]", "[nil]", "()", ":m()")})",
        4 => OneIn(6) ? "local t = {} t[0/0] = 1" : $"local t = {Operand()} t{Of(".x", "[1]", "[nil]", "[true]")} = 1",
        5 => $"for i = {Of("1", "'x'", "nil")}, {Of("2", "{}", "'0x2'")}, {Of("1", "false")} do out(i) end",
        6 => $"for k in {Of("nil", "1", "{}", "setmetatable({}, {})")} do end",
        7 => $"local o = setmetatable({{}}, {{__{Of("index", "add", "concat", "call", "lt")} = {Raiser()}}}) "
            + $"out({Of("o.x", "o + 1", "o .. 1", "o()", "o < o", "o >= o")})",
        8 => $"local o = setmetatable({{}}, {{__metatable = {Operand()}}}) out(getmetatable(o)) setmetatable(o, nil)",
        _ => $"assert({Operand()}{Of("", ", 'why'")})",
    };

    private string Raiser() => Of("function() error('here') end", "function() error('caller', 2) end", "function() error({1}) end", "true", "'abc'");

    private string Operand() => OneIn(2)
        ? _scope.Find(Kinds.Number, Kinds.Text, Kinds.Object)!.Name
        : Of("nil", "true", "{}", "type", "'x'", "' 0x1A '", "'1e1'", "'-inf'", "''", "2", "setmetatable({}, {})", "setmetatable({}, {__lt = out})");

    private static string Names(IEnumerable<Variable> variables) => string.Join(", ", variables.Select(variable => variable.Name));
}
