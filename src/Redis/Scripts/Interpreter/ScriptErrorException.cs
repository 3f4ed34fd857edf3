using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>An error of Lua, which <c>pcall</c> can catch.</summary>
internal sealed class ScriptErrorException(LuaValue value, int line) : LuaRuntimeException(null, value)
{
    public int Line => line;

    /// <summary>Converts an error of the interpreter. The result has no stack trace, which would grow with each nested call.</summary>
    /// <exception cref="ScriptLimitException">The interpreter ran out of memory or stack.</exception>
    public static ScriptErrorException From(LuaRuntimeException error)
    {
        if (error is ScriptErrorException own)
            return new(own.ErrorObject, own.Line);
        if (error.InnerException is OutOfMemoryException)
            throw ScriptLimitException.NoMemory();
        if (error.InnerException?.GetType().Name == "LuaStackOverflowException")
            throw ScriptLimitException.TooDeep();
        var line = LineOf(error.LuaTraceback is { } trace ? trace.StackFrames : default);
        return new(Position(line) + (error.InnerException?.Message ?? error.ErrorObject.ToString()), line);
    }

    public static string Position(int line) => $"user_script:{line}: ";

    /// <summary>Returns the line of the innermost call that Lua code made.</summary>
    public static int LineOf(ReadOnlySpan<CallStackFrame> frames)
    {
        for (var i = frames.Length - 1; i > 0; i--)
        {
            if (frames[i - 1].Function is LuaClosure caller)
                return caller.Proto.LineInfo[Math.Clamp(frames[i].CallerInstructionIndex, 0, caller.Proto.LineInfo.Length - 1)];
        }
        return 1;
    }
}
