using System.Runtime.CompilerServices;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The library <c>redis</c>.</summary>
internal static class RedisFunctions
{
    private const int MaxLoggedLines = 16, MaxLoggedWords = 64;
    private const string WrongArguments = "ERR wrong number or type of arguments";

    public static ReadOnlyTable Create() => new ReadOnlyTable()
        .WithWaiting("call", call => SendAsync(call, shouldRaise: true))
        .WithWaiting("pcall", call => SendAsync(call, shouldRaise: false))
        .With("error_reply", ErrorReply)
        .With("status_reply", call => call.Return(HasOneString(call) ? ReplyDecoder.Tagged("ok", call[0]) : ErrorTable(WrongArguments)))
        .With("sha1hex", call => call.Count == 1
            ? call.Return(CompiledScript.ShaOf(call.Run.Budget.NewBytes(call[0].AsText() ?? "")))
            : throw Failure(call, "ERR wrong number of arguments"))
        .With("setresp", SetProtocol)
        .With("acl_check_cmd", call => call.Return(call.Run.Host.IsAllowed(CommandOf(call, out var error) ?? throw Failure(call, error))
            ?? throw Failure(call, "ERR Invalid command passed to redis.acl_check_cmd()")))
        .With("log", Log)
        .With("LOG_DEBUG", 0).With("LOG_VERBOSE", 1).With("LOG_NOTICE", 2).With("LOG_WARNING", 3)
        .With("replicate_commands", call => call.Return(true))
        .With("set_repl", CheckReplicationFlags)
        .With("REPL_NONE", 0).With("REPL_AOF", 1).With("REPL_SLAVE", 2).With("REPL_REPLICA", 2).With("REPL_ALL", 3)
        .With("breakpoint", call => call.Return(false))
        .With("debug", call => call.Return())
        .With("REDIS_VERSION", "7.0.15").With("REDIS_VERSION_NUM", 0x07000f);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<int> SendAsync(NativeCall call, bool shouldRaise)
    {
        if (CommandOf(call, out var error) is not { } command)
            return shouldRaise ? throw Failure(call, error) : call.Return(ErrorTable(error));
        await call.Run.SendAsync(command, call.IsStatement);
        var reply = call.Run.LastReply.Span;
        if (shouldRaise && reply[0] == '-')
            throw new ScriptErrorException(new ReplyDecoder(call.Run, reply).Read(), call.Run.Line);
        return call.IsStatement ? call.Return() : call.Return(new ReplyDecoder(call.Run, reply).Read());
    }

    private static string[]? CommandOf(NativeCall call, out string error)
    {
        error = call.Count == 0
            ? "ERR Please specify at least one argument for this redis lib call"
            : "ERR Lua redis lib command arguments must be strings or integers";
        var (command, bytes) = (new string[call.Count], 0L);
        for (var i = 0; i < command.Length; i++)
        {
            if (!call[i].IsText())
                return null;
            command[i] = call[i].Type == LuaValueType.Number ? LuaNumbers.Format(call.Number(i), LuaNumbers.ExactDigits) : call.Text(i);
            bytes += command[i].Length;
        }
        call.Run.Budget.CountCopy(bytes);
        return call.Count == 0 ? null : command;
    }

    private static int ErrorReply(NativeCall call)
    {
        if (!HasOneString(call))
            return call.Return(ErrorTable(WrongArguments));
        var text = call.Text(0).AsSpan();
        text = (text is ['-', ..] ? text[1..] : text).TrimEnd("\r\n");
        call.Run.Budget.ReserveText(text.Length);
        return call.Return(ErrorTable(string.Concat(text.Contains(' ') ? "" : "ERR ", text)));
    }

    private static int SetProtocol(NativeCall call)
    {
        if (call.Count != 1)
            throw Failure(call, "ERR redis.setresp() requires one argument.");
        if (call[0].AsNumber(call.Run.Budget) is not (2 or 3))
            throw Failure(call, "ERR RESP version must be 2 or 3.");
        call.Run.Libraries.Protocol = call.Integer(0);
        return call.Return();
    }

    // Every write is replicated, so valid flags have no effect.
    private static int CheckReplicationFlags(NativeCall call) => call.Count == 1 && call[0].AsNumber(call.Run.Budget) is >= 0 and <= 3
        ? call.Return()
        : throw Failure(call, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");

    private static int Log(NativeCall call)
    {
        if (call.Count < 2)
            throw Failure(call, "ERR redis.log() requires two arguments or more.");
        var level = call[0].AsNumber(call.Run.Budget) ?? throw Failure(call, "ERR First argument must be a number (log level).");
        if (level is not (>= 0 and <= 3))
            throw Failure(call, "ERR Invalid debug level.");
        if (call.Run.Libraries.LoggedLines < MaxLoggedLines)
        {
            call.Run.Libraries.LoggedLines++;
            var words = call.Arguments[1..Math.Min(call.Count, MaxLoggedWords)].ToArray().Select(LuaValues.AsText).OfType<string>();
            call.Run.Host.Log((int)level, LuaValues.Printable(string.Join(' ', words.Select(LuaValues.Printable))));
        }
        return call.Return();
    }

    private static bool HasOneString(NativeCall call) => call.Count == 1 && call[0].Type == LuaValueType.String;

    private static LuaTable ErrorTable(string text) => ReplyDecoder.Tagged("err", text);

    private static ScriptErrorException Failure(NativeCall call, string text) => new(ErrorTable(text), call.Run.Line);
}
