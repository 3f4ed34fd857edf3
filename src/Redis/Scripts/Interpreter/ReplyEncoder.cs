using Lua;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Converts the result of a script to RESP, by the rules of Redis 7. No metamethod runs.</summary>
internal sealed class ReplyEncoder : ValueEncoder
{
    private const int MaxDepth = 1000;

    private readonly RespWriter _writer;

    public ReplyEncoder(ScriptRun run, int protocol) : base(run) => _writer = new(Output) { Protocol = protocol };

    private bool IsResp3 => _writer.Protocol == 3;

    public void WriteFailure(ScriptErrorException error, string sha)
    {
        if (error.ErrorObject.TryRead(out LuaTable table))
            WriteInLine("-", table["err"].AsText() ?? "ERR unknown error");
        else
            WriteInLine("-ERR ", error.ErrorObject.Describe());
        Output.Append($" script: {sha}, on @user_script:{error.Line}.\r\n");
    }

    protected override void WriteScalar(LuaValue value)
    {
        if (value.TryRead(out string text))
            WriteBulk('$', "", text);
        else if (value.TryRead(out double number))
            _writer.Integer(LuaNumbers.Truncate(number));
        else if (!value.TryRead(out bool truth) || (!truth && Run.Libraries.Protocol == 2))
            _writer.Null();
        else if (IsResp3 && Run.Libraries.Protocol == 3)
            WriteLine("#", truth ? "t" : "f");
        else
            _writer.Integer(truth ? 1 : 0);
    }

    protected override IEnumerator<LuaValue> WriteTable(LuaTable table, int depth)
    {
        if (depth > MaxDepth)
            WriteLine("-", "ERR reached lua stack limit");
        else if (TryWriteTagged(table))
            yield break;
        else if (table["map"].TryRead(out LuaTable map))
        {
            Run.Budget.Check();
            _writer.Map(Measure(map).Count);
            foreach (var (key, value) in map)
            {
                yield return key;
                yield return value;
            }
        }
        else if (table["set"].TryRead(out LuaTable set))
        {
            Run.Budget.Check();
            _writer.Set(Measure(set).Count);
            foreach (var (key, _) in set)
                yield return key;
        }
        else
        {
            var count = table.ArrayLength;
            while (!table[count + 1].IsNil())
                count++;
            _writer.Array(count);
            for (var i = 1; i <= count; i++)
                yield return table[i];
        }
    }

    private bool TryWriteTagged(LuaTable table)
    {
        if (table["err"].TryRead(out string text))
            WriteLine("-", text);
        else if (table["ok"].TryRead(out text))
            WriteLine("+", text);
        else if (table["double"] is { Type: LuaValueType.Number } number)
            WriteNumber(",", LuaNumbers.Format(number.Read<double>(), LuaNumbers.ExactDigits));
        else if (table["big_number"].TryRead(out text))
            WriteNumber("(", text);
        else if (table["verbatim_string"].TryRead(out LuaTable verbatim) && verbatim["format"].TryRead(out string format)
            && verbatim["string"].TryRead(out text))
            WriteBulk(IsResp3 ? '=' : '$', IsResp3 ? format.PadRight(3)[..3] + ":" : "", text);
        else
            return false;
        return true;
    }

    private void WriteNumber(string type, string text) => WriteLine(IsResp3 ? type : $"${text.Length}\r\n", text);

    private void WriteBulk(char type, string prefix, string text)
    {
        Output.Append($"{type}{prefix.Length + text.Length}\r\n{prefix}");
        Output.Append(text);
        Output.Append("\r\n");
    }

    private void WriteLine(string prefix, string text)
    {
        WriteInLine(prefix, text);
        Output.Append("\r\n");
    }

    // A line break in the text would forge a further reply.
    private void WriteInLine(string prefix, string text)
    {
        Output.Append(prefix);
        Output.Append(text);
        var written = Output.Written[^text.Length..];
        written.Replace((byte)'\r', (byte)' ');
        written.Replace((byte)'\n', (byte)' ');
    }
}
