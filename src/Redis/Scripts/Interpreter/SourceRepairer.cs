using System.Text;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Inserts text where LuaCSharp would read a variable at another time than Lua 5.1. It follows the grammar, but builds no tree.
/// Invariant: no insertion has a line end, so errors keep their lines (ScriptAssignmentTests).
/// </summary>
/// <remarks>
/// <list type="number">
/// <item>In <c>t[n], n = v, n + 1</c>, LuaCSharp assigns <c>n</c> and then uses it as the key. The key becomes <c>nil and 1 or n</c>, which is
/// a copy. A table is treated likewise. Only a target directly before the variable has this defect.</item>
/// <item>In <c>t.x = f()</c> and <c>t[f()]</c>, Lua 5.2 reads an upvalue <c>t</c> after the call. It becomes <c>(t)</c>, which is read before.</item>
/// <item>In Lua 5.2, a variable <c>_ENV</c> holds the globals. The script's variable gets another name.</item>
/// </list>
/// </remarks>
internal sealed class SourceRepairer
{
    // The parser of LuaCSharp counts at least as many levels, and refuses more than 200.
    private const int MaxDepth = 250;
    private const string Copy = "nil and 1 or ";

    private readonly string _source;
    private readonly List<Insertion> _insertions = [];
    private readonly HashSet<string> _assigned = [];
    private int _start, _end, _depth;

    // The variable before the current token, with at most closing parentheses between them. An expression can be this variable and no other.
    private string? _lastVariable;

    private SourceRepairer(string source) => _source = source;

    private ReadOnlySpan<char> Token => _source.AsSpan(_start.._end);

    private bool IsBlockEnd => Token is "" or "end" or "else" or "elseif" or "until";

    /// <summary>Returns the repaired source, or null if its syntax is invalid.</summary>
    public static string? Repair(string source)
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
        return repairer.ApplyInsertions();
    }

    private string ApplyInsertions()
    {
        _insertions.RemoveAll(insertion => insertion.IfAssigned is { } name && !_assigned.Contains(name));
        if (_insertions.Count == 0)
            return _source;
        var (output, copied) = (new StringBuilder(_source.Length), 0);
        foreach (var (at, text, _) in _insertions)
        {
            output.Append(_source.AsSpan(copied..at)).Append(text);
            copied = at;
        }
        return output.Append(_source.AsSpan(copied)).ToString();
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
                _assigned.Add(name);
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
        var target = ReadSuffixed(isStatementStart: true);
        if (Token is not ("," or "="))
            return;
        while (true)
        {
            if (target.Variable is not null)
                _assigned.Add(target.Variable);
            if (!Skip(","))
                break;
            var next = ReadSuffixed();

            // The key is behind the table, so its insertion does not move the table's place in the list.
            CopyIfAssigned(target.Key, next.Variable);
            CopyIfAssigned(target.Table, next.Variable);
            target = next;
        }
        Expect("=");
        ReadExpressions();
    }

    private void CopyIfAssigned(Operand operand, string? variable)
    {
        if (variable is not null && operand.Variable == variable)
            _insertions.Insert(operand.ListIndex, new(operand.At, Copy));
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
    private Target ReadSuffixed(bool isStatementStart = false)
    {
        var isVariable = Token is not "(";
        var first = isVariable ? ReadFirstVariable(isStatementStart) : ReadEnclosed(")");
        var target = new Target(isVariable ? first.Variable : null, default, default);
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

    private Operand ReadFirstVariable(bool isStatementStart)
    {
        var (start, end, index) = (_start, _end, _insertions.Count);
        var name = ReadVariable();
        if (Token is "." or "[")
        {
            // Without the semicolon, the parenthesis would continue the previous statement.
            _insertions.Insert(index++, new(start, isStatementStart ? ";(" : "(", IfAssigned: name));
            _insertions.Add(new(end, ")", IfAssigned: name));
        }
        return new(name, start, index);
    }

    private Operand ReadEnclosed(string end)
    {
        var (at, index) = (_end, _insertions.Count);
        Advance();
        ReadExpression();
        var operand = new Operand(_lastVariable, at, index);
        Expect(end);
        return operand;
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

    private string ReadVariable()
    {
        var name = Token.ToString();
        if (Token.TrimEnd('_') is "_ENV")
            _insertions.Add(new(_end, "_"));
        ReadName();
        return _lastVariable = name;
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

    /// <param name="IfAssigned">If not null, the text is needed only if the script assigns to a variable of this name.</param>
    private readonly record struct Insertion(int At, string Text, string? IfAssigned = null);

    /// <summary>An expression that may be just a variable, with the places for an insertion before it: in the source and in the list.</summary>
    private readonly record struct Operand(string? Variable, int At, int ListIndex);

    /// <summary>The target of an assignment: a variable, or a field of a table.</summary>
    private readonly record struct Target(string? Variable, Operand Table, Operand Key);
}
