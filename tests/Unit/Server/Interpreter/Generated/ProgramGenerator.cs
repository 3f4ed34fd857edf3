using static RaftKv.Tests.Unit.Server.Interpreter.Generated.ProgramScope;

namespace RaftKv.Tests.Unit.Server.Interpreter.Generated;

/// <summary>
/// Writes a random program of Lua 5.1, which returns a log of the values that it has seen. The program ends, and avoids the differences
/// that the manual lists: the order of <c>pairs</c>, the length of a table with holes, and the words of some errors.
/// </summary>
internal sealed partial class ProgramGenerator
{
    private const string Prelude = """
        local log = {}
        local function show(v, depth)
          if type(v) == 'table' and depth > 0 then
            local fields = {}
            for key, value in pairs(v) do fields[#fields + 1] = show(key == 0 and 0 or key, 0) .. '=' .. show(value, depth - 1) end
            table.sort(fields)
            return '{' .. table.concat(fields, ' ') .. '}'
          end
          if type(v) == 'table' or type(v) == 'function' then return type(v) end
          return type(v) == 'string' and '"' .. v .. '"' or v ~= v and 'nan' or tostring(v)
        end
        local function out(...)
          local values = {}
          for i = 1, select('#', ...) do values[i] = show((select(i, ...)), 2) end
          log[#log + 1] = table.concat(values, ', ')
          return ...
        end
        local function caught(ok, e, ...)
          if not ok and type(e) == 'string' then e = e:match('^(.-attempt to )') or e end
          out(ok, e, ...)
        end
        local function num(v) return type(v) == 'number' and v or 7 end
        local function str(v) return type(v) == 'string' and v:sub(1, 9) or type(v) end
        local function like(o) return setmetatable({}, getmetatable(o)) end
        local function traced(name) return function(a, b, c) out(name, a, b, c) return name, b end end
        """;

    private readonly Random _random;
    private readonly ProgramScope _scope;
    private int _depth;

    private ProgramGenerator(Random random) => (_random, _scope) = (random, new(random));

    public static string Generate(ulong seed) => new ProgramGenerator(new Random(unchecked((int)seed))).Program();

    private string Program()
    {
        var first = Array.ConvertAll(Assignable, kind => _scope.Create(kind));
        _scope.Declare(first);
        var body = Lines(Crowd(), $"local {Names(first)} = nil, 2, 'a', {{}}", Statements(_random.Next(8, 24)));
        return Lines(Prelude, "caught(pcall(function(...)", body, "end, 1, nil, 'x'))", "return log", "");
    }

    /// <summary>Sometimes fills the function with locals or constants. An instruction can name only the first 256 constants.</summary>
    private string Crowd() => _random.Next(12) switch
    {
        0 => $"local {string.Join(", ", Enumerable.Range(0, _random.Next(30, 100)).Select(i => $"x{i}"))} = ...",
        1 or 2 => $"out(#{{{string.Join(", ", Enumerable.Range(0, _random.Next(230, 270)).Select(i => $"{i}.25"))}}})",
        _ => "",
    };

    private string Function(out int cost, int minParameters = 0, Func<string[], string>? writeBody = null) =>
        "function" + ParametersAndBody(out cost, minParameters, writeBody);

    private string ParametersAndBody(out int cost, int minParameters = 0, Func<string[], string>? writeBody = null)
    {
        var outer = _scope.Current;
        _scope.Current = new(HasVarargs: OneIn(3));
        var text = _scope.InBlock(() =>
        {
            var parameters = Many(minParameters, 5, () => _scope.Create(Kinds.Any));
            _scope.Declare(parameters);
            var names = Array.ConvertAll(parameters, parameter => parameter.Name);
            var all = string.Join(", ", _scope.Current.HasVarargs ? [.. names, "..."] : names);

            // The parameters are logged late, so that the statements can damage them.
            var body = writeBody?.Invoke(names) ?? Lines(Statements(_random.Next(3)), OneIn(3) ? "" : $"out({all})", OneIn(5) ? "" : Return());
            return Lines($"({all})", Indent(body), "end");
        });
        (cost, _scope.Current) = (_scope.Current.Cost, outer);
        return text;
    }

    /// <summary>Returns a function that is called where it stands.</summary>
    private string CalledFunction(int minParameters = 0, Func<string[], string>? writeBody = null)
    {
        var text = Function(out var cost, minParameters, writeBody);
        _scope.Current.Cost += cost * _scope.Current.Rounds;
        return text;
    }

    private string Object()
    {
        var (name, metatable, cost) = (_scope.Create(Kinds.Object).Name, _scope.Create(Kinds.Table).Name, 1);
        string[] events = ["add", "sub", "mul", "div", "mod", "pow", "unm", "concat", "call", "lt", "index", "newindex", .. Maybe("le", "len")];
        var methods = events.Select(e => $"{metatable}{(OneIn(4) ? $"['__' .. '{e}']" : $".__{e}")} = {Method(e)}").ToList();

        // Any two values can be compared, so this function must not compare its own operands.
        methods.AddRange(Maybe($"{metatable}.__eq = function({Of("a, b", "...", "a, ...", "")}) return {Of("true", "nil", "0", "false, 1")} end"));
        methods.AddRange(Maybe($"{metatable}.__tostring = function() return {TextLiteral()} end"));
        methods.Insert(_random.Next(methods.Count + 1), $"local {name} = setmetatable({{id = '{name}'}}, {metatable})");
        _scope.Declare(new Variable(name, Kinds.Object, cost));
        return Lines([$"local {metatable} = {{}}", .. methods]);

        string Method(string e)
        {
            if (e is "index" or "newindex" && OneIn(3))
                return OneIn(2) ? $"setmetatable({{x = 1}}, {{__{e} = {Method(e)}}})" : Table();
            if (!OneIn(4))
                return $"traced('{e}')";
            if (OneIn(6))
                return e switch { "index" => Of("rawget", "rawequal"), "newindex" => "rawset", _ => Of("type", "assert", "out") };
            var text = Function(out var own);
            cost = Math.Max(cost, own);
            return text;
        }
    }

    private bool OneIn(int count) => _random.Next(count) == 0;

    private T Of<T>(params T[] choices) => choices[_random.Next(choices.Length)];

    private string[] Maybe(params string[] parts) => Array.FindAll(parts, _ => OneIn(2));

    private T[] Many<T>(int min, int max, Func<T> draw) => [.. Enumerable.Range(0, _random.Next(min, max + 1)).Select(_ => draw())];

    private static string Lines(params string[] lines) => string.Join('\n', lines.Where(line => line.Length > 0));

    private static string Indent(string text) => text.Length == 0 ? "" : "  " + text.Replace("\n", "\n  ", StringComparison.Ordinal);
}
