namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Inserts text where LuaCSharp would read a variable at another time than Lua 5.1. It follows the grammar, but builds no tree.
/// Invariant: no insertion has a line end, so errors keep their lines (ScriptAssignmentTests).
/// </summary>
/// <remarks>
/// <list type="number">
/// <item>In <c>t[n], n = v, n + 1</c>, LuaCSharp assigns <c>n</c> and then uses it as the key. The key becomes <c>(n or n)</c>, which is
/// a copy. A table is treated likewise. Only a target directly before the variable has this defect.</item>
/// <item>In <c>t.x = f()</c> and <c>t[f()]</c>, Lua 5.2 reads an upvalue <c>t</c> after the call. It becomes <c>(t)</c>, which is read before.</item>
/// <item>In Lua 5.2, a variable <c>_ENV</c> holds the globals. The script's variable gets another name.</item>
/// </list>
/// </remarks>
internal sealed class SourceRepairer
{
    // The parser of LuaCSharp counts at least as many levels, and refuses more than 200.
    private const int MaxDepth = 250;

    private readonly string _source;

    // The repairs of the variable that begins at each offset.
    private readonly Repairs[] _repairs;
    private readonly HashSet<string>.AlternateLookup<ReadOnlySpan<char>> _assigned = new HashSet<string>().GetAlternateLookup<ReadOnlySpan<char>>();
    private int _start, _end, _depth;

    // The variable before the current token, with at most closing parentheses between them. An expression can be this variable and no other.
    private Range? _lastVariable;

    private SourceRepairer(string source) => (_source, _repairs) = (source, new Repairs[source.Length]);

    [Flags]
    private enum Repairs : byte
    {
        None = 0,
        Copy = 1,
        EncloseIfAssigned = 2,
        Rename = 4,

        // Without a semicolon, a parenthesis would continue the previous statement.
        StatementStart = 8,
    }

    private ReadOnlySpan<char> Token => _source.AsSpan(_start.._end);

    private bool IsBlockEnd => Token is "" or "end" or "else" or "elseif" or "until";

    /// <summary>Returns the repaired source, or null if its syntax is invalid.</summary>
    public static char[]? Repair(string source)
    {
        var repairer = new SourceRepairer(source);
        try
        {
            repairer.Advance();
            repairer.ReadBlock();
            repairer.Expect("");
        }
        catch (FormatException)
        {
            return null;
        }
        var output = new char[repairer.Write(null)];
        repairer.Write(output);
        return output;
    }

    /// <summary>Writes the repaired source, if there is an output, and returns its length.</summary>
    private int Write(char[]? output)
    {
        var (length, copied) = (0, 0);
        for (var at = 0; at < _repairs.Length; at++)
        {
            var repairs = _repairs[at];
            if (repairs == Repairs.None)
                continue;
            var name = _source.AsSpan(FindToken(at));
            var suffix = Has(Repairs.Rename) ? "_" : "";
            var isEnclosed = Has(Repairs.Copy) || (Has(Repairs.EncloseIfAssigned) && _assigned.Contains(name));
            Append(_source.AsSpan(copied..at));
            Append(!isEnclosed ? "" : Has(Repairs.StatementStart) ? ";(" : "(");
            if (Has(Repairs.Copy))
            {
                Append(name);
                Append(suffix);
                Append(" or ");
            }
            Append(name);
            Append(suffix);
            Append(isEnclosed ? ")" : "");
            copied = at + name.Length;

            bool Has(Repairs repair) => (repairs & repair) != 0;
        }
        Append(_source.AsSpan(copied));
        return length;

        void Append(ReadOnlySpan<char> text)
        {
            if (output is not null)
                text.CopyTo(output.AsSpan(length));
            length += text.Length;
        }
    }

    private void ReadBlock()
    {
        Require(++_depth <= MaxDepth);
        while (!IsBlockEnd)
            ReadStatement();
        _depth--;
    }

    private void ReadBlock(string end)
    {
        ReadBlock();
        Expect(end);
    }

    private void ReadStatement()
    {
        if (Token is "(" || LuaTokens.IsName(Token))
            ReadCallOrAssignment();
        else if (Skip("local"))
            ReadLocal();
        else if (Skip("if"))
            ReadIf();
        else if (Skip("do"))
            ReadBlock("end");
        else if (Token is "while" or "for")
            ReadLoop();
        else if (Skip("repeat"))
        {
            ReadBlock("until");
            ReadExpression();
        }
        else if (Skip("function"))
        {
            var name = ReadVariable();
            if (Token is "(")
                _assigned.Add(_source.AsSpan(name));
            while (Skip(".") || Skip(":"))
                ReadName();
            ReadFunction();
        }
        else if (Skip("return"))
        {
            if (!IsBlockEnd && Token is not ";")
                ReadExpressions();
        }
        else if (Skip("goto"))
            ReadName();
        else if (Skip("::"))
        {
            ReadName();
            Expect("::");
        }
        else
            Require(Skip(";") || Skip("break"));
    }

    private void ReadCallOrAssignment()
    {
        if (Token is not "(")
            _repairs[_start] |= Repairs.StatementStart;
        var target = ReadSuffixed();
        if (Token is not ("," or "="))
            return;
        while (true)
        {
            if (target.Variable is { } variable)
                _assigned.Add(_source.AsSpan(variable));
            if (!Skip(","))
                break;
            var next = ReadSuffixed();
            CopyIfAssigned(target.Key, next.Variable);
            CopyIfAssigned(target.Table, next.Variable);
            target = next;
        }
        Expect("=");
        ReadExpressions();
    }

    private void CopyIfAssigned(Range? operand, Range? variable)
    {
        if (operand is { } used && variable is { } assigned && _source.AsSpan(used).SequenceEqual(_source.AsSpan(assigned)))
            _repairs[used.Start] |= Repairs.Copy;
    }

    private void ReadLocal()
    {
        if (Skip("function"))
        {
            ReadVariable();
            ReadFunction();
            return;
        }
        ReadVariables();
        if (Skip("="))
            ReadExpressions();
    }

    private void ReadIf()
    {
        do
        {
            ReadExpression();
            Expect("then");
            ReadBlock();
        }
        while (Skip("elseif"));
        if (Skip("else"))
            ReadBlock();
        Expect("end");
    }

    private void ReadLoop()
    {
        if (!Skip("while"))
        {
            Expect("for");
            ReadVariables();
            Require(Skip("=") || Skip("in"));
        }
        ReadExpressions();
        Expect("do");
        ReadBlock("end");
    }

    private void ReadFunction()
    {
        Expect("(");
        while (!Skip(")"))
        {
            if (!Skip(",") && !Skip("..."))
                ReadVariable();
        }
        ReadBlock("end");
    }

    private void ReadExpressions()
    {
        do
            ReadExpression();
        while (Skip(","));
    }

    private void ReadExpression()
    {
        Require(++_depth <= MaxDepth);
        while (true)
        {
            while (Token is "not" or "-" or "#")
                Advance();
            if (Token is "nil" or "true" or "false" or "..." || LuaTokens.IsNumber(Token) || LuaTokens.IsString(Token))
                Advance();
            else if (Skip("function"))
                ReadFunction();
            else if (Token is "{")
                ReadConstructor();
            else
                ReadSuffixed();
            if (Token is not ("+" or "-" or "*" or "/" or "%" or "^" or ".." or "==" or "~=" or "<" or "<=" or ">" or ">=" or "and" or "or"))
                break;
            Advance();
        }
        _depth--;
    }

    private void ReadConstructor()
    {
        Expect("{");
        while (!Skip("}"))
        {
            if (Token is "[")
                ReadEnclosed("]");
            else if (LuaTokens.IsName(Token) && _source.AsSpan(FindToken(_end)) is "=")
                Advance();
            Skip("=");
            ReadExpression();
            Require(Skip(",") || Skip(";") || Token is "}");
        }
    }

    /// <summary>Reads a variable or an expression in parentheses, with its fields, keys and calls.</summary>
    private Target ReadSuffixed()
    {
        var isVariable = Token is not "(";
        var first = isVariable ? ReadFirstVariable() : ReadEnclosed(")");
        var target = new Target(isVariable ? first : null, default, default);
        for (var table = first; ; table = default)
        {
            if (Token is "[")
                target = new(null, table, ReadEnclosed("]"));
            else if (Skip("."))
            {
                ReadName();
                target = new(null, table, default);
            }
            else if (TryReadCall())
                target = default;
            else
                return target;
        }
    }

    private Range ReadFirstVariable()
    {
        var name = ReadVariable();
        if (Token is "." or "[")
            _repairs[name.Start] |= Repairs.EncloseIfAssigned;
        return name;
    }

    /// <summary>Reads an expression in brackets or parentheses. Returns the variable that may be the whole expression.</summary>
    private Range? ReadEnclosed(string end)
    {
        Advance();
        ReadExpression();
        var variable = _lastVariable;
        Expect(end);
        return variable;
    }

    private bool TryReadCall()
    {
        if (Skip(":"))
            ReadName();
        if (LuaTokens.IsString(Token))
            Advance();
        else if (Token is "{")
            ReadConstructor();
        else if (Skip("("))
        {
            if (Token is not ")")
                ReadExpressions();
            Expect(")");
        }
        else
            return false;
        return true;
    }

    private void ReadVariables()
    {
        do
            ReadVariable();
        while (Skip(","));
    }

    private Range ReadVariable()
    {
        var name = _start.._end;
        if (Token.TrimEnd('_') is "_ENV")
            _repairs[_start] |= Repairs.Rename;
        ReadName();
        _lastVariable = name;
        return name;
    }

    private void ReadName()
    {
        Require(LuaTokens.IsName(Token));
        Advance();
    }

    private void Expect(string token) => Require(Skip(token));

    private bool Skip(string token)
    {
        var isNext = Token.SequenceEqual(token);
        if (isNext)
            Advance();
        return isNext;
    }

    private void Advance()
    {
        if (Token is not ")")
            _lastVariable = null;
        var next = FindToken(_end);
        (_start, _end) = (next.Start.Value, next.End.Value);
    }

    /// <summary>Returns the first token from an offset on that is not blank. It is empty at the end of the source.</summary>
    private Range FindToken(int start)
    {
        for (int end; start < _source.Length; start = end)
        {
            end = start + LuaTokens.LengthOf(_source.AsSpan(start));
            if (!LuaTokens.IsBlank(_source.AsSpan(start..end)))
                return start..end;
        }
        return start..start;
    }

    private static void Require(bool isValid)
    {
        if (!isValid)
            throw new FormatException();
    }

    /// <summary>The target of an assignment: a variable, or a field whose table and key may be variables. Each is a place in the source.</summary>
    private readonly record struct Target(Range? Variable, Range? Table, Range? Key);
}
